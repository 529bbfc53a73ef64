package blob

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"

	"sluice.io/sluice/internal/auth/awsid"
)

// Codes with which S3 stores refuse credentials that used to be valid. With expiredCodes the error disappears once
// there are new credentials or the clock is right. The others may also mean that the credentials are wrong for good.
var (
	expiredCodes = []string{"ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired", "RequestExpired", "RequestTimeTooSkewed"}
	rotatedCodes = []string{"InvalidToken", "InvalidTokenId", "InvalidAccessKeyId", "InvalidClientTokenId", "UnrecognizedClientException"}
)

func hasCode(err error, codes []string) bool {
	var api smithy.APIError
	return errors.As(err, &api) && slices.Contains(codes, api.ErrorCode())
}

// expired reports whether the credentials or the signature are too old. That is no permanent refusal: new credentials
// are accepted.
func expired(err error) bool { return hasCode(err, expiredCodes) }

// renewing loads credentials again when a store no longer accepts them, from files that other programs write or from
// the role of the machine or pod. The SDK reads files only once. It renews credentials with an expiry time by itself,
// before they expire.
type renewing struct {
	load func(context.Context) (aws.CredentialsProvider, error)

	mu     sync.Mutex
	from   aws.CredentialsProvider
	last   aws.Credentials // the credentials returned last
	tried  time.Time       // when they were last loaded again
	gained bool            // whether that resulted in new ones
}

// renewPause is the shortest time between two attempts, since many requests are refused at once.
var renewPause = 2 * time.Second

// Retrieve implements aws.CredentialsProvider.
func (r *renewing) Retrieve(ctx context.Context) (aws.Credentials, error) {
	r.mu.Lock()
	from := r.from
	r.mu.Unlock()
	c, err := awsid.Unexpired(ctx, from)
	if err == nil {
		r.mu.Lock()
		r.last = c
		r.mu.Unlock()
	}

	return c, err
}

// renew loads the credentials again and reports whether they differ from the refused ones.
func (r *renewing) renew() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.tried) < renewPause {
		return r.gained
	}
	r.tried, r.gained = time.Now(), false
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	from, err := r.load(ctx)
	if err != nil {
		return false
	}

	c, err := from.Retrieve(ctx)
	if err != nil {
		return false
	}
	r.gained = c.AccessKeyID != r.last.AccessKeyID || c.SecretAccessKey != r.last.SecretAccessKey || c.SessionToken != r.last.SessionToken
	r.from, r.last = from, c
	return r.gained
}

// renewer is a Retryer that repeats a request once there are new credentials. That is safe for every request, since the
// store refused it.
type renewer struct {
	aws.Retryer
	credentials *renewing
}

// IsErrorRetryable implements aws.Retryer.
func (r *renewer) IsErrorRetryable(err error) bool {
	if expired(err) || hasCode(err, rotatedCodes) {
		return r.credentials.renew()
	}
	return r.Retryer.IsErrorRetryable(err)
}

// MaxAttempts implements aws.Retryer.
func (r *renewer) MaxAttempts() int { return max(r.Retryer.MaxAttempts(), 2) }

// RetryDelay implements aws.Retryer.
func (r *renewer) RetryDelay(attempt int, err error) (time.Duration, error) {
	if expired(err) || hasCode(err, rotatedCodes) {
		return 0, nil
	}
	return r.Retryer.RetryDelay(attempt, err)
}

// GetAttemptToken implements aws.RetryerV2.
func (r *renewer) GetAttemptToken(ctx context.Context) (func(error) error, error) {
	if v2, ok := r.Retryer.(aws.RetryerV2); ok {
		return v2.GetAttemptToken(ctx)
	}
	return r.GetInitialToken(), nil
}
