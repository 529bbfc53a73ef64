// Package retry repeats the idempotent operations of a bucket if they fail with a temporary error. It never repeats
// PutIfAbsent, whose outcome the caller must examine (D3), nor a streamed Create. It can also send a slow read a second time.
package retry

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
)

// Options limit the attempts.
type Options struct {
	Tries int           // number of attempts; default 5
	First time.Duration // the first pause; default 50 ms. It doubles, with jitter
	Most  time.Duration // the longest pause; default 3 s
	Hedge bool          // send a read again if it takes much longer than usual, and take the first answer
}

// Wrap returns b with retries.
func Wrap(b objstore.Bucket, o Options) objstore.Bucket {
	if o.Tries <= 0 {
		o.Tries = 5
	}
	if o.First <= 0 {
		o.First = 50 * time.Millisecond
	}
	if o.Most <= 0 {
		o.Most = 3 * time.Second
	}
	return &bucket{Bucket: b, o: o}
}

type bucket struct {
	middleware.Wrapper
	o     Options
	hedge hedge
}

// Temporary reports whether another attempt may succeed.
func Temporary(err error) bool {
	switch {
	case err == nil, errors.Is(err, objstore.ErrNotFound), errors.Is(err, objstore.ErrExists), errors.Is(err, objstore.ErrPermission),
		errors.Is(err, objstore.ErrOverwrites),
		errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return false
	}
	return true
}

// maxTimeouts limits the attempts that get no answer. Each takes long, and meanwhile the caller cannot say what is wrong.
const maxTimeouts = 2

func (b *bucket) do(ctx context.Context, f func() error) error {
	pause := b.o.First
	for try, timeouts := 1, 0; ; try++ {
		err := f()
		if !Temporary(err) {
			return err
		}
		if slow := (interface{ Timeout() bool })(nil); errors.As(err, &slow) && slow.Timeout() {
			timeouts++
		}
		if try == b.o.Tries || timeouts == maxTimeouts {
			return fmt.Errorf("%w (tried %d times)", err, try)
		}

		wait := pause/2 + rand.N(pause/2+1)
		if early := (interface{ RetryAfter() time.Duration })(nil); errors.As(err, &early) {
			wait += early.RetryAfter()
		}

		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return fmt.Errorf("%w; last: %w", ctx.Err(), err)
		}

		pause = min(2*pause, b.o.Most)
	}
}

// read is do for a read of about length bytes.
func (b *bucket) read(ctx context.Context, length int64, f func(context.Context) ([]byte, error)) (data []byte, err error) {
	err = b.do(ctx, func() error {
		if b.o.Hedge && length <= maxHedged {
			data, err = b.hedge.read(ctx, f)
		} else {
			data, err = f(ctx)
		}
		return err
	})
	return data, err
}

func (b *bucket) Get(ctx context.Context, key string) ([]byte, error) {
	return b.read(ctx, 0, func(ctx context.Context) ([]byte, error) { return b.Bucket.Get(ctx, key) })
}

func (b *bucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return b.read(ctx, length, func(ctx context.Context) ([]byte, error) { return b.Bucket.ReadRange(ctx, key, offset, length) })
}

func (b *bucket) ReadLocal(ctx context.Context, key string, p []byte, offset int64) (n int, err error) {
	err = b.do(ctx, func() error { n, err = b.Wrapper.ReadLocal(ctx, key, p, offset); return err })
	return n, err
}

func (b *bucket) Stat(ctx context.Context, key string) (info objstore.Info, err error) {
	err = b.do(ctx, func() error { info, err = b.Bucket.Stat(ctx, key); return err })
	return info, err
}

func (b *bucket) Put(ctx context.Context, key string, data []byte) error {
	return b.do(ctx, func() error { return b.Bucket.Put(ctx, key, data) })
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	return b.do(ctx, func() error { return b.Bucket.Delete(ctx, key) })
}

// List continues after the last key if a listing breaks off.
func (b *bucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		stopped := false
		err := b.do(ctx, func() error {
			for info, err := range b.Bucket.List(ctx, prefix, after) {
				if err != nil {
					return err
				}
				after = info.Key
				if !yield(info, nil) {
					stopped = true
					return nil
				}
			}

			return nil
		})
		if err != nil && !stopped {
			yield(objstore.Info{}, err)
		}
	}
}
