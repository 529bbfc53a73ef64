package blob

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"

	"sluice.io/sluice/internal/lake/objstore"
)

// OpenS3 opens s3://bucket/prefix. Credentials, region and endpoint come from the environment and files that all AWS
// tools use (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, AWS_PROFILE, AWS_REGION, AWS_DEFAULT_REGION,
// AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3, and AWS_ALLOW_HTTP as in other lakehouse tools). Parameters of the URL take
// precedence:
//
//	region=eu-central-1
//	endpoint=http://127.0.0.1:9000   an S3-compatible store
//	path_style=true|false            host/bucket/key; the default if there is an endpoint
//	allow_http=true|false            whether the endpoint may be http://
//	profile=name                     of the shared credentials file
//	anonymous=true                   requests without a signature
//	timeout=20s                      how long a request may stand still
func OpenS3(ctx context.Context, u *url.URL) (*Bucket, error) {
	fail := func(err error) (*Bucket, error) { return nil, fmt.Errorf("open s3://%s%s: %w", u.Host, u.Path, err) }
	if u.Host == "" {
		return fail(errNoBucket)
	}
	if strings.HasSuffix(u.Host, "--x-s3") || strings.HasSuffix(u.Host, "--xa-s3") {
		return fail(errors.New("it is a directory bucket (S3 Express One Zone), which does not list objects in the order of their names, as " +
			"Delta's log requires; use a general purpose bucket"))
	}

	q := u.Query()
	timeout, err := takeTimeout(q)
	if err != nil {
		return fail(err)
	}

	known := map[string]bool{
		"region":           true,
		"endpoint":         true,
		"path_style":       true,
		"use_path_style":   true,
		"s3ForcePathStyle": true,
		"allow_http":       true,
		"profile":          true,
		"anonymous":        true,
	}

	for k := range q {
		if !known[k] {
			return fail(fmt.Errorf("unknown parameter %q (region, endpoint, path_style, allow_http, profile, anonymous, timeout)", k))
		}
	}

	flag := func(def bool, names ...string) (bool, error) {
		for _, n := range names {
			v := q.Get(n)
			if v == "" {
				continue
			}
			b, err := strconv.ParseBool(v)
			if err != nil {
				return false, fmt.Errorf("parameter %s=%s is neither true nor false", n, v)
			}
			return b, nil
		}

		return def, nil
	}

	first := func(values ...string) string {
		for _, v := range values {
			if v != "" {
				return v
			}
		}
		return ""
	}

	endpoint := first(q.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), os.Getenv("AWS_ENDPOINT"))
	if endpoint != "" && !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	envHTTP := true
	if v := os.Getenv("AWS_ALLOW_HTTP"); v != "" {
		b, err := strconv.ParseBool(v)
		envHTTP = (err == nil && b) || v == "1"
	}

	allowHTTP, err := flag(envHTTP, "allow_http")
	if err != nil {
		return fail(err)
	}
	if strings.HasPrefix(endpoint, "http://") && !allowHTTP {
		return fail(fmt.Errorf("the endpoint %s is not https and allow_http (AWS_ALLOW_HTTP) is false", endpoint))
	}

	pathStyle, err := flag(endpoint != "" && !strings.EqualFold(os.Getenv("AWS_VIRTUAL_HOSTED_STYLE_REQUEST"), "true"),
		"path_style", "use_path_style", "s3ForcePathStyle")
	if err != nil {
		return fail(err)
	}
	anonymous, err := flag(false, "anonymous")
	if err != nil {
		return fail(err)
	}

	// Requests for credentials are small, so they have the timeout as a whole.
	brief := awshttp.NewBuildableClient().WithTimeout(timeout).WithTransportOptions(func(t *http.Transport) { pingIdle(t, timeout) })
	load := []func(*config.LoadOptions) error{
		config.WithHTTPClient(brief),
		config.WithLogger(withoutUnreadBodies(logging.NewStandardLogger(os.Stderr))),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = brief }),
		config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { // renew them before they expire
			o.ExpiryWindow, o.ExpiryWindowJitterFrac = 5*time.Minute, 0.5
		}),
	}
	if r := first(q.Get("region"), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")); r != "" {
		load = append(load, config.WithRegion(r))
	}

	if p := q.Get("profile"); p != "" {
		load = append(load, config.WithSharedConfigProfile(p))
	}
	if anonymous {
		load = append(load, config.WithCredentialsProvider(aws.AnonymousCredentials{}))
	}

	cfg, err := config.LoadDefaultConfig(ctx, load...)
	if err != nil {
		return fail(err)
	}
	if cfg.Region == "" {
		cfg.Region = "us-east-1"
	}

	if loaded, ok := cfg.HTTPClient.(*awshttp.BuildableClient); ok { // unlike brief, it has the certificates of AWS_CA_BUNDLE
		cfg.HTTPClient = loaded.WithTimeout(0).WithTransportOptions(func(t *http.Transport) { t.MaxIdleConnsPerHost = idleConnections })
	}
	cfg.HTTPClient = watched{cfg.HTTPClient.Do, timeout}

	if !anonymous && cfg.Credentials != nil {
		cfg.Credentials = &renewing{
			from: cfg.Credentials,
			load: func(ctx context.Context) (aws.CredentialsProvider, error) {
				cfg, err := config.LoadDefaultConfig(ctx, load...)
				return cfg.Credentials, err
			},
		}
	}

	s := newS3Service(cfg, u.Host, endpoint, pathStyle)
	return &Bucket{url: "s3://" + u.Host + strings.TrimSuffix(u.Path, "/"), objects: escaped{service: s}, prefix: folderOf(u.Path)}, nil
}

