package awsid

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
)

// minLifetime allows for the time that a request takes, and for clocks that differ.
const minLifetime = time.Minute

// Unexpired returns the keys of a provider, or the error of their refresh if they are about to expire. The SDK's cache hides that error
// and returns the old keys, whose refusal would look like a missing permission. Only those of an EC2 instance outlast their expiry.
func Unexpired(ctx context.Context, provider aws.CredentialsProvider) (Keys, error) {
	keys, err := provider.Retrieve(ctx)
	if err != nil {
		return keys, err
	}

	cache, isCached := provider.(*aws.CredentialsCache)
	if !isCached || !keys.CanExpire || time.Until(keys.Expires) > minLifetime || keys.Source == ec2rolecreds.ProviderName {
		return keys, nil
	}
	// Their caches hide nothing.
	if cache.IsCredentialsProvider(aws.CredentialsProviderFunc(nil)) || keys.Source == processcreds.ProviderName {
		return keys, nil
	}

	cache.Invalidate()
	return cache.Retrieve(ctx)
}
