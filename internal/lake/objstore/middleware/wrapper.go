package middleware

import (
	"context"
	"errors"
	"io"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// Wrapper is what a layer embeds. A struct that embeds objstore.Bucket itself hides all further methods of the bucket inside, and so
// silently turns off the cache, fast local reads, and the removal of half-written files. Find sees through a Wrapper instead.
//
// A layer that overrides ReadRange must also override ReadLocal. One that only observes or refuses changes is simpler as a Layer.
type Wrapper struct{ objstore.Bucket }

type wrapper interface {
	unwrap() objstore.Bucket
	ReadLocal(ctx context.Context, key string, p []byte, offset int64) (int, error)
}

func (w Wrapper) unwrap() objstore.Bucket { return w.Bucket }

// ReadLocal sends a objstore.IntoReader's request through the layers of a bucket that IsLocal. At the end of the object, it returns fewer
// bytes without io.EOF, which the layers would take for a failure.
func (w Wrapper) ReadLocal(ctx context.Context, key string, p []byte, offset int64) (int, error) {
	if inner, ok := w.Bucket.(wrapper); ok {
		return inner.ReadLocal(ctx, key, p, offset)
	}

	n, err := w.Bucket.(objstore.IntoReader).ReadInto(ctx, key, p, offset)
	if errors.Is(err, io.EOF) {
		return n, nil
	}
	return n, err
}

// Find returns the outermost part of a bucket that is a T.
func Find[T any](b objstore.Bucket) (T, bool) {
	found, ok := b.(T)
	if w, isWrapper := b.(wrapper); isWrapper && !ok {
		return Find[T](w.unwrap())
	}
	return found, ok
}

// IsLocal reports whether a bucket supports ReadLocal.
func IsLocal(b objstore.Bucket) bool {
	_, ok := Find[objstore.IntoReader](b)
	return ok
}

// Disk is a bucket in which a killed process can leave half-written files.
type Disk interface {
	RemoveLeftovers(folder string, before time.Time) error
}
