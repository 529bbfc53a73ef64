package storetest

import (
	"cmp"
	"context"
	"io"
	"iter"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/internal/lake/objstore"
)

// Op is a set of operations of a store.
type Op uint

// These are the operations, and the usual sets of them.
const (
	Get Op = 1 << iota
	ReadRange
	Stat
	List
	Put
	PutIfAbsent
	Create
	Delete

	Read  = Get | ReadRange
	Write = Put | PutIfAbsent | Create
	Any   = Read | Stat | List | Write | Delete
)

// Request is a call of a store.
type Request struct {
	Op Op
	// Key is the key of the object, or the prefix of a listing.
	Key string
	// Data is the content for Put and PutIfAbsent. Only hooks get it.
	Data []byte
}

// Is reports whether the request is one of some operations.
func (r Request) Is(ops Op) bool { return r.Op&ops != 0 }

// Changes reports whether the request writes or deletes an object.
func (r Request) Changes() bool { return r.Is(Write | Delete) }

// Bucket wraps a store for a test. It records the requests, and calls a hook that may delay them or make them fail. It has one hook at a
// time, so Before, Around, Fail and Block replace each other's. Requests to the embedded store bypass all that.
//
// A Bucket is safe for concurrent use.
type Bucket struct {
	objstore.Bucket

	mu       sync.Mutex
	url      string
	requests []Request
	hooked   Op
	hook     func(ctx context.Context, r Request, do func() error) error
}

// Wrap returns a Bucket that passes all requests to b.
func Wrap(b objstore.Bucket) *Bucket { return &Bucket{Bucket: b} }

// WithURL gives b another URL, and returns b. With "s3://…", its users treat it as object storage that charges for requests.
func (b *Bucket) WithURL(url string) *Bucket {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.url = url
	return b
}

// Around lets hook decide what becomes of some operations, and returns b. do passes the request to the store. For List it only begins
// the listing.
func (b *Bucket) Around(ops Op, hook func(ctx context.Context, r Request, do func() error) error) *Bucket {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hooked, b.hook = ops, hook
	return b
}

// Before calls hook before some operations, and returns b. If hook returns an error, the request fails with it and has no effect.
func (b *Bucket) Before(ops Op, hook func(ctx context.Context, r Request) error) *Bucket {
	return b.Around(ops, func(ctx context.Context, r Request, do func() error) error {
		if err := hook(ctx, r); err != nil {
			return err
		}
		return do()
	})
}

// Fail makes some operations fail for the keys with a prefix, and returns b.
func (b *Bucket) Fail(ops Op, prefix string, err error) *Bucket {
	return b.Before(ops, func(_ context.Context, r Request) error {
		if strings.HasPrefix(r.Key, prefix) {
			return err
		}
		return nil
	})
}

// Block makes the matching requests wait until release is called or their context ends.
func (b *Bucket) Block(matches func(Request) bool) (release func()) {
	released := make(chan struct{})
	b.Before(Any, func(ctx context.Context, r Request) error {
		if !matches(r) {
			return nil
		}
		select {
		case <-released:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	return func() { close(released) }
}

// Unhook removes the hook. Requests that are blocked continue to wait.
func (b *Bucket) Unhook() { b.Around(0, nil) }

// Requests returns the recorded requests for some operations, including those that have failed.
func (b *Bucket) Requests(ops Op) []Request {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(b.requests), func(r Request) bool { return !r.Is(ops) })
}

// Count returns the number of Requests.
func (b *Bucket) Count(ops Op) int { return len(b.Requests(ops)) }

// TakeRequests returns all recorded requests, and forgets them.
func (b *Bucket) TakeRequests() []Request {
	b.mu.Lock()
	defer b.mu.Unlock()
	requests := b.requests
	b.requests = nil
	return requests
}

func (b *Bucket) serve(ctx context.Context, r Request, do func() error) error {
	b.mu.Lock()
	b.requests = append(b.requests, Request{Op: r.Op, Key: r.Key})
	hooked, hook := b.hooked, b.hook
	b.mu.Unlock()

	if !r.Is(hooked) {
		return do()
	}
	return hook(ctx, r, do)
}

// query is serve for an operation that has a result.
func query[T any](ctx context.Context, b *Bucket, r Request, do func() (T, error)) (result T, err error) {
	err = b.serve(ctx, r, func() error {
		result, err = do()
		return err
	})
	return result, err
}

// URL implements objstore.Bucket.
func (b *Bucket) URL() string {
	b.mu.Lock()
	url := b.url
	b.mu.Unlock()
	return cmp.Or(url, b.Bucket.URL())
}

// Get implements objstore.Bucket.
func (b *Bucket) Get(ctx context.Context, key string) ([]byte, error) {
	return query(ctx, b, Request{Op: Get, Key: key}, func() ([]byte, error) { return b.Bucket.Get(ctx, key) })
}

// ReadRange implements objstore.Bucket.
func (b *Bucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return query(ctx, b, Request{Op: ReadRange, Key: key}, func() ([]byte, error) { return b.Bucket.ReadRange(ctx, key, offset, length) })
}

// Stat implements objstore.Bucket.
func (b *Bucket) Stat(ctx context.Context, key string) (objstore.Info, error) {
	return query(ctx, b, Request{Op: Stat, Key: key}, func() (objstore.Info, error) { return b.Bucket.Stat(ctx, key) })
}

// List implements objstore.Bucket.
func (b *Bucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	if err := b.serve(ctx, Request{Op: List, Key: prefix}, func() error { return nil }); err != nil {
		return func(yield func(objstore.Info, error) bool) { yield(objstore.Info{}, err) }
	}
	return b.Bucket.List(ctx, prefix, after)
}

// Put implements objstore.Bucket.
func (b *Bucket) Put(ctx context.Context, key string, data []byte) error {
	return b.serve(ctx, Request{Op: Put, Key: key, Data: data}, func() error { return b.Bucket.Put(ctx, key, data) })
}

// PutIfAbsent implements objstore.Bucket.
func (b *Bucket) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	return b.serve(ctx, Request{Op: PutIfAbsent, Key: key, Data: data}, func() error { return b.Bucket.PutIfAbsent(ctx, key, data) })
}

// Create implements objstore.Bucket.
func (b *Bucket) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	return query(ctx, b, Request{Op: Create, Key: key}, func() (io.WriteCloser, error) { return b.Bucket.Create(ctx, key) })
}

// Delete implements objstore.Bucket.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	return b.serve(ctx, Request{Op: Delete, Key: key}, func() error { return b.Bucket.Delete(ctx, key) })
}
