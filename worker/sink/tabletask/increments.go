package tabletask

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// Without bronze, the partition tasks append to the old table while it is copied. Nobody compacts it meanwhile, so it only gains files, and
// the copy catches up in increments. Suppose that it is twenty times as fast as the writers:
//
//	increment  files of versions  rows        writers
//	1          up to 500          10,000,000  go on
//	2          501 to 600         500,000     go on
//	3          601 to 605         25,000      are stopped

// checkpointEvery is the number of commits after which the old table gets a checkpoint.
const checkpointEvery = 100

// admitWriters reports lifecycle.CopyBegun, which decides whether the writers go on with the old table.
func (table *silverTable) admitWriters(ctx context.Context, old *delta.Table) error {
	run, snap := table.run, old.Cached()

	reason, err := table.restoreOf(snap).WhyWritersWait(table.former)
	if err != nil {
		return err
	}
	if reason == "" && len(run.inputs) > 0 {
		reason = "its task also reads bronze"
	}
	if reason != "" {
		run.env.Log.Info("new records wait in Kafka until the table is rebuilt", "table", table.path, "reason", reason)
	}

	table.copy.written = old
	return table.handle(ctx, lifecycle.CopyBegun{MustWait: reason != "", HasPaused: table.isFinal(snap)})
}

// resumeWriters performs lifecycle.ResumeWriters.
func (table *silverTable) resumeWriters(ctx context.Context) error {
	old := table.copy.written
	if !silver.IsBeingRebuilt(old.Cached()) || rebuildlog.IsFenced(old.Cached(), table.state.Dir) {
		return nil
	}

	// The run that has the request's properties decides. If they never arrive, overdueStops does.
	if rebuildlog.Of(old.Cached()).IsStoppedForOrder() && table.run.rebuilds.AwaitsConfig(old.Cached()) {
		return nil
	}
	return admin.ResumeWriters(ctx, old)
}

// stopWriters performs lifecycle.StopWriters, which makes the newest version of the old table final.
func (table *silverTable) stopWriters(ctx context.Context) error {
	old := table.copy.written
	if err := admin.StopWriters(ctx, old, table.state.Dir); err != nil {
		return err
	}
	if !table.isFinal(old.Cached()) {
		return fmt.Errorf("%w: another owner has ended the rebuild of %s", errRestart, table.path)
	}
	return nil
}

// isFinal reports whether the old table gets no rows after a version.
func (table *silverTable) isFinal(old *delta.Snapshot) bool {
	// Only a shared table has other writers, the partition tasks. They stop while the property has the directory of this rebuild.
	return !table.run.isShared() || rebuildlog.Of(old)[admin.PropRebuilding] == table.state.Dir
}

// isCopiedOnline reports whether the table gets new rows while it is copied.
func (table *silverTable) isCopiedOnline() bool {
	return table.copy.old != nil && !table.isFinal(table.copy.old.Cached())
}

// storedIncrement returns the increment of the replacement's last merge, or the zero value.
func (table *silverTable) storedIncrement(ctx context.Context, old *delta.Table) (increment storedrows.Increment, err error) {
	increment.Since, err = table.storedVersion(ctx, old, rebuildlog.SinceKey)
	if err != nil {
		return increment, err
	}

	increment.Until, err = table.storedVersion(ctx, old, rebuildlog.UntilKey)
	increment.IsLast = increment.Until != nil && table.isFinal(increment.Until)
	return increment, err
}

// storedVersion returns the version of the old table that a progress key of the replacement names, or nil. The replacement is the new
// table.
func (table *silverTable) storedVersion(ctx context.Context, old *delta.Table, progressKey string) (*delta.Snapshot, error) {
	version := table.merger.Progress(progressKey)
	if version < 0 {
		return nil, nil
	}

	snap, err := old.SnapshotAt(ctx, version)
	if errors.Is(err, delta.ErrVersionNotFound) { // An erasure or a full disk has deleted the log.
		// This event makes the rebuild start over.
		return nil, table.handle(ctx, lifecycle.RowsChanged{})
	}
	return snap, err
}

// advanceIncrement begins the next increment if the present one is copied.
func (table *silverTable) advanceIncrement(ctx context.Context) error {
	state := &table.copy
	done := state.increment
	if done.Until != nil && table.merger.Progress(progress.CopyPositionKey) < done.End() {
		return nil
	}

	newest, err := table.checkCopyInput(ctx)
	if err != nil {
		return err
	}

	next := storedrows.Increment{Since: done.Until, Until: newest}
	if done.Until != nil {
		if err := table.handle(ctx, lifecycle.PassCopied{Done: done.Work(), Next: next.Work()}); err != nil {
			return err
		}
	}

	if table.state.Writers == lifecycle.Paused && !table.isFinal(newest) {
		next.Until, err = table.checkCopyInput(ctx)
		if err != nil {
			return err
		}
	}

	next.IsLast = table.isFinal(next.Until)
	if table.state.Writers == lifecycle.Paused && !next.IsLast {
		return fmt.Errorf("%w: another owner has let the writers of %s go on", errRestart, table.path)
	}

	state.increment = next
	state.reader = nil
	return nil
}

// Each switch stops the writers of the whole topic for a moment. Small tables follow each other so closely that the writers would get no
// turn, so after switchesInARow the copy rests for as long as these have taken. On a slow lake, the two take turns of maxRest.
const switchesInARow, maxRest = 25, 30 * time.Second

// switchPace decides on those rests.
type switchPace struct {
	inARow       int
	first, until time.Time
}

func (p *switchPace) count(switches int, now time.Time) {
	if p.inARow == 0 {
		p.first = now
	}

	p.inARow += switches
	if p.inARow >= switchesInARow || now.Sub(p.first) >= maxRest {
		*p = switchPace{until: now.Add(min(now.Sub(p.first), maxRest))}
	}
}

func (p *switchPace) rests(now time.Time) bool { return now.Before(p.until) }

// incrementBatches returns the batches that store what the rows of a merge were copied from (D1).
func (c *rowCopy) incrementBatches() []silver.Batch {
	batches := []silver.Batch{
		{ProgressKey: progress.CopyInputKey, Version: c.input},
		{ProgressKey: rebuildlog.UntilKey, Version: c.increment.Until.Version},
	}

	if c.increment.Since != nil {
		batches = append(batches, silver.Batch{ProgressKey: rebuildlog.SinceKey, Version: c.increment.Since.Version})
	}
	if c.increment.IsLast {
		batches = append(batches, silver.Batch{ProgressKey: progress.CopyFilesKey, Version: admin.FilesDigest(c.increment.Until)})
	}
	return batches
}

// checkpointOldTable keeps the log of the old table quick to read, since its writers leave that to this task.
func (table *silverTable) checkpointOldTable(ctx context.Context) {
	state := &table.copy
	if !table.isCopiedOnline() || state.old.Cached().Version < state.checkpointed+checkpointEvery {
		return
	}

	newest := state.old.Cached()
	state.checkpointed = newest.Version
	if _, err := state.old.Checkpoint(ctx, newest, delta.CheckpointOptions{Brief: true}); err != nil {
		table.run.env.Log.Warn("cannot write a checkpoint of the table that is being rebuilt", "table", table.path, "error", err)
	}
}
