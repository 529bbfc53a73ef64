package tabletask

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/task/lease"
)

// Package lifecycle decides what happens to a table: for its state and an event, it returns the next state and some actions. This file
// performs them. A rebuild, for example, reads bronze again into a replacement in another directory, which takes the old table's place
// once it has caught up.
//
// Sinks have the policy Supervised, which refuses a rebuild that would lose rows. The tables of event stores are rebuilt regardless.

// errRestart ends a run so that the next one starts from what is stored. By itself it is no failure, and the next run begins at once.
// If it is wrapped with a cause, the task reports that and pauses first.
var errRestart = errors.New("reopening the table")

// start reads the stored state of a table that is new to the run, and acts on its pending request.
func (table *silverTable) start(ctx context.Context) error {
	stored, err := lifecycle.Recover(ctx, table.run.lake, table.path)
	if err != nil {
		return err
	}
	table.state = stored

	if table.isAppended() {
		if err := table.run.rebuilds.Load(ctx); err != nil {
			return err
		}
		if err := table.adoptOrphan(ctx); err != nil {
			return err
		}
	}

	var event lifecycle.Event = lifecycle.Started{}

	if stored.NeedsCheck(table.run.policy) {
		if err := table.checkBronze(ctx); rebuild.IsRefusal(err) {
			event = lifecycle.BronzeIncomplete{Reason: err.Error()}
		} else if err != nil {
			return fmt.Errorf("check that bronze can restore %s: %w; %s", table.path, err, table.cancelAdvice())
		}
	}

	if err := table.handle(ctx, event); err != nil {
		return err
	}
	if err := table.resumeCorrection(ctx); err != nil {
		return err
	}
	if err := table.startAppended(ctx); err != nil {
		return err
	}
	if err := table.loadMaskedColumns(ctx); err != nil {
		return err
	}

	table.report() // the notices of an earlier run may be outdated
	table.isStarted = true
	table.run.env.Watchdog.Moved()
	return nil
}

// startAppended acts on what the rebuilds of an appended table have left in its log: an unfinished undo, or changes of the configuration
// that must wait until the table is replaced.
func (table *silverTable) startAppended(ctx context.Context) error {
	if !table.isAppended() {
		return nil
	}

	t, err := delta.Open(ctx, table.run.lake, table.path)
	if lifecycle.IsDamage(err) {
		return nil
	}
	if err != nil {
		return err
	}

	if err := table.startUndo(ctx, t.Cached()); err != nil {
		return err
	}

	table.former, err = table.run.rebuilds.FormerConfig(ctx, t, table.state.Rebuilds())
	if err != nil {
		return err
	}
	if table.state.Replacing() {
		return nil
	}

	if conflict := table.run.rebuilds.Conflict(t.Cached(), table.mergerConfig()); conflict != nil {
		return table.handle(ctx, conflict)
	}
	return nil
}

// isAppended reports whether the table is an appended one of a sink.
func (table *silverTable) isAppended() bool {
	return table.cfg.Appends() && table.run.policy == lifecycle.Supervised
}

// checkBronze returns a *rebuild.Refusal if this run's topics cannot restore the table. The request was checked, too, but bronze and the
// topics may have changed since, and the commands of earlier releases leave their request without asking a node.
func (table *silverTable) checkBronze(ctx context.Context) error {
	run := table.run
	old, err := layout.In(ctx, run.lake)(table.path)
	if old == nil {
		return err
	}

	restore := table.restoreOf(old)
	if err := restore.Check(ctx); err != nil {
		return err
	}
	return restore.CheckNewKey(ctx, table.cfg, run.env.Decoder)
}

// restoreOf returns a version of the old table with the bronze tables from which this run rebuilds it.
func (table *silverTable) restoreOf(old *delta.Snapshot) rebuild.Restore {
	run := table.run
	return rebuild.RestoreFrom(old, run.cfg, rebuild.TopicsOf(run.cfg, old, run.env.Task.Topics), run.env.Runner.AllConnectors)
}

// handle moves the table to the state that follows an event. After an error the state is unchanged, so the event can be repeated.
func (table *silverTable) handle(ctx context.Context, event lifecycle.Event) error {
	before := table.state
	wasOpen := table.merger != nil
	next, actions := lifecycle.Next(before, event, table.run.policy)
	if len(actions) > 0 && !lease.Held(ctx) { // another owner may be rebuilding the table
		return lease.ErrMissing
	}

	table.state = next
	for _, action := range actions {
		err := table.perform(ctx, action, event, before.Correction)
		if err == nil {
			continue
		}
		table.state = before
		if wasOpen && table.merger == nil && !errors.Is(err, errRestart) { // only the lake shows how far the actions have come
			return fmt.Errorf("%w: %w", errRestart, err)
		}
		return err
	}

	if next != before {
		table.report()
	}
	return nil
}

