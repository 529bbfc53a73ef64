package tabletask

import (
	"cmp"
	"context"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// This file lets the writers of a table go on if they wait for a rebuild that will not come.

// clearStaleStop is keepOldTable for a table that was just opened. One that is restored from a backup may have the property without its
// rebuild.
func (table *silverTable) clearStaleStop(ctx context.Context, opened *delta.Snapshot) error {
	if opened == nil || table.state.Replacing() || !silver.IsBeingRebuilt(opened) {
		return nil
	}

	if rebuildlog.Of(opened).IsStoppedForOrder() { // The request may be about to restart this run.
		return table.liftOverdueStop(ctx, opened.Table())
	}
	return table.keepOldTable(ctx)
}

// overdueStops is the hook for requests that have stopped the writers, and have died before they could restart the run.
//
// Stopped writers move no offsets, so nothing would make the run read their tables. But it has seen the orders, since a request stores
// those before it changes the offsets table.
type overdueStops struct {
	run       *tableRun
	checkedAt time.Time
}

func (h *overdueStops) afterStep(ctx context.Context, tables []*silverTable) error {
	if time.Since(h.checkedAt) < confirmEvery {
		return nil
	}

	h.checkedAt = time.Now()
	mayBeStopped := tablesWhere(tables, func(table *silverTable) bool { return table.ordered != nil || table.isCopiedOnline() })
	return h.run.forEach(mayBeStopped, func(table *silverTable) error {
		return table.liftOverdueStop(ctx, cmp.Or(table.copy.old, table.ordered))
	})
}

func (table *silverTable) liftOverdueStop(ctx context.Context, t *delta.Table) error {
	if err := rebuildlog.Edit(ctx, t, rebuildlog.Properties.LiftOverdueStop); err != nil {
		return err
	}

	table.noteOrder(t.Cached())
	return nil
}

// noteOrder remembers whether the newest version of a table, which may be nil, has an order that this run is not carrying out.
func (table *silverTable) noteOrder(newest *delta.Snapshot) {
	table.ordered = nil
	if newest != nil && !table.isReplacing() && rebuildlog.Of(newest).Order().StoredMs != 0 {
		table.ordered = newest.Table()
	}
}
