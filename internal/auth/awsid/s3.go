package awsid

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// Keys are an access key and its secret, which may be temporary.
type Keys = aws.Credentials

// S3Access says where requests to S3 go, and what signs them.
type S3Access struct {
	// Endpoint is empty for Amazon's own.
	Endpoint, Region string
	PathStyle        bool
	// Keys is called again when its result has expired, or has been refused.
	Keys func(context.Context) (Keys, error)
}

// IsRegion reports whether a text has the form of a region's name.
func IsRegion(text string) bool { return regionName.MatchString(text) }

// Keys returns the present keys of the identity.
func (id *Identity) Keys(ctx context.Context) (Keys, error) {
	_, keys, err := id.credentials(ctx)
	return keys, err
}
