package tabletask

import (
	"context"
	"time"

	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/task/idle"
)

// memoryCheckInterval is how often a task that is awake examines the memory of its tables without being asked to.
const memoryCheckInterval = time.Second

// memoryHook keeps the tables of a run within the node's budget for key indexes. The longer a table has had no changes,
// the more it gives back:
//
//	after 12 seconds  the buffers of its merges
//	after 1 minute    its key index, if other tables need the memory
//	after 5 minutes   its key index in any case
//
// A table without its index is called closed. It keeps its Merger, which is suspended, so the other hooks treat it like any other. Its next
// change opens it again.
type memoryHook struct {
	run *tableRun
	// checkRequested has a signal if the budget wants memory back, or if a query needs the index of a closed table.
	checkRequested chan struct{}
	closeAtOnce    memshare.CloseAtOnce // makes tests close tables after every step; otherwise nil
	checkedAt      time.Time
}

func newMemoryHook(run *tableRun) *memoryHook {
	return &memoryHook{run: run, checkRequested: make(chan struct{}, 1), closeAtOnce: run.env.CloseAtOnce()}
}

// afterStep implements stepHook.
func (h *memoryHook) afterStep(ctx context.Context, _ []*silverTable) error {
	select {
	case <-h.checkRequested:
	default:
		if time.Since(h.checkedAt) < memoryCheckInterval && h.closeAtOnce == nil {
			return nil
		}
	}
	h.enforceBudget(ctx)
	return nil
}

// enforceBudget closes, shrinks and opens tables as the budget and queries ask. If that fails, the table's next merge reports the error.
func (h *memoryHook) enforceBudget(ctx context.Context) {
	h.checkedAt = time.Now()
	if time.Since(h.run.lastChangeAt) >= h.run.env.DecodersIdleAfter() {
		h.run.decoders = nil
	}

	for table := range h.run.tables.opened() {
		h.enforceBudgetOn(ctx, table)
		table.merger.indexShare.OnDemand(func() { table.reopen(ctx) })
	}
}

// enforceBudgetOn frees the memory that a table does not need, or that exceeds its share.
func (h *memoryHook) enforceBudgetOn(ctx context.Context, table *silverTable) {
	m := table.merger
	unused, memoryIsShort := m.indexShare.Idle()

	// Retention opens the table again for each pass, which costs requests. That is only worth it if memory is short.
	shouldClose := memoryIsShort || (unused >= sinktask.CloseAfter && table.cfg.SilverRetention <= 0)
	// A Merger is at rest when it has finished the maintenance that it does between merges.
	if (shouldClose && m.AtRest()) || h.closeAtOnce != nil {
		h.closeTable(table, unused)
	}

	if unused >= idle.After {
		m.ReleaseBuffers()
		m.indexShare.KeepBuffers(0)
	}

	m.refreshStats() // maintenance may have changed or opened the table
	if m.indexShare.Exceeded() {
		m.FitIndex(ctx) // moves a part of the index out of memory
		m.refreshStats()
	}
}

// closeTable frees the key index of a table, unless its Merger cannot be suspended now.
func (h *memoryHook) closeTable(table *silverTable, unused time.Duration) {
	suspended := table.merger.Suspend()
	if !suspended {
		return
	}

	h.run.env.Log.Debug("closed an idle table to free its memory", "table", table.path, "idle", unused.Round(time.Second))
	if h.closeAtOnce != nil {
		h.closeAtOnce()
	}
}

// reopen opens a closed table for a query that looks up a key.
func (table *silverTable) reopen(ctx context.Context) {
	run := table.run
	m := table.merger
	if !m.Suspended() {
		return
	}

	endTurn, err := m.awaitTurnToOpen(ctx)
	if err != nil { // the run ends
		return
	}
	defer endTurn()

	if err := m.Reopen(ctx); err != nil && ctx.Err() == nil {
		run.env.Log.Warn("cannot open an idle table for a lookup, which scans it instead", "table", table.path, "error", err)
	}
	m.refreshStats()
}

// awaitTurnToOpen waits for a turn to open the table, and announces its index to the budget. The caller must call end afterwards.
func (m *merger) awaitTurnToOpen(ctx context.Context) (end func(), err error) {
	end, err = m.run.env.AwaitTurn(ctx, m.run.lake.URL(), sinktask.OpeningBytes)
	if err != nil {
		return nil, err
	}

	m.indexShare.Opening()
	return end, nil
}

// mergeInTurn waits until the node has memory for merging some batches, and then merges them. Without that wait, hundreds of tables that
// get changes at the same moment would all allocate their buffers at once (D9). The merge opens a closed table, which needs more.
func (m *merger) mergeInTurn(ctx context.Context, batches []silver.Batch) (silver.Result, error) {
	m.indexShare.Use() // the table is no longer idle

	changes := 0
	for _, b := range batches {
		changes += b.Pack.Len()
	}

	need := sinktask.MergeBytes(changes)
	if m.Suspended() {
		m.indexShare.Opening()
		need += sinktask.OpeningBytes
	}

	endTurn, err := m.run.env.AwaitTurn(ctx, m.run.lake.URL(), need)
	if err != nil {
		return silver.Result{}, err
	}
	defer endTurn()

	result, err := m.Merge(ctx, batches)
	m.indexShare.Use()

	// Only a few tables of a node may keep their buffers for the next merge.
	mayKeep := m.indexShare.KeepBuffers(m.BufferBytes())
	if !mayKeep {
		m.ReleaseBuffers()
	}
	return result, err
}

// refreshStats records the size of the table and of its index, unless that has no version because it could not be built.
func (m *merger) refreshStats() {
	if stats := m.Stats(); stats.Version >= 0 {
		m.recordStats(stats, silver.Result{}, nil, time.Time{})
	}
}
