package publisher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync/atomic"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// meterKey is the key of the context value in which a publication counts its writes, an *atomic.Int64.
type meterKey struct{}

// metered is a bucket that counts the requests to which commit.cost.limit applies.
type metered struct{ objstore.Bucket }

func count(ctx context.Context) {
	if writes, ok := ctx.Value(meterKey{}).(*atomic.Int64); ok {
		writes.Add(1)
	}
}

// Put implements objstore.Bucket.
func (b metered) Put(ctx context.Context, key string, data []byte) error {
	count(ctx)
	return b.Bucket.Put(ctx, key, data)
}

// PutIfAbsent implements objstore.Bucket.
func (b metered) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	count(ctx)
	return b.Bucket.PutIfAbsent(ctx, key, data)
}

// Create implements objstore.Bucket.
func (b metered) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	count(ctx)
	return b.Bucket.Create(ctx, key)
}

// List implements objstore.Bucket.
func (b metered) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	count(ctx)
	return b.Bucket.List(ctx, prefix, after)
}

// catalogFiles implements catalog.Files. The URLs come from the catalog, so it changes nothing outside of lakeformat.CatalogFolder.
// It reads in the whole lake, where a table that Sluice continues has its metadata.
type catalogFiles struct {
	lake objstore.Bucket
	root string
}

// key returns the key of a URL in a directory of the lake, which may be empty.
func (f catalogFiles) key(url, directory string) (string, error) {
	// Hadoop shortens file:/// to file:/.
	short := func(url string) string { return strings.Replace(url, "file:///", "file:/", 1) }
	name, ok := strings.CutPrefix(short(url), short(f.root)+"/"+directory)
	if !ok {
		return "", fmt.Errorf("%s is not in %s/%s: %w", url, f.root, directory, objstore.ErrNotFound)
	}
	return directory + name, nil
}

// Read implements catalog.Files.
func (f catalogFiles) Read(ctx context.Context, url string) (data []byte, err error) {
	key, err := f.key(url, "")
	if err == nil {
		data, err = f.lake.Get(ctx, key)
	}
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	return data, err
}

// Write implements catalog.Files.
func (f catalogFiles) Write(ctx context.Context, url string, data []byte) error {
	key, err := f.key(url, lakeformat.CatalogFolder)
	if err != nil {
		return err
	}
	return f.lake.Put(ctx, key, data)
}

// Delete implements catalog.Files.
func (f catalogFiles) Delete(ctx context.Context, url string) error {
	key, err := f.key(url, lakeformat.CatalogFolder)
	if err != nil {
		return err
	}
	return f.lake.Delete(ctx, key)
}