// perform performs one action. ending is the correction that the table had before the event, or nil.
func (table *silverTable) perform(ctx context.Context, action lifecycle.Action, event lifecycle.Event,
	ending *rebuildlog.Correction) error {
	run := table.run
	switch action {
	case lifecycle.Close:
		if table.merger == nil { // A correction may begin for a table that is blocked, or that its last attempt has closed.
			return nil
		}
		return table.close(ctx)
	case lifecycle.ForgetHolds:
		return table.merger.forgetHolds(ctx)
	case lifecycle.Rewind:
		return run.router.rewind(ctx, table.path)
	case lifecycle.Replace:
		return table.replace(ctx)
	case lifecycle.StopWriters:
		return table.stopWriters(ctx)
	case lifecycle.ResumeWriters:
		return table.resumeWriters(ctx)
	case lifecycle.Restore:
		return table.restore(ctx)
	case lifecycle.Regain:
		return table.regain(ctx)
	case lifecycle.EndUndo:
		return table.endUndo(ctx, event)
	case lifecycle.ReportRefusal:
		refusal := event.(lifecycle.BronzeIncomplete)
		run.env.Log.Warn("abandoning the rebuild and keeping the old table", "table", table.path, "reason", refusal.Reason)
		if ending != nil {
			run.env.Notices.Raise(lifecycle.NotCorrected(table.name(), ending, refusal.Reason))
		} else {
			run.env.Notices.Raise(refusal.Notice(table.name()))
		}
		return nil
	case lifecycle.Restart:
		table.logRestart(ctx, event)
		return errRestart
	case lifecycle.BeginRebuild, lifecycle.Discard:
		run.missingRecords.forget(table.path)
		if action == lifecycle.Discard && event != (lifecycle.CorrectionPostponed{}) {
			if err := errors.Join(table.keepOldTable(ctx), table.markTried(ctx, ending)); err != nil {
				return err
			}
		}
		fallthrough
	default:
		return lifecycle.Store(ctx, run.lake, table.path, &table.state, action)
	}
}

func (table *silverTable) logRestart(ctx context.Context, event lifecycle.Event) {
	log := table.run.env.Log.With("table", table.path)
	switch e := event.(type) {
	case lifecycle.SourceMigrated:
		log.Info("the source sends a new snapshot, from which the table is recreated", "since", e.Migration.Since)
	case lifecycle.CaughtUp:
		log.Info("the source no longer has the table, so the old one is kept")
	case lifecycle.ColumnsReleased:
		log.Info("columns were reviewed, so the table is rebuilt with them")
	case lifecycle.CorrectionDue:
		log.Info("the table is rebuilt automatically", "cause", e.Correction.Cause)
		text := "A rebuild of {tables} began, because " + e.Correction.Cause
		activity.Report(ctx, table.cfg.Name, activity.New(activity.Rebuild, text, table.path))
	case lifecycle.RowsChanged:
		log.Info("the rows that were being copied, or their properties, have changed, so the rebuild starts over")
	case lifecycle.SettingsConflict:
		log.Info("a setting has changed, so the table is rebuilt with it", "setting", e.Setting)
	}
}

// replace performs lifecycle.Replace, and opens the table that gets the changes from then on.
func (table *silverTable) replace(ctx context.Context) error {
	run := table.run
	if ready, err := table.mayReplace(ctx); !ready {
		return err
	}

	// The rows that the end of a snapshot is about to delete would seem to have returned.
	if state := table.merger.table.State; table.isCorrecting() && state != nil && len(state.Waits) > 0 {
		return nil
	}

	ends, err := table.lastBatches(ctx)
	if err != nil {
		return err
	}
	if err := table.merge(ctx, ends); err != nil {
		return err
	}
	if err := table.checkSnapshot(ctx); err != nil {
		return err
	}

	hasReplacement := table.merger.hasTable
	if err := table.close(ctx); err != nil {
		return err
	}

	// The rebuild of an appended table is given up here if old rows are missing without an accepted reason.
	if err := table.accountForRows(ctx); err != nil {
		return err
	}
	if err := table.checkReplacement(ctx); err != nil {
		return err
	}

	done, err := admin.TakePlace(ctx, run.lake, table.path, table.state.Dir, run.cfg.Name, run.env.Log)
	if err != nil {
		return err
	}

	if done {
		run.env.Log.Info("the rebuilt table has replaced the old one", "table", table.path)
		activity.Report(ctx, run.cfg.Name, activity.New(activity.Rebuild, "The rebuild of {tables} finished", table.path))
		if table.state.Migration != nil { // the new copy has none of the earlier changes of columns
			notice.ClearIf(run.env.Notices, "schema-changed", func(k notice.Key) bool { return k.Table == table.path })
		}

		table.check = fileCheck{} // so that a notice about a missing file ends at once
		table.copy = rowCopy{}
		run.maskedColumns.Delete(table.path)
		if hasReplacement {
			table.former = nil
			err = run.rebuilds.Switched(ctx, table.path)
		} else {
			err = table.keepOldTable(ctx)
		}

		if err != nil {
			return fmt.Errorf("%w: %w", errRestart, err)
		}

		if err := table.handle(ctx, lifecycle.Replaced{}); err != nil {
			return err
		}
	}

	return table.open(ctx)
}

