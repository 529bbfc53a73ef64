package tabletask

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/worker/sink/rebuild"
)

// This file decides which tables copy their own rows in a step.

// maxCopyBytes limits the rows of one step, and so the work that is repeated after a crash.
const maxCopyBytes = 64 << 20

// copyOwnRows takes a step for tables whose rows remain to be copied, and reports whether there were any. Those for which records wait
// come first.
func (run *tableRun) copyOwnRows(ctx context.Context) (bool, error) {
	if err := run.beginSharedCopies(ctx); err != nil {
		return false, err
	}

	var awaited, online []*silverTable
	for _, table := range run.tables.all {
		isDone, err := table.hasOwnRows(ctx)
		switch {
		case err != nil:
			return false, err
		case !isDone && table.isCopiedOnline():
			online = append(online, table)
		case !isDone && run.isShared():
			awaited = append(awaited, table)
		case !isDone:
			return true, run.copyStep(ctx, table)
		case table.state.Replacing() && len(run.inputs) == 0: // Without bronze, nothing else reports that it has caught up.
			return true, run.tables.reportCaughtUp(ctx)
		}
	}

	if len(awaited) > 0 {
		return true, run.copyStep(ctx, run.nextToCopy(awaited)...)
	}
	if len(online) == 0 || run.switches.rests(time.Now()) {
		return false, nil
	}
	return true, run.copyStep(ctx, run.nextToCopy(online)...)
}

// beginSharedCopies decides for all tables without bronze whether their writers go on, before any of them is copied.
func (run *tableRun) beginSharedCopies(ctx context.Context) error {
	isDue := func(table *silverTable) bool { return table.needsOwnRows() && table.copy.old == nil && run.isShared() }

	return run.forEach(tablesWhere(run.tables.all, isDue), func(table *silverTable) error {
		_, err := table.hasOwnRows(ctx)
		return err
	})
}

// nextToCopy returns the first of some tables. If that is small, others of its kind come with it. A large one needs all the memory of the
// step for files of a good size.
func (run *tableRun) nextToCopy(tables []*silverTable) []*silverTable {
	limit := rebuild.SmallTableBytes * run.copyBudget() / maxCopyBytes
	isSmall := func(table *silverTable) bool { return table.copy.old.Cached().SizeBytes() <= limit }
	if !isSmall(tables[0]) {
		return tables[:1]
	}

	small := tablesWhere(tables, isSmall)
	return small[:min(len(small), tablesAtOnce)]
}

// copyStep divides the memory of a step among some tables, and copies as many of their rows as fit into it.
func (run *tableRun) copyStep(ctx context.Context, tables ...*silverTable) error {
	budget, err := run.reserveForCopy(ctx)
	defer run.releaseStepMemory(nil)

	if err != nil {
		return err
	}

	run.env.Watchdog.Doing("copying the rows that bronze does not have")
	if err := run.forEach(tables, func(table *silverTable) error { return table.copyNextRows(ctx, budget/int64(len(tables))) }); err != nil {
		return err
	}

	run.reportProgress(0)
	run.env.Watchdog.ExcuseUntil(time.Now())
	run.env.Status.Worked(budget)

	// The writers of a copied table wait, so its switch precedes the maintenance of the other tables.
	if slices.ContainsFunc(tables, (*silverTable).isCopied) && len(run.inputs) == 0 {
		run.releaseStepMemory(nil)
		return run.tables.reportCaughtUp(ctx)
	}
	return nil
}

func (run *tableRun) copyBudget() int64 { return min(run.decodeBudget(), maxCopyBytes) }

// reserveForCopy returns the bytes that the stored rows of one step may take, until releaseStepMemory.
func (run *tableRun) reserveForCopy(ctx context.Context) (int64, error) {
	budget := run.copyBudget()
	run.releaseStepMemory(nil)
	_, err := run.decodeMemory.Reserve(ctx, budget, false)
	return budget, err
}
