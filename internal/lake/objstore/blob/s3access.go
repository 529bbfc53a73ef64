package blob

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"

	"sluice.io/sluice/internal/auth/awsid"
)

// OpenS3With opens a prefix of a bucket. Unlike OpenS3, it takes neither the endpoint nor credentials from the environment. All such
// buckets share their connections, so they need not be closed.
func OpenS3With(bucket, prefix string, access awsid.S3Access) (*Bucket, error) {
	name := strings.TrimSuffix("s3://"+bucket+"/"+prefix, "/")
	client, err := sharedClient()
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}

	newCache := func() aws.CredentialsProvider {
		return aws.NewCredentialsCache(aws.CredentialsProviderFunc(access.Keys))
	}
	cfg := aws.Config{
		Region:      access.Region,
		HTTPClient:  client,
		Credentials: &renewing{from: newCache(), load: func(context.Context) (aws.CredentialsProvider, error) { return newCache(), nil }},

		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported,
	}
	return &Bucket{url: name, objects: newS3Service(cfg, bucket, access.Endpoint, access.PathStyle), prefix: folderOf(prefix)}, nil
}

// sharedClient returns the HTTP client of OpenS3With. The SDK adds the certificates of AWS_CA_BUNDLE to it.
var sharedClient = sync.OnceValues(func() (aws.HTTPClient, error) {
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		pingIdle(t, defaultTimeout)
		t.MaxIdleConnsPerHost = idleConnections
	})

	cfg, err := config.LoadDefaultConfig(context.Background(), config.WithHTTPClient(client),
		config.WithCredentialsProvider(aws.AnonymousCredentials{}))
	if err != nil {
		return nil, err
	}
	return watched{cfg.HTTPClient.Do, defaultTimeout}, nil
})
