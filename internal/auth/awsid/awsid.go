// Package awsid proves an identity of AWS IAM to Amazon MSK and to Glue. Credentials come from the SDK's usual chain, and
// are renewed before they expire.
package awsid

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-msk-iam-sasl-signer-go/signer"
	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
)

var (
	// ErrNoRegion means that neither the Config nor the environment names a region.
	ErrNoRegion = errors.New("the AWS region is unknown")
	// ErrRefused means that AWS refuses to issue credentials, so that asking again is of no use.
	ErrRefused = errors.New("AWS refuses to issue credentials")
)

// regionName excludes dots and slashes. A region becomes part of a host name, so they could send a signed request anywhere.
var regionName = regexp.MustCompile(`^[\w-]+$`)

// Config selects an identity. All fields are optional.
type Config struct {
	Region, Profile string
	// Role is assumed with the credentials of the chain, or with the keys below. RoleKey names its setting, for errors.
	Role, RoleKey, Session, ExternalID, STSRegion string
	AccessKey, SecretKey, SessionToken            string
	// KeysSetting names the setting from which the keys come, for errors. It may be empty.
	KeysSetting string
}

// Identity is safe for concurrent use.
type Identity struct {
	c Config

	mu       sync.Mutex
	region   string
	provider aws.CredentialsProvider
}

// New returns an Identity. It looks for credentials when they are first needed.
func New(c Config) *Identity { return &Identity{c: c} }

func (id *Identity) load(ctx context.Context) (region string, _ aws.CredentialsProvider, _ error) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.provider != nil {
		return id.region, id.provider, nil
	}

	// The name of a session is part of the principal, which a broker does not allow to change. The SDK would use the time.
	c, session := id.c, cmp.Or(id.c.Session, "sluice")
	early := func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 5 * time.Minute }
	options := []func(*config.LoadOptions) error{
		config.WithRegion(c.Region), config.WithSharedConfigProfile(c.Profile), config.WithCredentialsCacheOptions(early),
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(10 * time.Second).
			WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })),
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) { o.RoleSessionName = cmp.Or(o.RoleSessionName, session) }),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, session)
		}),
	}
	if c.AccessKey != "" {
		options = append(options, config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(c.AccessKey, c.SecretKey,
			c.SessionToken)))
	}

	conf, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return "", nil, fmt.Errorf("the configuration of AWS cannot be read: %w", err)
	}
	if conf.Region == "" {
		return "", nil, ErrNoRegion
	}
	if !regionName.MatchString(conf.Region) {
		return "", nil, errors.New("the AWS region is not a valid name: write one such as eu-central-1")
	}

	id.region, id.provider = conf.Region, conf.Credentials
	if c.Role != "" {
		client := sts.NewFromConfig(conf, func(o *sts.Options) { o.Region = cmp.Or(c.STSRegion, conf.Region) })
		id.provider = aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(client, c.Role, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName, o.Duration = session, time.Hour
			if c.ExternalID != "" {
				o.ExternalID = &c.ExternalID
			}
		}), early)
	}

	return id.region, id.provider, nil
}

func (id *Identity) credentials(ctx context.Context) (region string, _ aws.Credentials, _ error) {
	region, provider, err := id.load(ctx)
	if err != nil {
		return "", aws.Credentials{}, err
	}
	creds, err := Unexpired(ctx, provider)
	if err == nil {
		return region, creds, nil
	}

	if api, ok := errors.AsType[smithy.APIError](err); ok {
		switch api.ErrorCode() {
		case "AccessDenied":
			return "", creds, fmt.Errorf("%w (%w): allow sts:AssumeRole for %s in the role's trust policy", ErrRefused, api, id.Origin())
		case "InvalidClientTokenId", "SignatureDoesNotMatch": // the message may repeat the request with its session token
			return "", creds, fmt.Errorf("%w (%s): correct the access key with which %s is assumed", ErrRefused, api.ErrorCode(), id.Origin())
		}
	}

	if op, ok := errors.AsType[*smithy.OperationError](err); ok && op.ServiceID == sts.ServiceID {
		return "", creds, fmt.Errorf("no credentials for %s: %w", id.Origin(), err)
	}
	return "", creds, fmt.Errorf("no credentials of AWS were found (%w): give the node a role, or set AWS_ACCESS_KEY_ID and "+
		"AWS_SECRET_ACCESS_KEY", err)
}

// Origin says where the credentials come from, for errors.
func (id *Identity) Origin() string {
	switch {
	case id.c.Role != "":
		return fmt.Sprintf("the role %s (%s)", id.c.Role, id.c.RoleKey)
	case id.c.AccessKey != "" && id.c.KeysSetting != "":
		return "the AWS identity in " + id.c.KeysSetting
	case id.c.Profile != "":
		return "the AWS profile " + id.c.Profile
	}
	return "the node's AWS identity (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or its role)"
}

// Region returns the region of the Config, or else that of the environment.
func (id *Identity) Region(ctx context.Context) (string, error) {
	region, _, err := id.load(ctx)
	return region, err
}

// KafkaToken returns a new token for SASL/OAUTHBEARER at Amazon MSK.
func (id *Identity) KafkaToken(ctx context.Context) (string, error) {
	region, creds, err := id.credentials(ctx)
	if err != nil {
		return "", err
	}
	token, _, err := signer.GenerateAuthTokenFromCredentialsProvider(ctx, region, credentials.StaticCredentialsProvider{Value: creds})
	return token, err
}

// Sign signs a request with this body to a service.
func (id *Identity) Sign(req *http.Request, body []byte, service string) error {
	region, creds, err := id.credentials(req.Context())
	if err != nil {
		return err
	}
	sum := sha256.Sum256(body)
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = service == "s3" }) // S3 alone escapes paths only once.
	return signer.SignHTTP(req.Context(), creds, req, hex.EncodeToString(sum[:]), service, region, time.Now())
}

// GlueURL returns the endpoint of Glue in a region, unless the environment names another one, as it does for the SDKs of AWS.
func GlueURL(region string) string {
	endpoint := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_GLUE"), os.Getenv("AWS_ENDPOINT_URL"))
	if endpoint != "" && !strings.EqualFold(os.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true") {
		return strings.TrimSuffix(endpoint, "/")
	}
	if strings.HasPrefix(region, "cn-") {
		return "https://glue." + region + ".amazonaws.com.cn"
	}
	return "https://glue." + region + ".amazonaws.com"
}
