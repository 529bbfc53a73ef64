// Package guard confines a panic to the task in which it occurs. An unrecovered panic in a goroutine would end the
// process, and with it all tasks of the node. So goroutines on the data path run their work through this package and
// pass the error to whoever waits for them. The error has the stack trace, and the work is not retried.
package guard

import (
	"context"
	"fmt"
	"runtime/debug"

	"golang.org/x/sync/errgroup"
)

// PanicError is a panic with its stack trace.
type PanicError struct {
	Value any
	Stack []byte
}

func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v\n%s", e.Value, e.Stack) }

// Do returns the result of f, or a *PanicError if f panics. Only the deferred calls of f release what it holds.
func Do(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = &PanicError{Value: p, Stack: debug.Stack()}
		}
	}()
	return f()
}

// Group is an errgroup.Group in which a panic counts as an error.
type Group struct{ g *errgroup.Group }

// WithContext is as errgroup's.
func WithContext(ctx context.Context) (*Group, context.Context) {
	g, ctx := errgroup.WithContext(ctx)
	return &Group{g}, ctx
}

// New returns a Group without a context.
func New() *Group { return &Group{new(errgroup.Group)} }

// SetLimit is as errgroup's.
func (g *Group) SetLimit(n int) { g.g.SetLimit(n) }

// Go is as errgroup's.
func (g *Group) Go(f func() error) { g.g.Go(func() error { return Do(f) }) }

// Wait is as errgroup's.
func (g *Group) Wait() error { return g.g.Wait() }

// Each calls do for up to limit items at the same time, and returns the error of each item. An error does not stop the others.
func Each[T any](items []T, limit int, do func(T) error) []error {
	errs := make([]error, len(items))
	var group errgroup.Group
	group.SetLimit(limit)

	for i, item := range items {
		group.Go(func() error {
			errs[i] = Do(func() error { return do(item) })
			return nil
		})
	}

	_ = group.Wait() // The errors are in errs.
	return errs
}

// UntilError calls do for each item, for at most limit at once. It stops at the first error.
func UntilError[T any](ctx context.Context, limit int, items []T, do func(context.Context, T) error) error {
	g, running := WithContext(ctx)
	g.SetLimit(limit)
	for _, item := range items {
		if running.Err() != nil {
			break
		}
		g.Go(func() error { return do(running, item) })
	}

	if err := g.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}
