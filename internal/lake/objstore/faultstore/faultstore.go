// Package faultstore adds faults to a store, for tests: errors, writes that take effect although their outcome is
// unknown, slow answers, truncated reads, and listings that lag behind.
package faultstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// ErrUnavailable is the answer of an overloaded store (503): nothing was done.
var ErrUnavailable = errors.New("503 service unavailable")

// Options are probabilities from 0 to 1 per operation.
type Options struct {
	Seed uint64
	// Unavailable: the operation fails without effect.
	Unavailable float64
	// LostAnswer: a write takes effect, but its outcome is unknown to the caller.
	LostAnswer float64
	// LostWrite: a write does not take effect, and its outcome is unknown to the caller.
	LostWrite float64
	// Late: a write takes effect up to Lag after the caller got an unknown outcome.
	Late float64
	// Truncated: a read fails after some of the data.
	Truncated float64
	// Slow: the operation takes up to Delay, unless its context ends before.
	Slow  float64
	Delay time.Duration
	// Lag is the time for which listings may miss a new object.
	Lag time.Duration
}

// Bucket is a store with faults. It is safe for concurrent use.
type Bucket struct {
	objstore.Bucket
	o Options

	mu     sync.Mutex
	rnd    *rand.Rand
	seen   map[string]time.Time // when a key was written through this bucket
	faults map[string]int
	late   sync.WaitGroup
}

// Wrap returns b with faults.
func Wrap(b objstore.Bucket, o Options) *Bucket {
	return &Bucket{Bucket: b, o: o, rnd: rand.New(rand.NewPCG(o.Seed, 1)), seen: map[string]time.Time{}, faults: map[string]int{}}
}

// Faults returns the number of faults by kind.
func (b *Bucket) Faults() map[string]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := map[string]int{}
	maps.Copy(out, b.faults)
	return out
}

// Settle waits for late writes.
func (b *Bucket) Settle() { b.late.Wait() }

func (b *Bucket) hit(kind string, p float64) bool {
	if p <= 0 {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.rnd.Float64() >= p {
		return false
	}
	b.faults[kind]++
	return true
}

func (b *Bucket) upTo(d time.Duration) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if d <= 0 {
		return 0
	}
	return time.Duration(b.rnd.Int64N(int64(d)))
}

func (b *Bucket) before(ctx context.Context, op, key string) error {
	if b.hit("slow", b.o.Slow) {
		timer := time.NewTimer(b.upTo(b.o.Delay))
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
			return fmt.Errorf("%s %s: %w", op, key, ctx.Err())
		}
	}

	if b.hit("unavailable", b.o.Unavailable) {
		return fmt.Errorf("%s %s: %w", op, key, ErrUnavailable)
	}
	return nil
}

// Get reads a whole object.
func (b *Bucket) Get(ctx context.Context, key string) ([]byte, error) {
	if err := b.before(ctx, "read", key); err != nil {
		return nil, err
	}
	if b.hit("truncated", b.o.Truncated) {
		return nil, fmt.Errorf("read %s: %w", key, io.ErrUnexpectedEOF)
	}
	return b.Bucket.Get(ctx, key)
}

// ReadRange reads a part of an object.
func (b *Bucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := b.before(ctx, "read", key); err != nil {
		return nil, err
	}
	if b.hit("truncated", b.o.Truncated) {
		return nil, fmt.Errorf("read %s: %w", key, io.ErrUnexpectedEOF)
	}
	return b.Bucket.ReadRange(ctx, key, offset, length)
}

// Stat describes an object.
func (b *Bucket) Stat(ctx context.Context, key string) (objstore.Info, error) {
	if err := b.before(ctx, "stat", key); err != nil {
		return objstore.Info{}, err
	}
	return b.Bucket.Stat(ctx, key)
}

func (b *Bucket) wrote(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seen[key] = time.Now()
}

func (b *Bucket) write(ctx context.Context, key string, do func(context.Context) error) error {
	if err := b.before(ctx, "write", key); err != nil {
		return err
	}

	unknown := fmt.Errorf("write %s: %w: the connection was closed", key, objstore.ErrUnknownOutcome)
	switch {
	case b.hit("lost write", b.o.LostWrite):
		return unknown
	case b.hit("late write", b.o.Late):
		wait := b.upTo(b.o.Lag)
		b.late.Go(func() {
			time.Sleep(wait)
			_ = do(context.WithoutCancel(ctx)) // its result is for the test to find
			b.wrote(key)
		})
		return unknown
	}

	err := do(ctx)
	b.wrote(key)
	if err == nil && b.hit("lost answer", b.o.LostAnswer) {
		return unknown
	}
	return err
}

// Put writes an object.
func (b *Bucket) Put(ctx context.Context, key string, data []byte) error {
	return b.write(ctx, key, func(ctx context.Context) error { return b.Bucket.Put(ctx, key, data) })
}

// PutIfAbsent writes an object if the key is free.
func (b *Bucket) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	return b.write(ctx, key, func(ctx context.Context) error { return b.Bucket.PutIfAbsent(ctx, key, data) })
}

// Create streams an object. It fails when it is called, or not at all.
func (b *Bucket) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	if err := b.before(ctx, "write", key); err != nil {
		return nil, err
	}
	return b.Bucket.Create(ctx, key)
}

// Delete removes an object.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	if err := b.before(ctx, "delete", key); err != nil {
		return err
	}
	return b.Bucket.Delete(ctx, key)
}

// List lists objects. It may break off, and may miss the newest objects.
func (b *Bucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		if err := b.before(ctx, "list", prefix); err != nil {
			yield(objstore.Info{}, err)
			return
		}

		for info, err := range b.Bucket.List(ctx, prefix, after) {
			if err == nil && b.o.Lag > 0 {
				b.mu.Lock()
				at, ok := b.seen[info.Key]
				b.mu.Unlock()
				if ok && time.Since(at) < b.o.Lag {
					continue
				}
			}

			if err == nil && b.hit("listing interrupted", b.o.Truncated/10) {
				yield(objstore.Info{}, fmt.Errorf("list %s: %w", prefix, io.ErrUnexpectedEOF))
				return
			}
			if !yield(info, err) {
				return
			}
		}
	}
}
