package tabletask

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
	"sluice.io/sluice/worker/task/lease"
)

// The rebuild of an appended table first copies the rows whose records bronze does not have, and then reads bronze like any other.
// ../rebuild/DESIGN.md says why no row is lost or doubled.
//
// The replacement stores the state of the copy in progress keys. CopyPositionKey has the next row, and CopyInputKey a digest of what the
// copy depends on besides rows. An increment copies the files that the old table has gained since the previous one.

// rowCopy is what a run knows about the copy for one table.
type rowCopy struct {
	// old is nil until the run has looked at the old table, and stays so if isNeedless.
	old        *delta.Table
	isNeedless bool
	// written is the old table from the moment at which the run decides about its writers, which precedes the checks for old.
	written *delta.Table
	// input is the value of CopyInputKey.
	input int64
	// increment is the zero value before the first one.
	increment storedrows.Increment
	// checkpointed is the version of the old table at which this run has last written a checkpoint.
	checkpointed int64
	// reader is nil unless rows remain to be copied.
	reader *storedrows.Reader
	// isMerging is set while the table merges copied rows.
	isMerging bool
}

// needsOwnRows reports whether the table is being rebuilt, and may need rows of the old one.
func (table *silverTable) needsOwnRows() bool {
	return table.state.Phase == lifecycle.Rebuilding && table.isAppended() && !table.copy.isNeedless
}

// isCopied reports whether the replacement is open, and its copy has reached the end.
func (table *silverTable) isCopied() bool {
	return table.merger != nil && table.merger.Progress(progress.CopyPositionKey) == storedrows.End
}

// hasOwnRows reports whether the table that gets the changes has all the rows that it needs from the old one.
func (table *silverTable) hasOwnRows(ctx context.Context) (bool, error) {
	if !table.needsOwnRows() {
		return true, nil
	}

	if err := table.open(ctx); err != nil {
		return false, err
	}
	if table.copy.old == nil {
		if err := table.beginCopy(ctx); err != nil {
			return false, err
		}
	}
	return table.copy.isNeedless || table.isCopied(), nil
}

// beginCopy decides whether the writers of the old table go on, and checks that what an earlier run has copied is still valid.
func (table *silverTable) beginCopy(ctx context.Context) error {
	run := table.run
	old, err := delta.Open(ctx, run.lake, table.path)
	if errors.Is(err, delta.ErrNotTable) {
		table.copy.isNeedless = true
		return nil
	}
	if err != nil {
		return err
	}
	if !table.restoreOf(old.Cached()).UsesOwnRows() {
		table.copy.isNeedless = true
		return nil
	}

	// Without bronze, the table is shared with the partition tasks, which append to it themselves.
	if run.isShared() {
		if err := table.admitWriters(ctx, old); err != nil {
			return err
		}
	}

	input, err := table.restoreOf(old.Cached()).OwnRowsDigest(ctx)
	if err != nil {
		return err
	}

	// A run that has ended just after creating the replacement has stored no digest, but its properties have chosen the columns.
	if table.merger.hadTable && table.merger.Progress(progress.CopyInputKey) != input {
		return table.startOver(ctx, old.Cached())
	}

	increment, err := table.storedIncrement(ctx, old)
	if err != nil {
		return err
	}

	table.copy = rowCopy{old: old, written: old, input: input, increment: increment}
	return nil
}

// startOver begins the rebuild again because the old table has changed, unless a former owner has just completed it. A second rebuild would
// then take away the undo of the first.
func (table *silverTable) startOver(ctx context.Context, old *delta.Snapshot) error {
	if admin.WasReplacedBy(old, table.state.Dir) {
		return fmt.Errorf("%w: another owner has completed the rebuild of %s", errRestart, table.path)
	}
	return table.handle(ctx, lifecycle.RowsChanged{})
}

// checkOldRows returns the newest version of the old table. It makes the rebuild start over if rows of its increments have changed, or if
// the table has got more after the last one.
func (table *silverTable) checkOldRows(ctx context.Context) (*delta.Snapshot, error) {
	newest, err := table.copy.old.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	if table.copy.increment.IsOutdatedBy(newest) {
		return nil, table.startOver(ctx, newest)
	}
	return newest, nil
}

// checkCopyInput is like checkOldRows, and also checks all else with which the copy has begun, such as the bronze tables.
func (table *silverTable) checkCopyInput(ctx context.Context) (*delta.Snapshot, error) {
	newest, err := table.checkOldRows(ctx)
	if err != nil {
		return nil, err
	}

	input, err := table.restoreOf(newest).OwnRowsDigest(ctx)
	if err != nil {
		return nil, err
	}
	if input != table.copy.input {
		return nil, table.startOver(ctx, newest)
	}
	return newest, nil
}

// mayReplace reports whether the replacement has all rows of the old table that bronze has not given it.
func (table *silverTable) mayReplace(ctx context.Context) (bool, error) {
	isDone, err := table.hasOwnRows(ctx)
	if err != nil {
		return false, err
	}
	if !isDone || table.copy.old == nil {
		return isDone, nil
	}

	_, err = table.checkCopyInput(ctx)
	return err == nil, err
}

