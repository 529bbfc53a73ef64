// Package lease tells the work of a task whether its node has contact with the leader of the cluster.
//
// A node continues its tasks without that contact, although another node may already have taken them over. Commits are safe then, because
// the table compares their progress (D2). Steps that nothing compares must not happen: deleting files, changing the phase of a table, and
// displacing another owner of a source or of an event store's partition.
package lease

import (
	"context"
	"errors"
	"time"

	"sluice.io/sluice/internal/sys/delay"
)

// ErrMissing is the error of a step that needs a lease. It is temporary.
var ErrMissing = errors.New("the node has no contact with the leader of the cluster")

const pollInterval = 50 * time.Millisecond

type contextKey struct{}

// With returns a context whose lease is reported by held.
func With(ctx context.Context, held func() bool) context.Context {
	return context.WithValue(ctx, contextKey{}, held)
}

// Held reports whether the node has a lease. Work that does not belong to a task needs none, so the result is true for it.
func Held(ctx context.Context) bool {
	held, ok := ctx.Value(contextKey{}).(func() bool)
	return !ok || held()
}

// Await waits until the node has a lease. If it has to wait, it passes the reason to waiting, and afterwards an empty text.
func Await(ctx context.Context, waiting func(reason string)) error {
	if Held(ctx) {
		return nil
	}
	waiting(ErrMissing.Error())
	defer waiting("")

	for !Held(ctx) {
		if !delay.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return ctx.Err()
}
