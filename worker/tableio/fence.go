package tableio

import (
	"context"
	"errors"
	"sync/atomic"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
)

// fenceKey finds the fence of a commit in its context.
type fenceKey struct{}

// Fence detects that the log refused a commit whose task was stopped before it could report that. A task whose node has
// lost its lease is stopped at once, often between the refusal and the attempt to find out who was faster. Such
// refusals (D2) are counted as well.
type Fence struct {
	ctx     context.Context
	refused atomic.Bool
}

// Watch returns a context for a commit through a bucket from Fenced.
func Watch(ctx context.Context) (context.Context, *Fence) {
	f := &Fence{ctx: ctx}
	return context.WithValue(ctx, fenceKey{}, f), f
}

// Refused reports whether the log refused a commit that ended with err, and the task was stopped before it could find
// out by whom. It returns false for errors that say so themselves (delta.ErrProgress).
func (f *Fence) Refused(err error) bool {
	return err != nil && f.ctx.Err() != nil && f.refused.Load()
}

// Fenced returns a bucket that reports refusals to Watch. It calls taken for each commit that met a version of another
// writer; such a commit is either tried again on top of that version or refused.
func Fenced(bucket objstore.Bucket, taken func()) objstore.Bucket {
	return middleware.Wrap(bucket, middleware.PutIfAbsent, func(ctx context.Context, r middleware.Request, next func() error) error {
		err := next()
		if _, _, isCommit := r.Commit(); isCommit && errors.Is(err, objstore.ErrExists) {
			taken()
			if f, ok := ctx.Value(fenceKey{}).(*Fence); ok {
				f.refused.Store(true)
			}
		}
		return err
	})
}