// copyNextRows merges as many of the old rows as fit into some bytes of memory.
func (table *silverTable) copyNextRows(ctx context.Context, budget int64) error {
	batches, err := table.readOwnRows(ctx, budget)
	if err == nil {
		err = table.mergeCopies(ctx, batches)
	}

	if unfit, ok := errors.AsType[*storedrows.RowError](err); ok {
		return table.abandon(ctx, unfit)
	}
	if errors.Is(err, silver.ErrOutdated) { // Some of the rows have changed a type, so the next step reads all of them again.
		return nil
	}
	if err != nil {
		return err
	}

	if table.isCopied() {
		table.copy.reader = nil // It knows all offsets in bronze.
	}

	table.checkpointOldTable(ctx)
	return nil
}

// mergeCopies merges stored rows, none of which may become a dead letter.
func (table *silverTable) mergeCopies(ctx context.Context, batches []silver.Batch) error {
	table.copy.isMerging = true
	defer func() { table.copy.isMerging = false }()

	return table.merge(ctx, batches)
}

// readOwnRows returns the batches for the next merge of the copy.
func (table *silverTable) readOwnRows(ctx context.Context, budget int64) ([]silver.Batch, error) {
	if err := table.advanceIncrement(ctx); err != nil {
		return nil, err
	}

	state := &table.copy
	if state.reader == nil {
		source, err := table.restoreOf(state.increment.Until).OwnRows(ctx)
		if err != nil {
			return nil, err
		}

		state.reader = storedrows.NewReader(source, table.run.env.Log.With("table", table.path))
		state.reader.Moved = table.run.env.Watchdog.Moved
		state.reader.Limit(state.increment)
	}

	state.reader.Layout = table.merger.layout
	batches, err := state.reader.Next(ctx, table.merger.Progress, budget)

	// An erasure may have replaced the files that were just read. Their rows must not be written again.
	if _, err := table.checkOldRows(ctx); err != nil {
		return nil, err
	}
	return append(batches, state.incrementBatches()...), err
}

// hasCopiedExpired reports whether an input is about to begin with a bronze table whose expired records a table has as rows. Its old
// versions still have these until they are vacuumed, so it must read the current files instead.
func (run *tableRun) hasCopiedExpired(input *bronzeInput) bool {
	if input.table == nil || input.Merged.Load() >= 0 {
		return false
	}

	isCopied := func(table *silverTable) bool { return table.copy.old != nil }
	return slices.ContainsFunc(run.tables.all, isCopied) && bronze.DescribeBegins(input.table.Cached()) != ""
}

// refuseCopiedRows returns an error if the Merger of a table rejects rows that are being copied, which would otherwise become dead letters.
func (s *tableSet) refuseCopiedRows(path string, rejected []connectors.DeadLetter) error {
	i, isKnown := searchTables(s.all, path)
	if !isKnown || !s.all[i].copy.isMerging {
		return nil
	}
	return storedrows.Rejection(rejected[0])
}

// abandon gives up the rebuild of a table for rows that it would lose, and ends the run.
func (table *silverTable) abandon(ctx context.Context, cause error) error {
	if table.merger != nil {
		if err := table.close(ctx); err != nil {
			return fmt.Errorf("%w: %w", errRestart, err)
		}
	}

	if err := table.handle(ctx, lifecycle.BronzeIncomplete{Reason: cause.Error()}); err != nil {
		return fmt.Errorf("%w: %w", errRestart, err)
	}
	return errRestart
}

// keepOldTable removes the traces of a rebuild that has not replaced a table, so that the owners of partitions append to it again.
func (table *silverTable) keepOldTable(ctx context.Context) error {
	if !table.cfg.Appends() {
		return nil
	}

	t, err := delta.Open(ctx, table.run.lake, table.path)
	if lifecycle.IsDamage(err) {
		return nil
	}
	if err != nil {
		return err
	}

	return table.run.rebuilds.KeepOldTable(ctx, t)
}

// adoptOrphan saves the rows that a rebuild has copied from a table whose log is gone, and then ends the run.
func (table *silverTable) adoptOrphan(ctx context.Context) error {
	run, dir := table.run, table.state.Dir
	if dir == "" {
		return nil
	}

	orphan, err := run.rebuilds.Orphan(ctx, table.path, dir)
	if orphan == nil {
		return err
	}
	if !lease.Held(ctx) {
		return lease.ErrMissing
	}

	topics, err := run.rebuilds.TopicsMissingFrom(ctx, table.path, orphan)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if err := run.env.RecordLostTable(ctx, run.lake, run.cfg, topic, table.path, silver.AppendedOffsets(orphan)[topic]); err != nil {
			return err
		}
	}

	run.env.Log.Warn("the table's log is missing, so the rows that its rebuild has copied take its place", "table", table.path)
	if err := run.rebuilds.Adopt(ctx, table.path, dir, orphan, run.env.Log); err != nil {
		return fmt.Errorf("%w: save the copied rows of %s: %w", errRestart, table.path, err)
	}
	return errRestart
}
