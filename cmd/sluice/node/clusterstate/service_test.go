package clusterstate

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestABucketAtAnotherEndpointIsAnotherLake(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL_S3", "https://user:password@minio:9000/")
	for _, c := range []struct {
		record, lake string
		isOther      bool
	}{
		{`{}`, "s3://lake?endpoint=http://drill:9000", false},
		{`{"service": "minio:9000"}`, "s3://lake", false},
		{`{"service": "minio:9000"}`, "s3://lake?endpoint=http://MinIO:9000&region=eu", false},
		{`{"service": "minio:9000"}`, "s3://lake?endpoint=http://minio:9001", true},
		{`{"service": "default"}`, "s3://lake", true},
		{`{"service": "default"}`, "gs://lake", false},
		{`{"service": "production"}`, "azblob://lake?storage_account=production", false},
		{`{"service": "production"}`, "azblob://lake?storage_account=drill", true},
	} {
		var record Record
		expect.NoError(t, json.Unmarshal([]byte(c.record), &record))
		expect.Equal(t, record.IsAtOtherService(c.lake), c.isOther, c)
	}
}

func TestPastingTheFixOfADrillResumesNothing(t *testing.T) {
	const want = "# Only if the original cluster is gone for good, and never in a drill: sluice connector resume shop"
	if got := RestoredElsewhere("shop").Repair; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
