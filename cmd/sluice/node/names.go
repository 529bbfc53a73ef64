package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/controlplane"
)

// namedLake is the node's lake as catalogs see it: every table in it has a name, whether or not a connector writes it.
type namedLake struct {
	url    string
	bucket func(context.Context) (objstore.Bucket, error)
	tables *sql.Tables

	turn  chan struct{} // guards what follows
	names map[lakeformat.CatalogName]string
	at    time.Time
}

func (n *Node) namedLake() *namedLake {
	l := &namedLake{url: n.o.Settings.LakeURL, turn: make(chan struct{}, 1)}
	l.bucket = func(ctx context.Context) (objstore.Bucket, error) {
		if l.url == "" {
			return nil, controlplane.ErrNoLake
		}
		return n.lakes.get(ctx, l.url)
	}
	l.tables = sql.NewTables(l.bucket)
	return l
}

// Open returns the table at a path.
func (l *namedLake) Open(ctx context.Context, path string) (*delta.Table, error) {
	return l.tables.Table(ctx, []string{path})
}

// Names returns the paths of all tables by their names, as they were at most maxAge ago. The caller must not change the map.
func (l *namedLake) Names(ctx context.Context, maxAge time.Duration) (map[lakeformat.CatalogName]string, error) {
	since := time.Now().Add(-maxAge)
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	if l.at.After(since) {
		return l.names, nil
	}
	b, err := l.bucket(ctx)
	if err != nil {
		return nil, err
	}

	paths, err := delta.FindOutermost(ctx, b)
	if err != nil {
		return nil, fmt.Errorf("find the tables of %s: %w", b.URL(), err)
	}

	names, err := lakeformat.AssignCatalogNames(paths, func(path string) (int64, error) {
		t, err := l.Open(ctx, path)
		if err != nil {
			return 0, err
		}
		return t.Cached().Metadata.CreatedTime, nil
	})
	if err == nil {
		l.names, l.at = names, time.Now()
	}
	return names, err
}

// nameOf returns the name of the table at a path, or "" if it has none or the lake does not answer.
func (l *namedLake) nameOf(ctx context.Context, path string) string {
	for _, age := range []time.Duration{time.Minute, time.Second} { // the second finds a new table
		names, _ := l.Names(ctx, age)
		for name, at := range names {
			if at == path {
				return name.String()
			}
		}
	}
	return ""
}

// Root returns the URL at which other engines find the lake.
func (l *namedLake) Root(ctx context.Context) (string, error) {
	b, err := l.bucket(ctx)
	if err != nil {
		return "", err
	}
	return rootOf(l.url, b)
}

// ClientDefaults returns the properties with which clients of Iceberg find a lake on an S3-compatible service.
func (l *namedLake) ClientDefaults() map[string]string {
	defaults := map[string]string{}
	u, err := url.Parse(l.url)
	if err != nil {
		return defaults
	}
	endpoint := storageEndpoint(l.url)
	if !strings.HasPrefix(u.Scheme, "s3") || endpoint == "" {
		return defaults
	}

	defaults["s3.endpoint"] = endpoint
	if region := cmp.Or(u.Query().Get("region"), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")); region != "" {
		defaults["client.region"] = region // PyIceberg would ask Amazon for it.
	}
	return defaults
}

// rootOf returns the URL at which other engines find the bucket that was opened with a lake.url.
func rootOf(lake string, b objstore.Bucket) (string, error) {
	if !strings.HasPrefix(lake, "azblob://") {
		return b.URL(), nil
	}
	return azureRoot(lake, os.Getenv)
}

// azureRoot returns the abfss URL for an azblob URL, which does not have to name its account.
func azureRoot(lake string, getenv func(string) string) (string, error) {
	u, err := url.Parse(lake)
	if err != nil {
		return "", err
	}

	_, named, _ := strings.Cut(getenv("AZURE_STORAGE_CONNECTION_STRING"), "AccountName=")
	named, _, _ = strings.Cut(named, ";")
	account := cmp.Or(u.Query().Get("storage_account"), getenv("AZURE_STORAGE_ACCOUNT"), named)
	if account == "" {
		return "", errors.New("other engines need the lake's storage account: set AZURE_STORAGE_ACCOUNT")
	}
	domain := strings.TrimPrefix(cmp.Or(u.Query().Get("domain"), getenv("AZURE_STORAGE_DOMAIN"), "core.windows.net"), "blob.")
	return fmt.Sprintf("abfss://%s@%s.dfs.%s%s", u.Host, account, domain, strings.TrimSuffix(u.Path, "/")), nil
}
