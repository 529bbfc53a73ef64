package sql

import (
	"errors"
	"fmt"
	"sync/atomic"

	"sluice.io/sluice/internal/sql/expr"
)

// ErrBusy means that a query was stopped because other queries use the memory that it needs. It may be tried again.
var ErrBusy = errors.New("other queries are using the memory that this one needs: try again later")

// Budget is memory that queries share. It is safe for concurrent use.
type Budget struct {
	size int64
	held atomic.Int64
}

// NewBudget returns a budget of so many bytes.
func NewBudget(size int64) *Budget { return &Budget{size: size} }

func (b *Budget) take(bytes int64) bool {
	if b.held.Add(bytes) <= b.size {
		return true
	}
	b.held.Add(-bytes)
	return false
}

// holding is the memory of one operator.
type holding struct {
	r     *run
	what  string
	bytes int64
}

// hold returns a holding without memory. what is the name of its contents in errors.
func (r *run) hold(what string) *holding { return &holding{r: r, what: what} }

func (h *holding) free() { h.grow(-h.bytes) }

// grow changes the size without checking it.
func (h *holding) grow(bytes int64) { h.r.held, h.bytes = h.r.held+bytes, h.bytes+bytes }

// set changes the size. It returns an error if all operators together exceed the limit of the query, or what other queries
// leave.
func (h *holding) set(bytes int64) error {
	r := h.r
	h.grow(bytes - h.bytes)
	bytes = r.held
	if bytes > r.opts.Memory {
		return fmt.Errorf("%w: its %s take more than the %d MiB that it may use. Select fewer rows with WHERE, or fewer columns", expr.ErrMemory,
			h.what, r.opts.Memory>>20)
	}
	if r.opts.Shared == nil || bytes <= r.taken {
		return nil
	}
	if !r.opts.Shared.take(bytes - r.taken) {
		return ErrBusy
	}

	r.taken = bytes
	return nil
}

// reserveExpressions is reserve for binding. It leaves room for the rows of the query.
func (r *run) reserveExpressions(bytes int64) error {
	if r.opts.Shared == nil {
		return nil
	}
	return r.reserve(min(bytes, r.opts.Shared.size*2/3))
}

// reserve takes shared memory for very many expressions, or for a single row with large values.
func (r *run) reserve(bytes int64) error {
	if r.opts.Shared == nil {
		return nil
	}
	if more := min(bytes, r.opts.Shared.size-r.taken) - r.large; more > 0 {
		if !r.opts.Shared.take(more) {
			return ErrBusy
		}
		r.large += more
	}

	return nil
}

const (
	// batchRows and batchValues limit the batches that scans and joins make.
	batchRows, batchValues = 20_000, 2_000_000
	leastScanRows          = 64
)

// step returns the number of rows of a batch.
func (r *run) step() int { return max(1, min(batchRows, batchValues/max(r.width, 1))) }

// release returns the run's share of the common memory.
func (r *run) release() {
	if r.taken+r.large > 0 {
		r.opts.Shared.held.Add(-r.taken - r.large)
	}
}
