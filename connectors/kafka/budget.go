package kafka

import (
	"context"
	"sync"

	"sluice.io/sluice/internal/sys/memshare"
)

// Budget limits the bytes in flight (D9). It is a counting semaphore that may be overdrawn: the size of a response is
// known only when it arrives, so a caller reserves what it expects and corrects that later. All methods are safe for
// concurrent use.
type Budget struct {
	mu    sync.Mutex
	limit int64
	used  int64
	freed chan struct{} // closed and replaced whenever bytes are returned

	// Readers reserve decompressed batches in these pools. Large batches have their own, so that they do not hold up the others.
	ordinary, large *memshare.Pool
	maxRecord       int
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget {
	return &Budget{limit: limit, freed: make(chan struct{}), maxRecord: maxUnpacked}
}

// NewFetchBudget returns the Budget for all Readers of a node with the given memory.limit. Besides the fetched bytes, it limits the
// decompressed bytes and the size of a record.
func NewFetchBudget(memoryLimit int64) *Budget {
	b := NewBudget(memshare.Fetch.Of(memoryLimit))
	b.ordinary = memshare.NewPool(memshare.Decompressed.Of(memoryLimit) / 2)
	b.large = memshare.NewPool(memshare.Decompressed.Of(memoryLimit) / 2)
	b.maxRecord = int(min(memshare.Record.Of(memoryLimit), maxUnpacked))
	return b
}

// Acquire waits until at least least bytes are free. It takes up to n bytes and returns how many it took.
func (b *Budget) Acquire(ctx context.Context, n, least int64) (int64, error) {
	for {
		b.mu.Lock()
		left := b.limit - b.used
		if left >= least || b.used <= 0 { // an idle budget serves even requests that exceed it
			n = max(min(n, left), least)
			b.used += n
			b.mu.Unlock()
			return n, nil
		}

		freed := b.freed
		b.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// Add takes n more bytes without waiting. A negative n returns bytes.
func (b *Budget) Add(n int64) {
	if n == 0 {
		return
	}

	b.mu.Lock()
	b.used += n
	if n < 0 {
		close(b.freed)
		b.freed = make(chan struct{})
	}
	b.mu.Unlock()
}

// Freed returns a channel that is closed when bytes are returned the next time.
func (b *Budget) Freed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.freed
}

// Used returns the number of bytes taken.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// Limit returns the size of the budget.
func (b *Budget) Limit() int64 { return b.limit }
