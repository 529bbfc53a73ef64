package silver

import (
	"context"
	"time"

	"sluice.io/sluice/internal/sys/guard"
)

// background is work that runs beside the merges. It must not use the Merger, which takes up its results once it has ended.
type background struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

// startBackground runs work on a goroutine. Its context has the values of ctx, but ends only with stop.
func startBackground(ctx context.Context, work func(context.Context) error) *background {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	b := &background{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(b.done)
		defer cancel()
		b.err = guard.Do(func() error { return work(ctx) })
	}()
	return b
}

// await waits for at most patience, or until ctx ends, and reports whether the work has ended.
func (b *background) await(ctx context.Context, patience time.Duration) bool {
	if patience > 0 {
		timer := time.NewTimer(patience)
		defer timer.Stop()
		select {
		case <-b.done:
		case <-timer.C:
		case <-ctx.Done():
		}
	}

	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// stop cancels the work and waits for its end. It does nothing if b is nil.
func (b *background) stop() {
	if b != nil {
		b.cancel()
		<-b.done
	}
}
