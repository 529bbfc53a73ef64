// Package outage repeats the requests of a task until the store is back. It is for a task that would lose expensive state if a step
// failed halfway. The task's watchdog limits the wait.
package outage

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lake/objstore/retry"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/lease"
)

const (
	firstPause, longestPause = 100 * time.Millisecond, 5 * time.Second
	// maxHeld is the size up to which an upload is kept in memory, so that it can be repeated.
	maxHeld = 8 << 20
)

// Caller is told about its requests, possibly by several goroutines at once.
type Caller interface {
	// AwaitsNetwork reports that a request is about to be sent to a remote store.
	AwaitsNetwork()
	// Failed reports an attempt that will be repeated, and Recovered that such a request has been answered.
	Failed(err error)
	Recovered()
}

type contextKey struct{}

// scope is a Caller with the context that was passed to With.
type scope struct {
	caller Caller
	ctx    context.Context
}

// With returns a context whose reads and writes are repeated after temporary errors. If c is nil, they are not. Once ctx has ended, a
// cleanup that outlives it is not repeated either, so that the task can stop.
func With(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, contextKey{}, scope{c, ctx})
}

func callerOf(ctx context.Context) Caller {
	s, ok := ctx.Value(contextKey{}).(scope)
	if !ok || s.ctx.Err() != nil {
		return nil
	}
	return s.caller
}

// Wrap returns a bucket that obeys With.
func Wrap(b objstore.Bucket) objstore.Bucket { return &bucket{middleware.Wrapper{Bucket: b}} }

type bucket struct{ middleware.Wrapper }

func mayPass(err error) bool { return retry.Temporary(err) && tableio.Transient(err) }

func (b *bucket) repeat(ctx context.Context, attempt func() error) error {
	caller := callerOf(ctx)
	if caller == nil {
		return attempt()
	}
	if objstore.Remote(b) {
		caller.AwaitsNetwork()
	}

	err := attempt()
	if !mayPass(err) {
		return err
	}

	for pause := firstPause; mayPass(err); pause = delay.Double(pause, longestPause) {
		caller.Failed(err)
		if !delay.Sleep(ctx, pause) {
			return errors.Join(ctx.Err(), err)
		}
		if callerOf(ctx) == nil || !lease.Held(ctx) { // The lake has checked the node's right to write only before the first attempt.
			return err
		}

		err = attempt()
	}

	if ctx.Err() == nil {
		caller.Recovered()
	}
	return err
}

// Get implements objstore.Bucket.
func (b *bucket) Get(ctx context.Context, key string) (data []byte, err error) {
	err = b.repeat(ctx, func() error {
		data, err = b.Bucket.Get(ctx, key)
		return err
	})
	return data, err
}

// ReadRange implements objstore.Bucket.
func (b *bucket) ReadRange(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	ended := b.repeat(ctx, func() error {
		data, err = b.Bucket.ReadRange(ctx, key, offset, length)
		if mayPass(err) && callerOf(ctx) != nil && b.isShorter(ctx, key, offset+max(length, 1)) {
			return nil // The object is damaged, so waiting would not help.
		}
		return err
	})
	if ended != nil {
		return nil, ended
	}
	return data, err
}

func (b *bucket) isShorter(ctx context.Context, key string, size int64) bool {
	info, err := b.Bucket.Stat(ctx, key)
	return err == nil && info.Size < size
}

// ReadLocal overrides that of middleware.Wrapper.
func (b *bucket) ReadLocal(ctx context.Context, key string, p []byte, offset int64) (n int, err error) {
	err = b.repeat(ctx, func() error {
		n, err = b.Wrapper.ReadLocal(ctx, key, p, offset)
		return err
	})
	return n, err
}

// Stat implements objstore.Bucket.
func (b *bucket) Stat(ctx context.Context, key string) (info objstore.Info, err error) {
	err = b.repeat(ctx, func() error {
		info, err = b.Bucket.Stat(ctx, key)
		return err
	})
	return info, err
}

// Put implements objstore.Bucket.
func (b *bucket) Put(ctx context.Context, key string, data []byte) error {
	return b.repeat(ctx, func() error { return b.Bucket.Put(ctx, key, data) })
}

// PutIfAbsent implements objstore.Bucket. An outcome stays unknown unless a later attempt succeeds, since the object that such an attempt
// finds may be the caller's own (D3).
func (b *bucket) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	var unknown error
	err := b.repeat(ctx, func() error {
		err := b.Bucket.PutIfAbsent(ctx, key, data)
		if errors.Is(err, objstore.ErrUnknownOutcome) {
			unknown = err
		}
		return err
	})
	if err != nil && unknown != nil {
		return unknown
	}
	return err
}

// List implements objstore.Bucket. It repeats only a listing that has returned nothing yet.
func (b *bucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		err := b.repeat(ctx, func() error {
			hasBegun := false
			for info, err := range b.Bucket.List(ctx, prefix, after) {
				if err != nil && !hasBegun {
					return err
				}

				hasBegun = true
				if !yield(info, err) {
					break
				}
			}

			return nil
		})
		if err != nil {
			yield(objstore.Info{}, err)
		}
	}
}

// Create implements objstore.Bucket.
func (b *bucket) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	if callerOf(ctx) == nil {
		return b.Bucket.Create(ctx, key)
	}
	return &upload{bucket: b, ctx: ctx, key: key}, nil
}

// upload holds an object back until it is complete or exceeds maxHeld.
type upload struct {
	bucket *bucket
	ctx    context.Context
	key    string
	held   []byte
	stream io.WriteCloser // nil while the object is held back
	err    error          // of opening the stream
}

func (u *upload) Write(p []byte) (int, error) {
	if u.stream == nil && u.err == nil && len(u.held)+len(p) > maxHeld {
		u.err = u.bucket.repeat(u.ctx, u.open)
		u.held = nil
	}

	switch {
	case u.err != nil:
		return 0, u.err
	case u.stream != nil:
		return u.stream.Write(p)
	}

	u.held = append(u.held, p...)
	return len(p), nil
}

// open begins a stream with the bytes that were held back.
func (u *upload) open() error {
	if err := u.ctx.Err(); err != nil {
		return err
	}

	stream, err := u.bucket.Bucket.Create(u.ctx, u.key)
	if err != nil {
		return err
	}
	if _, err := stream.Write(u.held); err != nil {
		_ = stream.Close() // It discards the object, and has the same error.
		return err
	}

	u.stream = stream
	return nil
}

func (u *upload) Close() error {
	switch {
	case u.err != nil:
		return u.err
	case u.stream != nil:
		return u.stream.Close()
	}

	return u.bucket.repeat(u.ctx, func() error {
		if err := u.open(); err != nil {
			return err
		}
		return u.stream.Close()
	})
}
