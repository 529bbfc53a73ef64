package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/auth/awsid"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/blob"
	"sluice.io/sluice/internal/lake/objstore/retry"
	"sluice.io/sluice/internal/lake/objstore/stores"
)

// With catalog.storage=catalog, Sluice writes into the location that the catalog has chosen for an entry. This file opens that location.

// ErrUnsupported means that Sluice cannot store a table in the way that a catalog requires.
var ErrUnsupported = errors.New("the catalog's storage is not supported")

// maxKeyAge limits the use of a vended key, since not all catalogs say when it expires. AWS issues none for less than 15 minutes.
const maxKeyAge = 10 * time.Minute

var (
	s3Location = regexp.MustCompile(`^s3[an]?://([\w.-]+)(?:/(.*))?$`)
	// cloudCatalog matches the addresses of the catalogs for which S3 means Amazon's, wherever the lake is.
	cloudCatalog = regexp.MustCompile(`^https://[^/]+\.(amazonaws|snowflakecomputing|databricks)\.(com|cn|com\.cn)(/|$)`)
)

// Storage implements Iceberg.
func (r *restCatalog) Storage(ctx context.Context, name Identifier, location string) (objstore.Bucket, error) {
	settings, err := r.storageSettings(ctx, name, location)
	if err != nil {
		return nil, err
	}
	return r.openStorage(ctx, name, location, settings)
}

// storageSettings returns the settings that the catalog has for the files in an entry's location.
func (r *restCatalog) storageSettings(ctx context.Context, name Identifier, location string) (map[string]string, error) {
	to, err := r.configure(ctx)
	if err != nil {
		return nil, err
	}

	var t vendedTable
	err = tryVending(ctx, func(ctx context.Context) error {
		return r.callTables(ctx, http.MethodGet, name.Namespace, name.Name, nil, &t)
	})
	if err != nil {
		return nil, fmt.Errorf("get credentials for the files of %s: %w", name, err)
	}
	return t.settingsFor(location+"/", to.settings), nil
}

// tryVending sends a request that asks for credentials. A catalog whose storage issues none may refuse that, and is then asked without.
func tryVending(ctx context.Context, send func(context.Context) error) error {
	err := send(withVending(ctx))
	if statusOf(err) == http.StatusBadRequest {
		return send(ctx)
	}
	return err
}

// openStorage opens a location with the catalog's settings for it. It sends no request.
func (r *restCatalog) openStorage(ctx context.Context, name Identifier, location string, settings map[string]string) (objstore.Bucket,
	error) {
	if strings.HasPrefix(location, "mem://") && testing.Testing() { // A real catalog must not fill a node's memory.
		return stores.Open(ctx, location)
	}

	parts := s3Location.FindStringSubmatch(location)
	if parts == nil {
		return nil, fmt.Errorf("%w: it puts %s at %q, and Sluice copies files only to S3 and compatible stores. Use a warehouse in S3, "+
			"or catalog.storage=lake", ErrUnsupported, name, location)
	}

	access, err := r.accessWith(settings)
	if err != nil {
		return nil, fmt.Errorf("%w: for %s, %w", ErrUnsupported, name, err)
	}
	if hasKeys(settings) {
		access.Keys = func(ctx context.Context) (awsid.Keys, error) { return r.vendedKeys(ctx, name, location) }
	}

	b, err := blob.OpenS3With(parts[1], parts[2], access)
	if err != nil {
		return nil, err
	}
	return retry.Wrap(b, retry.Options{}), nil
}

// accessWith translates the settings of a catalog. The result has Keys only if the catalog vends none.
func (r *restCatalog) accessWith(settings map[string]string) (awsid.S3Access, error) {
	access := awsid.S3Access{
		Endpoint: strings.TrimSuffix(settings["s3.endpoint"], "/"),
		Region:   cmp.Or(settings["client.region"], settings["s3.region"], r.region),
	}
	if access.Endpoint == "https://s3."+access.Region+".amazonaws.com" {
		access.Endpoint = ""
	}
	access.PathStyle = access.Endpoint != "" && !strings.EqualFold(settings["s3.path-style-access"], "false")

	switch encryption := strings.ToLower(settings["s3.sse.type"]); {
	case !awsid.IsRegion(access.Region):
		return access, fmt.Errorf("it names the region %q. Correct that in the catalog", access.Region)
	case strings.HasSuffix(encryption, "kms"):
		return access, errors.New("it asks clients to name a KMS key, which Sluice does not do. Make that key the bucket's default " +
			"encryption, and remove it from the catalog's settings for clients")
	case encryption == "custom":
		return access, errors.New("it requires encryption with a key of the client (SSE-C). Use the bucket's default encryption")
	case hasKeys(settings):
		return access, nil
	case signsRemotely(settings):
		return access, errors.New("it requires remote signing. Let the catalog vend credentials instead")
	case access.Endpoint != r.storage:
		return access, fmt.Errorf("it vends no credentials, and Sluice sends its own only to the lake's endpoint, not to %s. Let the "+
			"catalog vend credentials", cmp.Or(access.Endpoint, "Amazon S3"))
	}

	access.Keys = r.identity.Keys
	return access, nil
}

func hasKeys(settings map[string]string) bool { return settings["s3.access-key-id"] != "" }

// signsRemotely reports whether the catalog wants to sign each request to S3. Java's and Python's clients have different settings for that.
func signsRemotely(settings map[string]string) bool {
	if enabled, ok := settings["s3.remote-signing-enabled"]; ok {
		return strings.EqualFold(enabled, "true")
	}
	return settings["s3.signer"] != ""
}

// vendedKeys asks the catalog for keys. They count as expired after half of their remaining time, which allows for wrong clocks.
func (r *restCatalog) vendedKeys(ctx context.Context, name Identifier, location string) (awsid.Keys, error) {
	settings, err := r.storageSettings(ctx, name, location)
	if err != nil {
		return awsid.Keys{}, err
	}
	if !hasKeys(settings) {
		return awsid.Keys{}, fmt.Errorf("the catalog no longer vends credentials for %s: allow Sluice to write the data of %s", location, name)
	}

	age := maxKeyAge
	if ms, err := strconv.ParseInt(settings["s3.session-token-expires-at-ms"], 10, 64); err == nil {
		age = min(age, time.Until(time.UnixMilli(ms))/2)
	}

	return awsid.Keys{
		AccessKeyID:     settings["s3.access-key-id"],
		SecretAccessKey: settings["s3.secret-access-key"],
		SessionToken:    settings["s3.session-token"],
		CanExpire:       true,
		Expires:         time.Now().Add(age),
	}, nil
}
