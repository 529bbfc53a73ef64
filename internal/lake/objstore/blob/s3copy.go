package blob

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// CopyWithinS3 has S3 copy an object of at most 5 GB, so that its bytes do not pass through this process. from is the bucket and the name
// of the object, as in BUCKET/data/a.parquet. The error wraps errors.ErrUnsupported for other stores.
func (b *Bucket) CopyWithinS3(ctx context.Context, from, key string) error {
	names, _ := b.objects.(escaped)
	s, isS3 := names.service.(s3Service)
	if !isS3 {
		return fmt.Errorf("copy to %s: %w", key, errors.ErrUnsupported)
	}

	source := strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(from))
	_, err := s.client.CopyObject(ctx, &s3.CopyObjectInput{Bucket: s.bucket, Key: &names.names(b.prefix + key)[0], CopySource: &source})
	if err != nil {
		return fmt.Errorf("copy to %s: %w", key, plain(err))
	}
	return nil
}
