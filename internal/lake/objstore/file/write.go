package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/topdir"
)

// tempPrefix starts the names of files that are being written. Readers of tables ignore hidden files, and List omits
// them.
const tempPrefix = ".sluice-tmp-"

// tempAge is the age at which a temporary file counts as left over from a crash.
const tempAge = 24 * time.Hour

// create creates a temporary file in the folder of path, and the folder if it is missing.
func (b *Bucket) create(path string) (*os.File, error) {
	dir := filepath.Dir(path)
	name := filepath.Join(dir, tempPrefix+strconv.FormatUint(rand.Uint64(), 36)+"-"+strconv.Itoa(os.Getpid()))
	f, err := open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if errors.Is(err, fs.ErrNotExist) {
		if err := b.mkdir(dir); err != nil {
			return nil, err
		}
		f, err = open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	}

	if err != nil {
		return nil, err
	}
	b.sweep(dir, time.Now())
	return f, nil
}

// mkdir creates a folder and its parents, durably.
func (b *Bucket) mkdir(dir string) error {
	var made []string
	for d := dir; ; d = filepath.Dir(d) {
		if _, err := os.Stat(d); err == nil || !errors.Is(err, fs.ErrNotExist) {
			break
		}
		made = append(made, d)
	}

	if err := topdir.Create(b.root); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}

	for _, d := range made {
		if err := syncDir(filepath.Dir(d)); err != nil {
			return err
		}
	}

	return nil
}

func syncDir(dir string) error {
	d, err := open(dir, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); err != nil && !errors.Is(err, syscall.EINVAL) { // some file systems cannot sync a folder
		return err
	}
	return nil
}

// discard removes a temporary file that was not published. Its error does not concern the object.
func discard(f *os.File) {
	_ = f.Close()
	_ = os.Remove(f.Name())
}

// Put writes an object and replaces an existing one.
func (b *Bucket) Put(ctx context.Context, key string, data []byte) error {
	w, err := b.Create(ctx, key)
	if err != nil {
		return err
	}
	if _, err := w.Write(data); err != nil {
		return errors.Join(err, closeQuietly(w))
	}
	return w.Close()
}

// closeQuietly closes a writer after a failed Write, whose error Close would only repeat.
func closeQuietly(w io.Closer) error {
	_ = w.Close()
	return nil
}

// PutIfAbsent writes an object only if the key is free. It writes and syncs a hidden file, which link(2) then
// publishes; that fails if the name is taken.
func (b *Bucket) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	p, err := b.path(key)
	if err != nil {
		return fmt.Errorf("write: %w", err)
	}

	// Losing a race is common, so check before writing and syncing the content.
	if _, err := os.Lstat(p); err == nil {
		return fmt.Errorf("write %s: %w", key, objstore.ErrExists)
	}
	f, err := b.create(p)
	if err != nil {
		return fmt.Errorf("write %s: %w", key, plain(err))
	}
	defer discard(f)

	if _, err := f.Write(data); err != nil {
		return fmt.Errorf("write %s: %w", key, plain(err))
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("write %s: %w", key, plain(err))
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}

	if err := publish(f.Name(), p); err != nil {
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("write %s: %w", key, objstore.ErrExists)
		}
		return fmt.Errorf("write %s: %w", key, plain(err))
	}

	if err := syncDir(filepath.Dir(p)); err != nil {
		// Others see the object, but it may not survive a power failure (D3).
		return fmt.Errorf("write %s: %w: %w", key, objstore.ErrUnknownOutcome, err)
	}
	return nil
}

// writer streams an object into a temporary file and renames it on Close.
type writer struct {
	ctx  context.Context
	f    *os.File
	key  string
	path string
	err  error // the first error; later calls return it
	done bool
}

// Create streams an object. It replaces an existing one when Close succeeds.
func (b *Bucket) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("write %s: %w", key, err)
	}
	p, err := b.path(key)
	if err != nil {
		return nil, fmt.Errorf("write: %w", err)
	}

	f, err := b.create(p)
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", key, plain(err))
	}
	return &writer{ctx: ctx, f: f, key: key, path: p}, nil
}

func (w *writer) Write(p []byte) (int, error) {
	if w.err == nil {
		w.err = w.ctx.Err()
	}
	if w.err != nil {
		return 0, fmt.Errorf("write %s: %w", w.key, w.err)
	}

	n, err := w.f.Write(p)
	if err != nil {
		w.err = plain(err)
		return n, fmt.Errorf("write %s: %w", w.key, w.err)
	}
	return n, nil
}

// Close publishes the object, or drops it after a failed Write or a cancelled context.
func (w *writer) Close() error {
	if w.done {
		return nil
	}

	w.done = true
	if w.err == nil {
		w.err = w.ctx.Err()
	}
	if w.err == nil {
		w.err = w.f.Sync()
	}
	if w.err != nil {
		discard(w.f)
		return fmt.Errorf("write %s: %w", w.key, plain(w.err))
	}

	if err := w.f.Close(); err != nil {
		discard(w.f)
		return fmt.Errorf("write %s: %w", w.key, plain(err))
	}
	if err := os.Rename(w.f.Name(), w.path); err != nil {
		_ = os.Remove(w.f.Name())
		return fmt.Errorf("write %s: %w", w.key, plain(err))
	}
	if err := syncDir(filepath.Dir(w.path)); err != nil {
		return fmt.Errorf("write %s: %w: %w", w.key, objstore.ErrUnknownOutcome, err)
	}
	return nil
}
