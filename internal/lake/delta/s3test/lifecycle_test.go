package s3test

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/s3"
)

// A versioned bucket keeps each overwritten object until a lifecycle rule expires it ("Retaining multiple versions of objects with S3
// Versioning" and "Lifecycle configuration elements" in the Amazon S3 User Guide). MinIO also reports when it will expire an old version.
func TestTheManualsLifecycleRuleExpiresOnlyOldVersions(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	page, err := os.ReadFile("../../../../docs/object-storage.md")
	must(err)
	var rule types.BucketLifecycleConfiguration
	decoder := json.NewDecoder(strings.NewReader(regexp.MustCompile(`(?s)\{"Rules".*`).FindString(string(page))))
	decoder.DisallowUnknownFields()
	must(decoder.Decode(&rule))

	ctx := t.Context()
	lake := open(t, server(t, "minio").URL("lake"))
	settings, err := config.LoadDefaultConfig(ctx)
	must(err)
	client := awss3.NewFromConfig(settings, func(o *awss3.Options) { o.UsePathStyle = true })
	bucket := aws.String(s3.Bucket)
	_, err = client.PutBucketVersioning(ctx, &awss3.PutBucketVersioningInput{
		Bucket:                  bucket,
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})

	must(err)
	_, err = client.PutBucketLifecycleConfiguration(ctx, &awss3.PutBucketLifecycleConfigurationInput{
		Bucket:                 bucket,
		LifecycleConfiguration: &rule,
	})
	must(err)

	const writes = 3
	for i := range writes {
		must(lake.Put(ctx, lakeformat.Clusters+"c.json", []byte{byte(i)}))
	}
	listed, err := client.ListObjectVersions(ctx, &awss3.ListObjectVersionsInput{
		Bucket: bucket,
		Prefix: aws.String("lake/" + lakeformat.Clusters),
	})

	must(err)
	if len(listed.Versions) != writes {
		t.Fatalf("the bucket has %d versions of the record, want %d", len(listed.Versions), writes)
	}

	for _, v := range listed.Versions {
		head, err := client.HeadObject(ctx, &awss3.HeadObjectInput{Bucket: bucket, Key: v.Key, VersionId: v.VersionId})
		must(err)
		if expires := head.Expiration != nil; expires == *v.IsLatest {
			t.Errorf("the version with IsLatest=%t has the expiration %q, but only old versions must expire", *v.IsLatest,
				aws.ToString(head.Expiration))
		}
	}
}
