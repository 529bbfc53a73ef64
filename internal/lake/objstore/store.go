// Package objstore defines the interface to the object store that holds a lake's tables. Implementations are in the
// packages below (file, blob); each must pass storetest, and faultstore adds faults to one for tests.
//
// A key is a slash-separated path relative to the bucket's root, without a leading slash and without "." or ".."
// segments. All methods are safe for concurrent use and honour ctx.
package objstore

import (
	"context"
	"errors"
	"io"
	"iter"
	"strings"
	"time"
)

var (
	// ErrNotFound means that there is no object under the key.
	ErrNotFound = errors.New("object not found")
	// ErrExists means that the key of a PutIfAbsent is taken.
	ErrExists = errors.New("object exists already")
	// ErrUnknownOutcome means that a write was sent, and may or may not have taken effect (D3). The caller must read
	// the object to find out.
	ErrUnknownOutcome = errors.New("outcome of the write is unknown")
	// ErrOverwrites means that the store ignores the condition of PutIfAbsent, so that no table may be written to it.
	ErrOverwrites = errors.New("it overwrites objects although If-None-Match was sent, so concurrent commits would be lost: use object " +
		"storage that supports conditional writes")
	// ErrPermission means that the store denies access.
	ErrPermission = errors.New("permission denied")
)

// Info describes an object.
type Info struct {
	Key     string
	Size    int64
	ModTime time.Time
}

// Bucket is one lake location.
type Bucket interface {
	// URL returns the location for people, without secrets: file:///data/lake, s3://bucket/prefix.
	URL() string
	// Get reads a whole object.
	Get(ctx context.Context, key string) ([]byte, error)
	// ReadRange reads length bytes at offset, or up to the end if length < 0. It is an error if there are fewer bytes.
	ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error)
	// Stat describes an object.
	Stat(ctx context.Context, key string) (Info, error)
	// Put writes an object and replaces an existing one. The object appears completely or not at all, and is durable on
	// return.
	Put(ctx context.Context, key string, data []byte) error
	// PutIfAbsent writes an object only if the key is free: of any number of concurrent callers exactly one gets nil,
	// and the others get ErrExists. It does not retry. If the outcome is not known, the error wraps ErrUnknownOutcome
	// (D3).
	PutIfAbsent(ctx context.Context, key string, data []byte) error
	// Create streams a large object. The object exists once Close has returned nil, and does not exist if the writer is
	// closed after a failed Write or a cancelled ctx.
	Create(ctx context.Context, key string) (io.WriteCloser, error)
	// List returns the objects whose keys begin with prefix and follow after, in the store's Order, which callers must not assume. It may
	// also return keys that follow after only in the other Order. after must not be the name of a directory. List omits hidden and
	// temporary objects of the implementation.
	List(ctx context.Context, prefix, after string) iter.Seq2[Info, error]
	// Delete removes an object. It is not an error if the object does not exist.
	Delete(ctx context.Context, key string) error
	// Close releases resources.
	Close() error
}

// IntoReader is a Bucket that can read into memory of the caller, for readers that need many pieces of one object. Like
// io.ReaderAt it returns an error if it reads less than len(p) bytes, which is io.EOF at the end of the object.
type IntoReader interface {
	ReadInto(ctx context.Context, key string, p []byte, offset int64) (int, error)
}

// Remote reports whether the requests to a bucket go over a network, so that it pays to send few of them, and those concurrently.
func Remote(b Bucket) bool {
	url := b.URL()
	return !strings.HasPrefix(url, "file:") && !strings.HasPrefix(url, "mem:")
}
