package node

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheCatalogNamesOnlyAnS3CompatibleService(t *testing.T) {
	for _, name := range []string{"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"} {
		t.Setenv(name, "")
	}

	for lake, want := range map[string]map[string]string{
		"s3://lake?endpoint=http://minio:9000&region=here": {"s3.endpoint": "http://minio:9000", "client.region": "here"},
		"s3://lake?region=eu-west-1":                       {},
		"gs://lake?endpoint=http://emulator":               {},
		"/data/lake":                                       {},
	} {
		expect.Equal(t, (&namedLake{url: lake}).ClientDefaults(), want, lake)
	}
}
