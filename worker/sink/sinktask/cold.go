package sinktask

import (
	"context"
	"sync"
	"sync/atomic"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/worker/task/watchdog"
)

// coldRoom limits the memory for changes that tables read from bronze files, over all tables of the node (D9). A
// version is decoded and merged as a whole, and tables that catch up would all do so at once. A version that is larger
// than the room is admitted alone.
//
// A table that already has some of the room must not wait for more (see more), which rules out deadlocks. It is safe
// for concurrent use.
type coldRoom struct {
	budget *kafka.Budget
	turn   chan struct{} // its holder is admitted next, so that small requests do not overtake a large one forever
	queue  sync.Map      // of the *watchdog.Watch of those who wait
	// fromCaches is the part of the budget that TakeOver has reserved.
	fromCaches atomic.Int64
	// Decoding limits the goroutines that help table tasks to decode their versions.
	Decoding chan struct{}
}

func newColdRoom(limit int64) *coldRoom {
	return &coldRoom{budget: kafka.NewBudget(limit), turn: make(chan struct{}, 1), Decoding: make(chan struct{}, resource.Cores()-1)}
}

// take waits until n bytes are free.
func (c *coldRoom) take(ctx context.Context, n int64) error {
	if w := watchdog.From(ctx); w != nil {
		w.Doing("waiting for memory that other tables are using to catch up")
		c.queue.Store(w, nil)
		defer c.queue.Delete(w)
		defer w.Doing("reading bronze")

		unblock := w.Block(watchdog.Memory)
		defer unblock()
	}

	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-c.turn }()

	if _, err := c.budget.Acquire(ctx, n, n); err != nil {
		return err
	}
	for w := range c.queue.Range { // a queue that moves is progress for all in it
		if w != watchdog.From(ctx) {
			w.(*watchdog.Watch).Moved()
		}
	}
	return nil
}

// more takes n bytes if they are free and nobody is waiting.
func (c *coldRoom) more(n int64) bool {
	select {
	case c.turn <- struct{}{}:
	default:
		return false
	}
	defer func() { <-c.turn }()

	if c.budget.Used()+n > c.budget.Limit() {
		return false
	}
	c.budget.Add(n)
	return true
}

// ColdShare is the part of the room that a table task has.
type ColdShare struct {
	room  *coldRoom
	held  int64
	last  int64   // the part of held that is an estimate for the files that are being read
	ratio float64 // decoded bytes for one of a file, as seen last

	fromCaches int64 // the part of held that TakeOver has reserved
}

// firstRatio is the assumed ratio of changes to file size before a table has read any file.
const firstRatio = 10

// Share returns a share that holds nothing yet.
func (c *coldRoom) Share() ColdShare { return ColdShare{room: c, ratio: firstRatio} }

// Sibling returns another share of the same task, which holds nothing yet.
func (s *ColdShare) Sibling() ColdShare { return ColdShare{room: s.room, ratio: s.ratio} }

// Admit waits for room for the changes in files of the given size. If hold is set the task already has other changes,
// and admit returns false instead of waiting.
func (s *ColdShare) Admit(ctx context.Context, bytes int64, hold bool) (bool, error) {
	return s.Reserve(ctx, s.Estimate(bytes), hold)
}

// Estimate returns how much memory the changes in files of the given size are likely to take.
func (s *ColdShare) Estimate(bytes int64) int64 { return int64(float64(bytes) * s.ratio) }

// Raise is like Reserve, but replaces the last estimate if that was less.
func (s *ColdShare) Raise(ctx context.Context, n int64, hold bool) (bool, error) {
	if n <= s.last {
		return true, nil
	}
	s.settle(0) // waiting with a part of the room could deadlock
	return s.Reserve(ctx, n, hold)
}

// Reserve is like Admit, for n bytes of memory.
func (s *ColdShare) Reserve(ctx context.Context, n int64, hold bool) (bool, error) {
	if hold || s.held > 0 {
		return s.TryReserve(n), nil
	}
	if err := s.room.take(ctx, n); err != nil {
		return false, err
	}

	s.held += n
	s.last = n
	return true, nil
}

// TryReserve is like Reserve, but never waits.
func (s *ColdShare) TryReserve(n int64) bool {
	if !s.Keep(n) {
		return false
	}
	s.last = n
	return true
}

// ReserveSpare is like TryReserve, for memory that the task can do without. It leaves at least half of the room free.
func (s *ColdShare) ReserveSpare(n int64) bool {
	return s.room.budget.Used()+n <= s.room.budget.Limit()/2 && s.TryReserve(n)
}

// Keep is like TryReserve, for an amount that is no estimate.
func (s *ColdShare) Keep(n int64) bool {
	if !s.room.more(n) {
		return false
	}
	s.held += n
	return true
}

// Free undoes Keep.
func (s *ColdShare) Free(n int64) {
	s.room.budget.Add(-n)
	s.held -= n
}

// Pass gives a sibling some bytes that Keep has reserved.
func (s *ColdShare) Pass(n int64, to *ColdShare) {
	s.held -= n
	to.held += n
}

// TakeOver moves the versions that a task is about to merge from the memory of a change cache to the share, if that has room and it is
// worthwhile. A merge on object storage takes almost as long for one version as for three, so the next ones must be able to gather
// meanwhile.
func (s *ColdShare) TakeOver(cache *ChangeCache, subscriber *Subscriber, upTo int64) {
	bytes := cache.takeOut(subscriber, upTo, s.Keep)
	s.fromCaches += bytes
	s.room.fromCaches.Add(bytes)
}

// settle replaces the last estimate with the bytes that are really used.
func (s *ColdShare) settle(used int64) {
	s.room.budget.Add(used - s.last)
	s.held += used - s.last
	s.last = 0
}

// Correct adjusts the ratio after files of one size resulted in changes of another.
func (s *ColdShare) Correct(files, changes int64) {
	s.settle(changes)
	if files > 0 {
		s.ratio = float64(changes) / float64(files)
	}
}

// CorrectPart is like Correct, for a reservation that need not be the last one.
func (s *ColdShare) CorrectPart(reserved, files, changes int64) {
	s.last = reserved
	s.Correct(files, changes)
}

// Release frees everything.
func (s *ColdShare) Release() {
	s.room.fromCaches.Add(-s.fromCaches)
	s.room.budget.Add(-s.held)
	s.fromCaches = 0
	s.held = 0
	s.last = 0
}
