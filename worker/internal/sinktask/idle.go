package sinktask

import (
	"context"
	"time"

	"sluice.io/sluice/worker/internal/class"
)

// followAndTidy merges and maintains the tables until the run ends.
func (t *tableRun) followAndTidy() error { return class.Beside(t.u.ctx, t.follow, t.vacuum) }

// pause waits until there may be something to do.
func (t *tableRun) pause(ctx context.Context) {
	t.done(t.poll)
	wait := t.poll
	if every, ok := t.roundPoll(); ok {
		wait = min(wait, every)
	}
	if !t.restUntil.IsZero() {
		wait = min(wait, time.Until(t.restUntil))
	}
	select {
	case <-t.wake:
	case <-time.After(wait):
	case <-ctx.Done():
	}
}
