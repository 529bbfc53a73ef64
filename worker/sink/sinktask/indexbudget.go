package sinktask

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/memshare"
)

const (
	// CloseAfter is the time without changes and lookups after which a table is closed.
	CloseAfter = 5 * time.Minute
	// CloseSoonAfter replaces it while memory is short. A table that is used more often moves its index to its runs instead, which is
	// cheaper than reading its keys again for each change.
	CloseSoonAfter = time.Minute
	// reclaimEvery is the least time between two searches for memory.
	reclaimEvery = 100 * time.Millisecond
	// openTableBytes is about what an open table needs besides its index and its changes: stacks, decoders, snapshots and statistics.
	openTableBytes = 128 << 10
)

// indexBudget divides the memory for key indexes among all tables of the node (D9). An index may use what the others leave, and at least
// an equal share. When the budget is nearly used up, the tables that have been idle longest are asked to close. When it is exceeded, those
// with more than their share are asked to shrink. Each table's own task does that. It is safe for concurrent use.
type indexBudget struct {
	size int64
	// kept has the indexes of standbys and of ended runs, which are part of the budget.
	kept *indexes
	// used is the memory of the open tables' indexes, and open is their number.
	used, open atomic.Int64
	// loaders is the number of open tables that may read many entries into memory at once.
	loaders atomic.Int64
	// buffers is the memory that Mergers keep for their next merges. No further ones are kept once it exceeds mostBuffers.
	buffers     atomic.Int64
	mostBuffers int64

	mu          sync.Mutex
	shares      map[*IndexShare]struct{} // of the open tables
	reclaimedAt time.Time
}

func newIndexBudget(memoryLimit int64, kept *indexes) *indexBudget {
	return &indexBudget{
		size:        memshare.Indexes.Of(memoryLimit),
		mostBuffers: memshare.SparePages.Of(memoryLimit),
		kept:        kept,
		shares:      map[*IndexShare]struct{}{},
	}
}

// IndexShare is the part of the budget that one table has. Only Limit and Use may be called by other goroutines than the table's task.
type IndexShare struct {
	budget  *indexBudget
	due     chan<- struct{}
	bytes   atomic.Int64
	loader  atomic.Bool // it counts in budget.loaders
	buffers int64

	// The others are guarded by budget.mu.
	usedAt   time.Time
	unwanted bool          // the table was asked to close
	demanded chan struct{} // if not nil, a lookup waits for the table to be opened
}

// Join returns the share of a table that is being opened. Its task gets requests as signals on due, which must have a buffer.
func (b *indexBudget) Join(due chan<- struct{}) *IndexShare {
	s := &IndexShare{budget: b, due: due, usedAt: time.Now()}
	s.Opening()
	return s
}

// Limit returns how much memory the index may use at the moment. An index that is in memory grows merge by merge, so it may count on all
// that is free. The others would take that in one step, possibly all at the same time, so they divide it.
func (s *IndexShare) Limit() int64 {
	b := s.budget
	room := b.room()
	free := room - b.total()
	if free > 0 && s.loader.Load() {
		free /= max(b.loaders.Load(), 1)
	}
	return max(s.bytes.Load()+free, room/max(b.open.Load(), 1))
}

// room returns the memory for all indexes. No other share counts what the open tables need besides, so that is taken from this one. Half
// of the budget remains in any case, since smaller indexes would read their runs for each change.
func (b *indexBudget) room() int64 { return max(b.size-b.open.Load()*openTableBytes, b.size/2) }

func (b *indexBudget) total() int64 { return b.used.Load() + b.kept.bytes.Load() }

// Exceeded reports whether the index has more memory than its limit.
func (s *IndexShare) Exceeded() bool { return s.bytes.Load() > s.Limit() }

// Opening records that the index is about to be built.
func (s *IndexShare) Opening() { s.Hold(0, true) }

func (s *IndexShare) setLoader(loader bool) {
	switch was := s.loader.Swap(loader); {
	case loader && !was:
		s.budget.loaders.Add(1)
	case was && !loader:
		s.budget.loaders.Add(-1)
	}
}

// Hold records that the table is open, the memory of its index, and whether that has further entries which it may load.
func (s *IndexShare) Hold(bytes int64, mayLoad bool) {
	b := s.budget
	s.setLoader(mayLoad)
	b.mu.Lock()
	b.shares[s] = struct{}{}
	b.open.Store(int64(len(b.shares)))
	b.mu.Unlock()
	grown := bytes - s.bytes.Swap(bytes)
	b.used.Add(grown)
	if grown > 0 {
		b.reclaim()
	}
}

// Free records that the table is closed.
func (s *IndexShare) Free() {
	b := s.budget
	b.used.Add(-s.bytes.Swap(0))
	s.KeepBuffers(0)
	s.setLoader(false)
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.shares, s)
	b.open.Store(int64(len(b.shares)))
}

// KeepBuffers reports whether the table may keep buffers of some size, in place of those that it had. It always may if it is the only one,
// so a single table with a backlog allocates them once.
func (s *IndexShare) KeepBuffers(bytes int64) bool {
	b := s.budget
	others := b.buffers.Add(bytes-s.buffers) - bytes
	s.buffers = bytes
	if others <= b.mostBuffers {
		return true
	}
	b.buffers.Add(-bytes)
	s.buffers = 0
	return false
}

// Use records a merge or a lookup.
func (s *IndexShare) Use() {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	s.usedAt = time.Now()
	s.unwanted = false
}

// Idle returns the time since the last use, and whether the table was asked to close because memory is short.
func (s *IndexShare) Idle() (unused time.Duration, unwanted bool) {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	return time.Since(s.usedAt), s.unwanted
}

// demand asks the task to open the table. The result is closed when it has tried.
func (s *IndexShare) demand() <-chan struct{} {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	if s.demanded == nil {
		s.demanded = make(chan struct{})
	}
	delay.Wake(s.due)
	return s.demanded
}

// OnDemand calls open if a lookup waits for the table, and then lets the lookup continue.
func (s *IndexShare) OnDemand(open func()) {
	s.budget.mu.Lock()
	demanded := s.demanded
	s.demanded = nil
	s.budget.mu.Unlock()
	if demanded != nil {
		defer close(demanded)
		open()
	}
}

// reclaim asks tables to give up memory if it is short. An eighth of the budget is kept free, so that busy tables can grow.
func (b *indexBudget) reclaim() {
	excess := b.total() - b.room()/8*7
	if excess <= 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	if time.Since(b.reclaimedAt) < reclaimEvery {
		return
	}

	b.reclaimedAt = time.Now()
	delay.Wake(b.kept.short)
	var idle []*IndexShare
	for s := range b.shares {
		if s.Exceeded() {
			delay.Wake(s.due)
		}
		// One that was asked before and is still open has unfinished work. Its memory cannot be counted on.
		if !s.unwanted && time.Since(s.usedAt) >= CloseSoonAfter {
			idle = append(idle, s)
		}
	}

	slices.SortFunc(idle, func(x, y *IndexShare) int { return x.usedAt.Compare(y.usedAt) })
	for _, s := range idle {
		if excess <= 0 {
			return
		}
		excess -= s.bytes.Load()
		s.unwanted = true
		delay.Wake(s.due)
	}
}
