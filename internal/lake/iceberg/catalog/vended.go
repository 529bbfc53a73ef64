package catalog

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/auth/awsid"
)

// A catalog *vends* credentials if it gives an engine a temporary key for the files of the table that it loads. That key covers the table's
// location, but Sluice's data files are elsewhere, in the directory of the Delta table. This file finds out whether a catalog vends, and
// tries its key as an engine would.

// DataPathProperty names the directory of a table's data files. Catalogs include it in the credentials that they vend to engines.
const DataPathProperty = "write.data.path"

// VendingAdvice says how engines can read tables for which a catalog vends unsuitable credentials.
const VendingAdvice = "Set catalog.storage=catalog, so that Sluice copies the files to the catalog's storage. That applies only to new " +
	"entries, so also choose other names, with the nodes' catalog.prefix or the sink's catalog.tables. Do not drop the old entry with " +
	"purge, which can delete the lake's files. In Polaris, you can set polaris.config.allow.unstructured.table.location=true instead. " +
	"Or give engines their own key for the lake, and set an empty header.X-Iceberg-Access-Delegation in PyIceberg and Spark, " +
	"iceberg.rest-catalog.vended-credentials-enabled=false in Trino, or ACCESS_DELEGATION_MODE 'none' in DuckDB"

// ErrNotVended means that object storage denies access to an entry's files with the credentials that the catalog vends for it.
var ErrNotVended = errors.New("the credentials that the catalog vends do not cover its files")

// vendKey marks the context of a request that asks for credentials.
type vendKey struct{}

func withVending(ctx context.Context) context.Context { return context.WithValue(ctx, vendKey{}, true) }

// entryMetadata is the part of an entry's metadata that the checks need.
type entryMetadata struct {
	Location   string
	Properties map[string]string
	Current    int64 `json:"current-snapshot-id"`
	Snapshots  []struct {
		ID           int64  `json:"snapshot-id"`
		ManifestList string `json:"manifest-list"`
	}
}

func (m *entryMetadata) hasCopies() bool { return m.Properties[CopyProperty] != "" }

// vendedTable is the answer that an engine gets when it loads a table.
type vendedTable struct {
	Metadata    entryMetadata
	Config      map[string]string
	Credentials []struct {
		Prefix string
		Config map[string]string
	} `json:"storage-credentials"`
}

// settingsFor returns the settings with which an engine reads a file. The credential with the longest matching prefix applies. If none
// matches, Iceberg's clients use the table's own settings.
func (t *vendedTable) settingsFor(file string, defaults map[string]string) map[string]string {
	settings := map[string]string{}
	maps.Copy(settings, defaults)
	maps.Copy(settings, t.Config)

	var best map[string]string
	longest := -1
	for _, c := range t.Credentials {
		if strings.HasPrefix(file, c.Prefix) && len(c.Prefix) > longest {
			best, longest = c.Config, len(c.Prefix)
		}
	}

	maps.Copy(settings, best)
	return settings
}

var (
	vendingRoute = regexp.MustCompile(`/(credentials|sign)$`)
	// vendingSetting matches the settings with which a catalog gives access to storage, such as s3.session-token or s3.signer.uri.
	vendingSetting = regexp.MustCompile(`\..*(key|token|sign|credential|connection-string)|^sign`)
)

// MayVend implements Iceberg. It is false only if the catalog announces no way to get credentials, and answers a request for them
// without any. A refusal proves nothing, since engines may have other permissions than Sluice.
func (r *restCatalog) MayVend(ctx context.Context, name Identifier) (bool, error) {
	to, err := r.configure(ctx)
	if err != nil {
		return false, err
	}
	if to.vends {
		// The catalog's configuration lists an endpoint for credentials or for signing requests.
		return true, nil
	}

	var t vendedTable
	err = r.callTables(withVending(ctx), http.MethodGet, name.Namespace, name.Name, nil, &t)
	if isUnanswered(err) {
		return false, fmt.Errorf("load %s: %w", name, err)
	}
	if err != nil {
		return true, nil
	}

	settings := slices.Collect(maps.Keys(t.settingsFor("", to.settings)))
	return len(t.Credentials) > 0 || slices.ContainsFunc(settings, vendingSetting.MatchString), nil
}

