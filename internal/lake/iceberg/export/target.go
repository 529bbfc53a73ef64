package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

// target is where readers find the files of an Iceberg table: the lake, or the location that a catalog has chosen.
type target struct {
	objstore.Bucket
	root string // the URL of the bucket for readers
	// probe is the key of an object that may be written to test the credentials. It is empty for the lake, which can always be listed.
	probe string
}

// errOutside means that a file is not in the target. To the target's users, it is missing.
var errOutside = fmt.Errorf("%w in the table's location", objstore.ErrNotFound)

func (t target) url(key string) string { return t.root + "/" + key }

// keyOf returns the key of a file, or false if it is outside of the target.
func (t target) keyOf(url string) (key string, ok bool) {
	key, ok = strings.CutPrefix(withoutScheme(url), withoutScheme(t.root+"/"))
	return key, ok && fs.ValidPath(key)
}

// withoutScheme makes URLs comparable. Engines write s3a:// for s3://, and file:/ for file:///.
func withoutScheme(url string) string {
	if _, rest, hasScheme := strings.Cut(url, ":/"); hasScheme {
		url = rest
	}
	return strings.TrimLeft(url, "/")
}

// isWithin reports whether a URL is that of a directory, or of something in it.
func isWithin(url, directory string) bool {
	return strings.HasPrefix(withoutScheme(url)+"/", withoutScheme(directory)+"/")
}

func (t target) read(ctx context.Context, url string) ([]byte, error) {
	key, ok := t.keyOf(url)
	if !ok {
		return nil, fmt.Errorf("read %s: %w", url, errOutside)
	}

	content, err := t.Get(ctx, key)
	if t.hidesMissing(ctx, err) {
		content, err = t.Get(ctx, key)
		err = deniedAsMissing(err)
	}
	return content, err
}

func (t target) has(ctx context.Context, url string) (bool, error) {
	key, ok := t.keyOf(url)
	if !ok {
		return false, nil
	}

	_, err := t.Stat(ctx, key)
	if t.hidesMissing(ctx, err) {
		_, err = t.Stat(ctx, key)
		err = deniedAsMissing(err)
	}
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// hidesMissing reports whether a read was denied although the credentials work. That is how S3 reports a missing object to those who may
// not list. The caller must read once more, since access may have returned just now.
func (t target) hidesMissing(ctx context.Context, err error) bool {
	if t.probe == "" || !errors.Is(err, objstore.ErrPermission) {
		return false
	}

	canRead := func() bool {
		_, err := t.Stat(ctx, t.probe)
		return err == nil
	}
	return canRead() || (t.Put(ctx, t.probe, nil) == nil && canRead())
}

func deniedAsMissing(err error) error {
	if errors.Is(err, objstore.ErrPermission) {
		return objstore.ErrNotFound
	}
	return err
}

// stream writes an object, which does not appear if write fails.
func (t target) stream(ctx context.Context, key string, write func(io.Writer) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	w, err := t.Create(ctx, key)
	if err != nil {
		return err
	}
	if err := guard.Do(func() error { return write(w) }); err != nil {
		cancel()
		_ = w.Close() // This only discards the upload.
		return err
	}

	return w.Close()
}
