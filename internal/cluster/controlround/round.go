// Package controlround lets the control plane work in rounds, so that its cost does not multiply with the connectors and tasks of a
// cluster.
package controlround

import (
	"context"
	"sync/atomic"
	"time"
)

// Round is one pass of the leader over its connectors. It travels in their contexts, and tells a Kafka client that one answer may serve
// them all.
type Round struct {
	began time.Time
	ended atomic.Bool
}

// Serves reports whether an answer that was requested during r is new enough for another Round.
func (r *Round) Serves(other *Round) bool { return r == other || r.began.After(other.began) }

type key struct{}

// Begin returns a context with a new Round.
func Begin(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, &Round{began: time.Now()})
}

// Of returns the Round of a context, or nil if there is none or it has ended.
func Of(ctx context.Context) *Round {
	round, ok := ctx.Value(key{}).(*Round)
	if !ok || round.ended.Load() {
		return nil
	}
	return round
}

// End ends the Round of a context, if it has one. It is called before a change that makes the shared answers obsolete.
func End(ctx context.Context) {
	if round := Of(ctx); round != nil {
		round.ended.Store(true)
	}
}

const (
	pausePerTask = 50 * time.Microsecond
	maxPause     = 300 * time.Millisecond
)

// Pause returns the least time between two passes over some number of tasks. The changes that arrive meanwhile share the next pass, so
// a burst of them takes a fixed share of a core. The first change after a quiet time need not wait.
func Pause(tasks int) time.Duration { return min(time.Duration(tasks)*pausePerTask, maxPause) }