// CheckVended implements Iceberg. It reads the manifest list, and checks nothing if the catalog vends no credentials.
func (r *restCatalog) CheckVended(ctx context.Context, name Identifier) error {
	to, err := r.configure(ctx)
	if err != nil {
		return err
	}

	var t vendedTable
	err = r.callTables(withVending(ctx), http.MethodGet, name.Namespace, name.Name, nil, &t)
	if AffectsAll(err) {
		// The whole catalog is unusable at present, for example because it is down or throttles requests.
		return err
	}
	if err != nil { // Sluice needs no permission to get credentials.
		return nil
	}

	advice := VendingAdvice
	if t.Metadata.hasCopies() {
		advice = "Allow the catalog's role to read " + t.Metadata.Location
	}

	for _, s := range t.Metadata.Snapshots {
		if s.ID != t.Metadata.Current {
			continue
		}
		if err := readVended(ctx, s.ManifestList, t.settingsFor(s.ManifestList, to.settings)); err != nil {
			return fmt.Errorf("engines cannot read %s, since %w: %w. %s", name, ErrNotVended, err, advice)
		}
	}

	return nil
}

// readVended returns an error if object storage denies access to a file. Other failures prove nothing: the file may have expired, and
// the address that engines use may not be reachable from a node.
func readVended(ctx context.Context, file string, settings map[string]string) error {
	req, err := storageRequest(ctx, file, settings)
	if err != nil {
		return err
	}
	if req == nil {
		return nil
	}

	req.Close = true
	resp, err := client.Do(req)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()

	if resp.StatusCode == http.StatusForbidden || resp.StatusCode == http.StatusUnauthorized {
		return fmt.Errorf("read %s: %s", file, resp.Status)
	}
	return nil
}

// storageRequest returns an authorized request for a file, or nil if the settings have no credentials for it.
func storageRequest(ctx context.Context, file string, settings map[string]string) (*http.Request, error) {
	scheme, rest, _ := strings.Cut(file, "://")
	bucket, key, _ := strings.Cut(rest, "/")
	key = strings.ReplaceAll(escape(key), "%2F", "/")
	container, account, _ := strings.Cut(bucket, "@")

	switch {
	case strings.HasPrefix(scheme, "s3") && hasKeys(settings):
		return s3Request(ctx, bucket, key, settings)
	case scheme == "gs" && settings["gcs.oauth2.token"] != "":
		req, err := newGet(ctx, cmp.Or(settings["gcs.service.host"], "https://storage.googleapis.com")+"/"+bucket+"/"+key)
		if err == nil {
			req.Header.Set("Authorization", "Bearer "+settings["gcs.oauth2.token"])
		}
		return req, err
	case strings.HasPrefix(scheme, "abfs") && settings["adls.sas-token."+account] != "":
		return newGet(ctx, "https://"+account+"/"+container+"/"+key+"?"+strings.TrimPrefix(settings["adls.sas-token."+account], "?"))
	}

	return nil, nil
}

// newGet keeps the address out of its error, since that may contain a token.
func newGet(ctx context.Context, address string) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, errors.New("its address of the object storage is not a URL")
	}
	return req, nil
}

func s3Request(ctx context.Context, bucket, key string, settings map[string]string) (*http.Request, error) {
	region := cmp.Or(settings["client.region"], settings["s3.region"], "us-east-1")
	endpoint := strings.TrimSuffix(cmp.Or(settings["s3.endpoint"], "https://s3."+region+".amazonaws.com"), "/")
	req, err := newGet(ctx, endpoint+"/"+url.PathEscape(bucket)+"/"+key)
	if err != nil {
		return nil, err
	}

	req.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256(nil)))
	vended := awsid.New(awsid.Config{
		Region:       region,
		AccessKey:    settings["s3.access-key-id"],
		SecretKey:    settings["s3.secret-access-key"],
		SessionToken: settings["s3.session-token"],
	})
	return req, vended.Sign(req, nil, "s3")
}
