package sinktask

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/silver"
)

const (
	// Linger is how long an index that nobody uses stays on this node.
	Linger = time.Minute
	// tidyEvery is how often indexes are examined for that.
	tidyEvery = 10 * time.Second
)

// indexes holds the key indexes of the tables that no run has open: between two runs, and while this node follows a table.
type indexes struct {
	// Merging is the memory of the indexes that runs have open.
	Merging atomic.Int64

	mu sync.Mutex
	m  map[IndexKey]*KeptIndex
}

// IndexKey names an index. It has its table open, so it belongs to a lake.
type IndexKey struct {
	Task       ownership.TaskID
	Lake, Path string
}

// KeptIndex is the place of an index. Its fields are guarded by indexes.mu.
type KeptIndex struct {
	*silver.Kept
	// busy is closed when the background job that uses Kept has ended; nil: there is none. moves counts the job's progress.
	busy  chan struct{}
	moves atomic.Int64
	run   bool // a run has it open
	used  time.Time
	large bool
}

func newIndexes() *indexes { return &indexes{m: map[IndexKey]*KeptIndex{}} }

// Take returns the place of an index, for a run or else for a background job, until give is called. It waits for the job that has it,
// since that builds what the caller needs, and calls moved while the job makes progress. A job gets nil if a run has the index.
func (xs *indexes) Take(ctx context.Context, k IndexKey, run bool, moved func()) (*KeptIndex, error) {
	for {
		xs.mu.Lock()
		x := xs.m[k]
		if x == nil || x.run && run { // a run that was left behind keeps what it has
			x = &KeptIndex{Kept: &silver.Kept{}}
			xs.m[k] = x
		}
		busy, moves := x.busy, x.moves.Load()
		switch {
		case x.run:
			x = nil
		case busy == nil && run:
			x.run = true
		case busy == nil:
			x.busy = make(chan struct{})
		}
		xs.mu.Unlock()
		if busy == nil {
			return x, nil
		}
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Second):
			if x.moves.Load() != moves {
				moved()
			}
		}
	}
}

// Give ends what take has begun.
func (xs *indexes) Give(x *KeptIndex) {
	large := x.Large()
	xs.mu.Lock()
	defer xs.mu.Unlock()
	if x.busy != nil {
		close(x.busy)
	}
	x.busy = nil
	x.run = false
	x.used = time.Now()
	x.large = large
}

// isBusy reports whether a background job has an index of a task.
func (xs *indexes) isBusy(id ownership.TaskID) bool {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	for k, x := range xs.m {
		if k.Task == id && x.busy != nil {
			return true
		}
	}
	return false
}

// has reports for which tasks this node has a large index.
func (xs *indexes) has() func(ownership.TaskID) bool {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	large := map[ownership.TaskID]bool{}
	for k, x := range xs.m {
		large[k.Task] = large[k.Task] || x.large
	}
	return func(id ownership.TaskID) bool { return large[id] }
}

// run tidies until ctx ends.
func (xs *indexes) run(ctx context.Context) {
	tick := time.NewTicker(tidyEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			xs.evict(Linger)
		case <-ctx.Done():
			return
		}
	}
}

// evict frees the memory and the disk of the indexes that have not been used for some time.
func (xs *indexes) evict(unused time.Duration) {
	for {
		k, x := xs.idle(unused)
		if x == nil {
			return
		}
		x.Release()
		xs.mu.Lock()
		delete(xs.m, k)
		xs.mu.Unlock()
		xs.Give(x)
	}
}

// idle takes an index that has not been used for some time, or returns nil.
func (xs *indexes) idle(unused time.Duration) (IndexKey, *KeptIndex) {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	for k, x := range xs.m {
		if !x.run && x.busy == nil && time.Since(x.used) >= unused {
			x.busy = make(chan struct{})
			return k, x
		}
	}
	return IndexKey{}, nil
}