// withoutUnreadBodies drops the SDK's warning about the rest of an answer that it could not read. Any cancelled request may cause that.
func withoutUnreadBodies(next logging.Logger) logging.Logger {
	return logging.LoggerFunc(func(class logging.Classification, format string, args ...any) {
		if !strings.HasPrefix(format, "failed to discard remaining HTTP response body") {
			next.Logf(class, format, args...)
		}
	})
}

// newS3Service returns the clients of a bucket. The endpoint is empty for Amazon's own.
func newS3Service(cfg aws.Config, bucket, endpoint string, pathStyle bool) s3Service {
	if endpoint != "" {
		cfg.BaseEndpoint = aws.String(endpoint)
		// Not all S3-compatible stores support the newer checksums.
		cfg.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		cfg.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	}

	style := func(o *s3.Options) { o.UsePathStyle = pathStyle }
	renew := func(*s3.Options) {}
	if r, ok := cfg.Credentials.(*renewing); ok {
		renew = func(o *s3.Options) { o.Retryer = &renewer{o.Retryer, r} }
	}

	// By default, the SDK gives up within a fifth of a second. These waits take seconds, which outlasts the restart of a proxy.
	patient := func(o *s3.Options) { o.Retryer = retry.AddWithMaxBackoffDelay(o.Retryer, retry.DefaultMaxBackoff) }

	client := s3.NewFromConfig(cfg, style, patient, renew)
	// The caller must see whether a failed write may have taken effect (D3), so the SDK must not retry.
	once := s3.NewFromConfig(cfg, style, func(o *s3.Options) { o.Retryer = aws.NopRetryer{} }, renew)
	s := s3Service{bucket: &bucket, client: client, once: once}
	if cfg.RequestChecksumCalculation != aws.RequestChecksumCalculationWhenRequired {
		s.checksum = types.ChecksumAlgorithmCrc32
	}
	return s
}

// s3Service is a bucket of S3 or of a compatible store.
type s3Service struct {
	bucket       *string
	client, once *s3.Client
	checksum     types.ChecksumAlgorithm // of the parts of an upload, or ""
}

