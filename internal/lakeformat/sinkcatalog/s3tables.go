package sinkcatalog

import (
	"net/url"
	"regexp"
	"strings"
)

var tableBucketARN = regexp.MustCompile(`^arn:[a-z-]+:s3tables:([a-z0-9-]+):\d+:bucket/[\w-]+$`)

// RegionOfTableBucket returns the region in the ARN of a bucket of S3 Tables, or "" for any other text.
func RegionOfTableBucket(arn string) string {
	if match := tableBucketARN.FindStringSubmatch(arn); match != nil {
		return match[1]
	}
	return ""
}

// TableBucketOf returns the ARN of the bucket of S3 Tables that a value of catalog.url names, or "" for any other catalog.
func TableBucketOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}

	warehouse := u.Query().Get("warehouse")
	if account, bucket, isInGlue := strings.Cut(warehouse, ":s3tablescatalog/"); isInGlue {
		warehouse = "arn:aws:s3tables:" + u.Query().Get("region") + ":" + account + ":bucket/" + bucket
	}
	if !tableBucketARN.MatchString(warehouse) {
		return ""
	}
	return warehouse
}
