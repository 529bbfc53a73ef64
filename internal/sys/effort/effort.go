// Package effort lets the owner of a long computation see that it advances, and hold it back. The context carries the Observer, so that
// it reaches every loop that already checks for cancellation.
package effort

import "context"

// Observer follows a computation. Its methods may block until the computation may continue, or until ctx ends.
type Observer interface {
	// Begin reports that the computation starts from nothing, with inputs of a number of rows.
	Begin(ctx context.Context, rows int64)
	// Advance reports a small piece of work, which has read a number of input rows.
	Advance(ctx context.Context, rows int64)
}

type contextKey struct{}

// With returns a context whose computations report to o.
func With(ctx context.Context, o Observer) context.Context {
	return context.WithValue(ctx, contextKey{}, o)
}

// Begin calls Observer.Begin, if the context has an Observer.
func Begin(ctx context.Context, rows int64) {
	if o, ok := ctx.Value(contextKey{}).(Observer); ok {
		o.Begin(ctx, rows)
	}
}

// Read calls Observer.Advance, if the context has an Observer.
func Read(ctx context.Context, rows int64) {
	if o, ok := ctx.Value(contextKey{}).(Observer); ok {
		o.Advance(ctx, rows)
	}
}

// Check reports a piece of work that has read no input, and returns ctx.Err(). A loop that only waits must not call it.
func Check(ctx context.Context) error {
	Read(ctx, 0)
	return ctx.Err()
}
