// Package file stores a lake in a local folder.
//
// A write is on disk when it returns: the file and its folder are synced. PutIfAbsent uses link(2), so any number of
// processes that share the folder agree on one winner. A crash leaves at most hidden temporary files. They are never
// listed, and a later writer removes them after a day.
//
// The package is not safe for folders that Spark writes at the same time, since Spark's local log store checks and
// renames under a lock of its own JVM. It does not support network file systems that have neither hard links nor
// renameat2.
package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// Bucket is a folder. It is safe for concurrent use, also by several processes.
type Bucket struct {
	root string

	mu     sync.Mutex
	swept  map[string]time.Time // when folders were last searched for old temporary files
	pruned time.Time            // when unused folders were last removed from swept
}

var _ objstore.Bucket = (*Bucket)(nil)

// Open returns the folder root as a bucket. The first write creates the folder if it is missing. Open fails if root is
// a file.
func Open(root string) (*Bucket, error) {
	abs, err := filepath.Abs(root)
	if err != nil {
		return nil, fmt.Errorf("open directory %s: %w", root, err)
	}

	fi, err := os.Stat(abs)
	switch {
	case err == nil && !fi.IsDir():
		return nil, fmt.Errorf("open directory %s: it is a file, not a directory", abs)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("open directory %s: %w", abs, plain(err))
	}

	return &Bucket{root: abs, swept: map[string]time.Time{}}, nil
}

// URL returns file:///folder.
func (b *Bucket) URL() string { return "file://" + filepath.ToSlash(b.root) }

// Close does nothing.
func (b *Bucket) Close() error { return nil }

// path returns the path for a key. It fails for keys that would leave the folder.
func (b *Bucket) path(key string) (string, error) {
	if key == "" || strings.HasPrefix(key, "/") || strings.ContainsRune(key, 0) {
		return "", fmt.Errorf("%q is not a valid key", key)
	}
	for seg := range strings.SplitSeq(key, "/") {
		if seg == "" || seg == "." || seg == ".." {
			return "", fmt.Errorf("%q is not a valid key: it contains the segment %q", key, seg)
		}
	}
	return filepath.Join(b.root, filepath.FromSlash(key)), nil
}

// plain converts errors of the operating system to the sentinels of package objstore, and keeps the cause in the text.
func plain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOTDIR):
		// Checked before "not found": a path through a file is a mistake, not a missing object.
		return fmt.Errorf("part of the path is a file, not a directory: %w", err)
	case errors.Is(err, fs.ErrNotExist):
		return objstore.ErrNotFound
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w", objstore.ErrPermission, err)
	}

	return err
}

// Get reads a whole object.
func (b *Bucket) Get(ctx context.Context, key string) ([]byte, error) {
	return b.ReadRange(ctx, key, 0, -1)
}

// ReadRange reads length bytes at offset, or up to the end if length < 0.
func (b *Bucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	f, size, err := b.open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	if offset < 0 || offset > size {
		return nil, fmt.Errorf("read %s: offset %d is outside of its %d bytes", key, offset, size)
	}
	if length < 0 {
		length = size - offset
	}
	if length > size-offset {
		return nil, fmt.Errorf("read %s: %d bytes at %d asked for, it has %d: %w", key, length, offset, size,
			io.ErrUnexpectedEOF)
	}
	buf := make([]byte, length)

	// Read in pieces, so that a cancelled read of a large object stops.
	const piece = 8 << 20
	for done := int64(0); done < length; {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("read %s: %w", key, err)
		}
		n, err := f.ReadAt(buf[done:min(done+piece, length)], offset+done)
		done += int64(n)
		if err != nil && done < length {
			return nil, fmt.Errorf("read %s: %w", key, err)
		}
	}

	return buf, nil
}

// Stat describes an object.
func (b *Bucket) Stat(ctx context.Context, key string) (objstore.Info, error) {
	if err := ctx.Err(); err != nil {
		return objstore.Info{}, fmt.Errorf("stat %s: %w", key, err)
	}
	p, err := b.path(key)
	if err != nil {
		return objstore.Info{}, fmt.Errorf("stat: %w", err)
	}

	fi, err := os.Stat(p)
	if err != nil {
		return objstore.Info{}, fmt.Errorf("stat %s: %w", key, plain(err))
	}
	if fi.IsDir() {
		return objstore.Info{}, fmt.Errorf("stat %s: it is a directory: %w", key, objstore.ErrNotFound)
	}
	return objstore.Info{Key: key, Size: fi.Size(), ModTime: fi.ModTime()}, nil
}

// Delete removes an object. Empty folders remain.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("delete %s: %w", key, err)
	}

	p, err := b.path(key)
	if err != nil {
		return fmt.Errorf("delete: %w", err)
	}
	if err := os.Remove(p); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete %s: %w", key, plain(err))
	}
	return nil
}

// open is os.OpenFile without support for deadlines, which files on disks do not have. os.OpenFile tries to enable it,
// which takes five system calls.
func open(name string, flag int) (*os.File, error) {
	for {
		fd, err := syscall.Open(name, flag|syscall.O_CLOEXEC, 0o666)
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return nil, &fs.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// open opens an object for reading.
func (b *Bucket) open(ctx context.Context, key string) (*os.File, int64, error) {
	if err := ctx.Err(); err != nil {
		return nil, 0, fmt.Errorf("read %s: %w", key, err)
	}
	p, err := b.path(key)
	if err != nil {
		return nil, 0, fmt.Errorf("read: %w", err)
	}

	f, err := open(p, os.O_RDONLY)
	if err != nil {
		return nil, 0, fmt.Errorf("read %s: %w", key, plain(err))
	}

	fi, err := f.Stat()
	if err == nil && fi.IsDir() {
		err = fmt.Errorf("it is a directory: %w", objstore.ErrNotFound)
	}
	if err != nil {
		f.Close()
		return nil, 0, fmt.Errorf("read %s: %w", key, plain(err))
	}
	return f, fi.Size(), nil
}

// ReadInto implements objstore.IntoReader.
func (b *Bucket) ReadInto(ctx context.Context, key string, p []byte, offset int64) (int, error) {
	f, _, err := b.open(ctx, key)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	n, err := f.ReadAt(p, offset)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("read %s: %w", key, plain(err))
	}
	return n, err
}
