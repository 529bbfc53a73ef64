package takeover

import (
	"cmp"
	"context"
	"errors"
	"io"
	neturl "net/url"
	"strings"
	"sync"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lakeformat"
)

// The metadata of an old table names its files by Hadoop's URLs, such as s3a://warehouse/db/t/data/0.parquet, and they may be in other
// buckets than the lake. This file opens those buckets, unless the node's settings forbid them.

// openStores reads the old tables' files by their URLs, with the node's identity. It is safe for concurrent use.
type openStores struct {
	lakeURL  string
	defaults config.Defaults // They say where a connector may read.
	// parameters are those of silver.continue, such as the region. Without them, those of a lake in the same kind of store apply.
	parameters string

	mu      sync.Mutex
	buckets map[string]objstore.Bucket
}

// schemes has Sluice's schemes for those of Hadoop.
var schemes = map[string]string{"s3a": "s3", "s3n": "s3", "abfs": "azblob", "abfss": "azblob", "wasb": "azblob", "wasbs": "azblob"}

// splitURL splits the URL of a file into Sluice's scheme, the bucket and the key. A local file has no bucket. Iceberg does not escape URLs.
func splitURL(url string) (scheme, bucket, key string) {
	scheme, rest, hasScheme := strings.Cut(url, ":/")
	if !hasScheme || scheme == "file" || strings.HasPrefix(url, "/") {
		return "file", "", strings.TrimLeft(strings.TrimPrefix(url, "file:"), "/")
	}

	bucket, key, _ = strings.Cut(strings.TrimPrefix(rest, "/"), "/")
	bucket, _, _ = strings.Cut(bucket, "@") // Azure's account follows.
	return cmp.Or(schemes[scheme], scheme), bucket, key
}

// withParameters returns the URL with which Sluice opens a directory.
func (s *openStores) withParameters(directory string) string {
	scheme, bucket, key := splitURL(directory)
	if scheme == "file" {
		return "/" + key
	}

	parameters := s.parameters
	if lakeScheme, _, _ := splitURL(s.lakeURL); parameters == "" && lakeScheme == scheme {
		_, parameters, _ = strings.Cut(s.lakeURL, "?")
	}
	return strings.TrimSuffix(scheme+"://"+bucket+"/"+key+"?"+parameters, "?")
}

// open returns the bucket of a file, and its key there.
func (s *openStores) open(ctx context.Context, url string) (objstore.Bucket, string, error) {
	scheme, bucket, key := splitURL(url)
	address := neturl.URL{Scheme: scheme, Host: bucket, Path: "/" + key}
	if reason := s.defaults.RefusesToRead(address.String()); reason != "" {
		return nil, "", refusef("%s is not where the lake could be: %s", url, reason)
	}

	root := s.withParameters(strings.TrimSuffix(url, key))
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.buckets[root] == nil {
		b, err := stores.Open(ctx, root)
		if err != nil {
			return nil, "", err
		}
		if s.buckets == nil {
			s.buckets = map[string]objstore.Bucket{}
		}
		s.buckets[root] = b
	}

	return s.buckets[root], key, nil
}

func (s *openStores) get(ctx context.Context, url string) ([]byte, error) {
	b, key, err := s.open(ctx, url)
	if err != nil {
		return nil, err
	}
	return b.Get(ctx, key)
}

func (s *openStores) close() {
	for _, b := range s.buckets {
		_ = b.Close() // Nothing was written.
	}
}

// object is a file in a bucket, as an io.ReaderAt.
type object struct {
	ctx    context.Context
	bucket objstore.Bucket
	key    string
}

// ReadAt implements io.ReaderAt for ranges within the file.
func (o object) ReadAt(p []byte, offset int64) (int, error) {
	data, err := o.bucket.ReadRange(o.ctx, o.key, offset, int64(len(p)))
	return copy(p, data), err
}

var _ io.ReaderAt = object{}

// HasOriginals reports whether the files that were copied from an old table may still exist.
func HasOriginals(ctx context.Context, origin *lakeformat.Takeover) bool {
	if origin.Directory == "" {
		return false
	}
	b, err := stores.Open(ctx, origin.Directory)
	if err != nil {
		return true
	}
	defer b.Close()

	for _, err := range b.List(ctx, "", "") {
		return !errors.Is(err, objstore.ErrNotFound)
	}
	return false
}