// lastBatches returns empty batches that bring the progress of a replacement up to that of the task.
//
// One of many tables knows only of the versions that had something for it, so it would seem older than the table that it replaces. It gets
// no progress in a bronze table that has fed neither of the two, since that would make the topic count as one of its own.
func (table *silverTable) lastBatches(ctx context.Context) (ends []silver.Batch, err error) {
	run := table.run
	isOther := func(input *bronzeInput) bool { return !slices.Contains(table.bronzePaths, input.path) }

	var oldInputs map[string]int64
	if slices.ContainsFunc(run.inputs, isOther) {
		old, err := layout.In(ctx, run.lake)(table.path)
		if err != nil {
			return nil, err
		}
		if old != nil {
			oldInputs = progress.Of(old, run.cfg.Name).Bronze()
		}
	}

	for _, input := range run.inputs {
		if _, hasFedOld := oldInputs[input.path]; hasFedOld || !isOther(input) {
			ends = append(ends, silver.Batch{ProgressKey: input.path, Version: run.router.progress(input.path)})
		}
	}
	return ends, nil
}

// eventOf returns the event that an error of a merge stands for, or nil if it is a failure.
func eventOf(merging error) lifecycle.Event {
	if migrated, ok := errors.AsType[*silver.MigratedError](merging); ok {
		return lifecycle.SourceMigrated{Migration: migrated.Migration}
	}
	if conflict, ok := errors.AsType[*gather.Conflict](merging); ok {
		return lifecycle.MigrationConflict{Text: conflict.Text, Repair: conflict.Repair, IsHeld: conflict.IsHeld}
	}
	return nil
}

// handleMisfit handles the error of opening a table that contradicts a setting. It returns any other error as it is.
func (table *silverTable) handleMisfit(ctx context.Context, opening error) error {
	misfit, ok := errors.AsType[*silver.Misfit](opening)
	if !ok {
		return opening
	}
	t, err := delta.Open(ctx, table.run.lake, table.mergePath())
	if err != nil {
		return err
	}

	setting := table.run.cfg.Reword(settingAtFault(misfit, t.Cached(), table.cfg))
	fact := table.run.cfg.Reword(misfit.Fact)
	conflict := lifecycle.SettingsConflict{Setting: setting, Fact: fact, Empty: t.Cached().NumFiles() == 0}
	conflict.IsReverted = table.run.rebuilds.AwaitsUndo(t.Cached())
	if err := table.handle(ctx, conflict); err != nil {
		return err
	}
	if !table.isBlocked() {
		return opening
	}

	if err := table.recordRecipe(ctx); err != nil {
		return fmt.Errorf("%w: %w", errRestart, err)
	}
	return nil
}

func (table *silverTable) isBlocked() bool { return table.state.Phase == lifecycle.Blocked }

func (table *silverTable) isReplacing() bool { return table.state.Replacing() }

// report updates the notices that show the table's state, such as a rebuild in progress.
func (table *silverTable) report() {
	state := table.state
	state.MayTakeRows = table.run.isShared()
	state.Blocker = table.reportedBlocker()
	state.Report(table.run.env.Notices, table.name(), table.run.policy)
}

func (table *silverTable) name() lifecycle.Table {
	return lifecycle.Table{Lake: table.run.lake.URL(), Path: table.path, Connector: table.run.cfg.Name}
}

func (table *silverTable) cancelAdvice() string {
	return "to continue with the old table, run: " + table.name().CancelCommand()
}

// withAdvice adds the way out to the error of a step, if a table is being rebuilt. A file that is missing ends the run instead, since
// the next one gives up the rebuild if bronze has lost it.
func (s *tableSet) withAdvice(err error) error {
	if err == nil || needsRestart(err) || s.run.policy != lifecycle.Supervised {
		return err
	}

	table := s.replacing()
	switch {
	case table == nil:
		return err
	case isVersionExpired(err):
		return fmt.Errorf("%w: the rebuild of %s cannot continue: %w", errRestart, table.path, err)
	}

	return fmt.Errorf("%w; %s is being rebuilt; %s", err, table.path, table.cancelAdvice())
}
