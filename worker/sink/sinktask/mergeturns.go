package sinktask

import (
	"context"
	"sync"
	"time"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/task/watchdog"
)

// The changes of merges have their own shares of the memory. A merge also needs memory for its events and for the file that it writes, and
// opening a table needs some for reading keys. Tables take turns for that, so it does not grow with the number of busy tables (D9).
const (
	// OpeningBytes is the estimate for opening a table.
	OpeningBytes = 1 << 20
	// The estimate for a merge is leastMergeBytes and changeBytes for each change, up to mostMergeBytes. What a merge needs beyond that
	// follows the size of its changes, which is limited already.
	leastMergeBytes, changeBytes, mostMergeBytes = 128 << 10, 1 << 10, 4 << 20
)

// MergeBytes returns the estimate for a merge of a number of changes.
func MergeBytes(changes int) int64 {
	return min(leastMergeBytes+changeBytes*int64(changes), mostMergeBytes)
}

// A turn that lasts too long ends by itself, and its work continues without one. So long builds of indexes and requests that hang delay
// other tables only briefly, and no table can wait for another one forever.
const (
	// smallTurnBytes is the size up to which a turn is small. That includes opening a table together with a merge of a few changes.
	smallTurnBytes = 3 * OpeningBytes / 2
	// smallTurnLasts and largeTurnLasts are the longest times that a turn counts.
	smallTurnLasts, largeTurnLasts = time.Second, 10 * time.Second
)

// turns is the memory for the merges into one lake. A large turn must also fit into large, which is a part of all. So large turns queue
// there, and small ones pass them.
type turns struct{ all, large *memshare.Pool }

func newTurns(bytes int64) *turns {
	// Large turns leave an eighth to small ones. On a node with little memory, that would not be enough for one.
	forSmall := max(bytes/8, min(smallTurnBytes, bytes/2))
	return &turns{all: memshare.NewPool(bytes), large: memshare.NewPool(bytes - forSmall)}
}

// await waits for a turn, and returns the function that ends it. The error is that of ctx.
func (t *turns) await(ctx context.Context, bytes int64) (end func(), err error) {
	var large memshare.Grant
	lasts := smallTurnLasts

	if bytes > smallTurnBytes {
		lasts = largeTurnLasts
		bytes = min(bytes, t.large.Size())
		large, err = t.large.Reserve(ctx, bytes)
		if err != nil {
			return nil, err
		}
	}

	grant, err := t.all.Reserve(ctx, bytes)
	if err != nil {
		large.Release()
		return nil, err
	}

	release := sync.OnceFunc(func() {
		grant.Release()
		large.Release()
	})
	expiry := time.AfterFunc(lasts, release)
	return func() {
		expiry.Stop()
		release()
	}, nil
}

// turnsOf returns the turns of a lake. Each lake has its own, so that an outage of one does not slow the others down.
func (r *Runner) turnsOf(lake string) *turns {
	t, ok := r.Pools.turns.Load(lake)
	if !ok {
		t, _ = r.Pools.turns.LoadOrStore(lake, newTurns(memshare.MergeBuffers.Of(r.Options.MemoryLimit)))
	}
	return t.(*turns)
}

// waitingEvery is how often a run that waits for its turn tells its watchdog.
const waitingEvery = 500 * time.Millisecond

// AwaitTurn waits until the run may use some memory for a merge into a lake, or for opening a table. The caller must call end afterwards.
// Waiting counts as progress, because every turn ends.
func (u *TaskRun) AwaitTurn(ctx context.Context, lake string, bytes int64) (end func(), err error) {
	waiting, stop := context.WithCancel(ctx)
	defer stop()

	reporter := time.AfterFunc(waitingEvery, func() { // most turns begin at once, and need no goroutine
		for waiting.Err() == nil {
			u.Watchdog.Moved()
			delay.Sleep(waiting, waitingEvery)
		}
	})
	defer reporter.Stop()

	unblock := u.Watchdog.Block(watchdog.Memory)
	defer unblock()
	return u.Runner.turnsOf(lake).await(ctx, bytes)
}
