// Package delay has the pauses of loops that poll or retry, and the signal that ends such a pause early.
package delay

import (
	"context"
	"time"
)

// Sleep waits for d or until ctx ends, and reports whether d has passed.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Double returns the pause that follows d in an exponential backoff: twice as long, but at most limit.
func Double(d, limit time.Duration) time.Duration { return min(2*d, limit) }

// Wake signals a loop through a channel with room for one value. It never blocks, since a signal that is still pending suffices.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