func (s s3Service) read(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	in := &s3.GetObjectInput{Bucket: s.bucket, Key: &name}
	if length >= 0 {
		in.Range = aws.String(fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	}

	o, err := s.client.GetObject(ctx, in)
	if err != nil {
		return nil, err
	}
	if valueOf(o.ETag) == `""` && valueOf(o.ContentLength) == 0 { // This is how SeaweedFS answers for a directory.
		_ = o.Body.Close()
		return nil, objstore.ErrNotFound
	}
	return o.Body, nil
}

func (s s3Service) stat(ctx context.Context, name string) (objstore.Info, error) {
	head, err := s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: s.bucket, Key: &name})
	if err == nil {
		return objstore.Info{Size: valueOf(head.ContentLength), ModTime: valueOf(head.LastModified)}, nil
	}
	if code := httpStatus(err); code != http.StatusBadRequest && code != http.StatusForbidden {
		return objstore.Info{}, err
	}

	// A response to HEAD has no body that explains the error. A GET has one, but its result may already differ: see renewer.
	o, err := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: s.bucket, Key: &name})
	if err != nil {
		return objstore.Info{}, err
	}
	defer o.Body.Close()
	return objstore.Info{Size: valueOf(o.ContentLength), ModTime: valueOf(o.LastModified)}, nil
}

func (s s3Service) putIfAbsent(ctx context.Context, name string, data []byte) error {
	_, err := s.once.PutObject(ctx, &s3.PutObjectInput{
		Bucket:        s.bucket,
		Key:           &name,
		Body:          bytes.NewReader(data),
		IfNoneMatch:   aws.String("*"),
		ContentType:   aws.String(contentType),
		ContentLength: aws.Int64(int64(len(data))),
	})
	return err
}

func (s s3Service) list(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		in := &s3.ListObjectsV2Input{Bucket: s.bucket, MaxKeys: aws.Int32(pageSize), Prefix: optional(prefix), StartAfter: optional(after)}
		parent := prefix[:strings.LastIndexByte(prefix, '/')+1]
		for last := after; ; {
			// If a prefix ends within a name and the listing continues in a subdirectory, SeaweedFS omits what follows that subdirectory. So
			// the parent is listed instead, up to the first key without the prefix.
			if rest, ok := strings.CutPrefix(last, prefix); ok && valueOf(in.Prefix) != parent && strings.Contains(rest, "/") {
				in.Prefix = optional(parent)
				in.StartAfter = optional(last)
				in.ContinuationToken = nil
			}

			page, err := s.client.ListObjectsV2(ctx, in)
			if err != nil {
				yield(objstore.Info{}, err)
				return
			}

			for _, o := range page.Contents {
				last = valueOf(o.Key)
				if valueOf(in.Prefix) != prefix && !strings.HasPrefix(last, prefix) {
					return
				}
				if !yield(objstore.Info{Key: last, Size: valueOf(o.Size), ModTime: valueOf(o.LastModified)}, nil) {
					return
				}
			}

			in.ContinuationToken = page.NextContinuationToken
			if valueOf(in.ContinuationToken) == "" {
				return
			}
		}
	}
}

// optional returns a parameter of a request that is left out if it is empty.
func optional(value string) *string {
	if value == "" {
		return nil
	}
	return &value
}

func (s s3Service) remove(ctx context.Context, name string) error {
	_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: s.bucket, Key: &name})
	return err
}

func (s3Service) close() error { return nil }

// inOtherRegion reports whether S3 has rejected a request because it was meant for a region that is not the bucket's.
func inOtherRegion(err error) bool {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		if code := api.ErrorCode(); code == "IllegalLocationConstraintException" || expectedRegion.MatchString(api.ErrorMessage()) {
			return true
		}
	}
	response, ok := errors.AsType[*awshttp.ResponseError](err)
	return ok && response.HTTPStatusCode() == http.StatusMovedPermanently
}

// expectedRegion matches the message of AuthorizationHeaderMalformed for a wrong region.
var expectedRegion = regexp.MustCompile(`region .*is wrong; expecting '([\w-]+)'`)

// explainRegion adds the bucket's region, and how to set it, to such an error.
func explainRegion(err error) error {
	region := ""
	if response, ok := errors.AsType[*awshttp.ResponseError](err); ok {
		region = response.Response.Header.Get("X-Amz-Bucket-Region")
	}
	if m := expectedRegion.FindStringSubmatch(err.Error()); region == "" && m != nil {
		region = m[1]
	}
	if region == "" {
		return fmt.Errorf("the bucket is in another region, so add the parameter region to its URL, as in ?region=eu-central-1: %w", err)
	}
	return fmt.Errorf("the bucket is in the region %s, so add the parameter region=%[1]s to its URL: %w", region, err)
}
