// Package delay has the pauses of loops that poll or retry.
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
