package sinktask

import (
	"context"
	"sync"
	"time"

	"sluice.io/sluice/internal/memshare"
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

// mergeTurns returns the pool of a lake. Each lake has its own, so that an outage of one does not stop the others.
func (r *Runner) mergeTurns(lake string) *memshare.Pool {
	pool, ok := r.turns.Load(lake)
	if !ok {
		pool, _ = r.turns.LoadOrStore(lake, memshare.NewPool(memshare.Merge.Of(r.Options.MemoryLimit)))
	}
	return pool.(*memshare.Pool)
}

// AwaitTurn waits until the run may use some memory for a merge into a lake, or for opening a table. It must not have a turn already.
// Waiting counts as progress, because a run that hangs during its turn is reported and stopped itself.
func (u *TaskRun) AwaitTurn(ctx context.Context, lake string, bytes int64) (memshare.Grant, error) {
	pool := u.Runner.mergeTurns(lake)
	if turn, free := pool.TryReserve(bytes); free {
		return turn, nil
	}
	var reporter sync.WaitGroup
	defer reporter.Wait()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	reporter.Go(func() {
		for waiting.Err() == nil {
			u.Watchdog.Moved()
			select {
			case <-time.After(time.Second):
			case <-waiting.Done():
			}
		}
	})
	return pool.Reserve(ctx, bytes)
}
