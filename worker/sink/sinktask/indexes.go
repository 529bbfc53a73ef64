package sinktask

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/silver/index/indexcache"
)

const (
	// Linger is how long an index that nobody uses stays on this node.
	Linger = time.Minute
	// shortLinger replaces it while memory is short, for indexes that runs have left. A task that restarts, or a new follower, comes sooner.
	shortLinger = 3 * standbyPoll
	// tidyEvery is how often indexes are examined for that.
	tidyEvery = 10 * time.Second
)

// indexes holds the key indexes of the tables that no run has open: between two runs, and while this node follows a table.
type indexes struct {
	bytes atomic.Int64 // their memory
	// short signals that the node needs the memory of those that nobody follows.
	short chan struct{}

	mu sync.Mutex
	m  map[IndexKey]*KeptIndex
}

// IndexKey names an index. It has its table open, so it belongs to a lake.
type IndexKey struct {
	Task       cluster.TaskID
	Lake, Path string
}

// KeptIndex is the place of an index. Its fields are guarded by indexes.mu.
type KeptIndex struct {
	*indexcache.Index
	key IndexKey
	// busy is closed when the background job that uses Kept has ended; nil: there is none. moves counts the job's progress.
	busy      chan struct{}
	moves     atomic.Int64
	run       bool // a run has it open
	used      time.Time
	large     bool
	bytes     int64 // as counted in indexes.bytes
	diskBytes int64
	// followed means that a follower has used it last.
	followed bool
}

func newIndexes() *indexes {
	return &indexes{m: map[IndexKey]*KeptIndex{}, short: make(chan struct{}, 1)}
}

// count records the memory of an index. The caller holds xs.mu.
func (xs *indexes) count(x *KeptIndex, bytes int64) {
	xs.bytes.Add(bytes - x.bytes)
	x.bytes = bytes
}

// Take returns the place of an index, for a run or else for a background job, until Give is called. It waits for the job that has it,
// since that builds what the caller needs, and calls moved while the job makes progress. A job gets nil if a run has the index.
func (xs *indexes) Take(ctx context.Context, k IndexKey, run bool, moved func()) (*KeptIndex, error) {
	for {
		xs.mu.Lock()
		x := xs.m[k]
		if x == nil || (x.run && run) { // a run that was left behind keeps what it has
			x = &KeptIndex{Index: &indexcache.Index{}, key: k}
			xs.m[k] = x
		}

		busy, moves := x.busy, x.moves.Load()
		switch {
		case x.run:
			x = nil
		case busy == nil && run:
			x.run = true
			xs.count(x, 0) // the run's IndexShare counts it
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

// Give ends what Take has begun.
func (xs *indexes) Give(x *KeptIndex) {
	if xs.replaced(x) {
		x.Release()
	}
	large, bytes, diskBytes := x.Large(), x.Bytes(), x.DiskBytes()
	xs.mu.Lock()
	defer xs.mu.Unlock()

	xs.count(x, bytes)
	if x.busy != nil {
		close(x.busy)
	}

	x.busy = nil
	x.followed = !x.run
	x.run = false
	x.used = time.Now()
	x.large = large
	x.diskBytes = diskBytes
}

// followedBytes returns the size of the indexes that followers keep, in memory and on disk.
func (xs *indexes) followedBytes() (sum int64) {
	xs.mu.Lock()
	defer xs.mu.Unlock()

	for _, x := range xs.m {
		if x.followed && !x.run {
			sum += x.bytes + x.diskBytes
		}
	}
	return sum
}

// replaced reports whether the place of a run that was left behind has gone to another run. Nothing would free its index later.
func (xs *indexes) replaced(x *KeptIndex) bool {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	return xs.m[x.key] != x
}

// isBusy reports whether a background job has an index of a task.
func (xs *indexes) isBusy(id cluster.TaskID) bool {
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
func (xs *indexes) has() func(cluster.TaskID) bool {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	large := map[cluster.TaskID]bool{}
	for k, x := range xs.m {
		large[k.Task] = large[k.Task] || x.large
	}
	return func(id cluster.TaskID) bool { return large[id] }
}

// run tidies until ctx ends.
func (xs *indexes) run(ctx context.Context) {
	tick := time.NewTicker(tidyEvery)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
			xs.evict(Linger)
		case <-xs.short:
			xs.evictLeft()
		case <-ctx.Done():
			return
		}
	}
}

// evict frees the memory and the disk of the indexes that have not been used for some time.
func (xs *indexes) evict(unused time.Duration) {
	xs.evictIf(func(x *KeptIndex) bool { return time.Since(x.used) >= unused })
}

// evictLeft frees the indexes that runs have left. It spares those of followers, which shrink them instead. A follower of many tables may
// need longer than shortLinger to return to the first, and would then build and download it again in every step.
func (xs *indexes) evictLeft() {
	xs.evictIf(func(x *KeptIndex) bool { return !x.followed && time.Since(x.used) >= shortLinger })
}

// evictIf frees the indexes that nobody has taken and that due accepts. It calls due with xs.mu held.
func (xs *indexes) evictIf(due func(*KeptIndex) bool) {
	for {
		k, x := xs.idle(due)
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

// idle takes an unused index that due accepts, or returns nil.
func (xs *indexes) idle(due func(*KeptIndex) bool) (IndexKey, *KeptIndex) {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	for k, x := range xs.m {
		if !x.run && x.busy == nil && due(x) {
			x.busy = make(chan struct{})
			return k, x
		}
	}
	return IndexKey{}, nil
}
