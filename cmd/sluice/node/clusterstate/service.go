package clusterstate

import (
	"cmp"
	"net/url"
	"os"
	"strings"
)

// IsAtOtherService reports whether the cluster is known to have used another storage service than that of a lake.url on this node.
func (r Record) IsAtOtherService(lake string) bool {
	return r.Service != "" && r.Service != serviceOf(lake)
}

// serviceOf returns a name for the endpoint or account of a lake, which the URL of an opened bucket omits. It is empty for a directory.
func serviceOf(lake string) string {
	u, err := url.Parse(lake)
	if err != nil {
		return ""
	}

	service := u.Query().Get("endpoint")
	switch u.Scheme {
	case "s3":
		service = cmp.Or(service, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), os.Getenv("AWS_ENDPOINT"))
	case "azblob":
		service = cmp.Or(u.Query().Get("storage_account"), os.Getenv("AZURE_STORAGE_ACCOUNT"))
	case "gs":
	default:
		return ""
	}

	if endpoint, err := url.Parse(service); err == nil && endpoint.Host != "" { // The other parts may contain credentials.
		service = endpoint.Host
	}
	return strings.ToLower(cmp.Or(service, "default"))
}
