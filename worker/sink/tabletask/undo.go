package tabletask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/sink/rebuild"
)

// Package rebuild has the steps of an undo, and lifecycle.Next their order. This file only connects them to the tables of a run.

// newRebuilds returns the run's view of package rebuild. It sends no requests.
func (run *tableRun) newRebuilds() *rebuild.Task {
	return &rebuild.Task{
		Sink:    run.env.Deferring(run.cfg),
		Lake:    run.lake,
		Topics:  run.env.Task.Topics,
		Bronze:  run.bronzePaths(),
		Began:   run.env.Began,
		Fence:   run.configFence,
		Letters: run.letterStates.index(),
		Notices: run.env.Notices,
		Kafka: func(ctx context.Context) (*kafka.Client, func(), error) {
			return run.env.Runner.Host.Kafka(ctx, run.cfg.ConsumerOverride)
		},
	}
}

// configFence returns the fence against the nodes that still run an earlier configuration of the connector.
func (run *tableRun) configFence() cluster.Fence {
	all := run.env.Runner.AllConnectors()
	i := slices.IndexFunc(all, func(c cluster.Connector) bool { return c.Name == run.cfg.Name })
	clusterID := run.env.Runner.Options.Ownership.ClusterID()
	if i < 0 || clusterID == "" {
		return cluster.Fence{}
	}
	return cluster.Fence{Cluster: clusterID, Index: all[i].Version}
}

// startUndo begins or continues the undo of a table that is new to the run, if it has one.
func (table *silverTable) startUndo(ctx context.Context, s *delta.Snapshot) error {
	event, err := table.run.rebuilds.UndoEvent(ctx, s)
	if err != nil {
		return err
	}
	if event == nil {
		return nil
	}

	table.undone = s
	return table.handle(ctx, event)
}

// restore performs lifecycle.Restore.
func (table *silverTable) restore(ctx context.Context) error {
	t := table.undone.Table()
	event, err := table.run.rebuilds.Restore(ctx, t)
	if err != nil {
		return fmt.Errorf("%w: undo the last rebuild of %s: %w", errRestart, table.path, err)
	}
	if event == nil {
		return errRestart
	}

	if event == (lifecycle.Restored{}) {
		table.undone = t.Cached()
	}
	return table.handle(ctx, event)
}

// regain performs lifecycle.Regain.
func (table *silverTable) regain(ctx context.Context) error {
	run := table.run
	budget, err := run.reserveForCopy(ctx)
	defer run.releaseStepMemory(nil)

	if err != nil {
		return err
	}

	into := rebuild.Regainer{Progress: table.merger.Progress, Budget: budget, Log: run.env.Log.With("table", table.path)}
	into.Merge = func(ctx context.Context, batches []silver.Batch) error {
		err := table.mergeCopies(ctx, batches)
		if table.merger == nil {
			return fmt.Errorf("%w: %s cannot take back its rows while it waits for an operator", errRestart, table.path)
		}
		run.env.Watchdog.ExcuseUntil(time.Now())
		return err
	}

	event, err := run.rebuilds.Regain(ctx, table.undone, into)
	if err != nil {
		return err
	}
	return table.handle(ctx, event)
}

// endUndo performs lifecycle.EndUndo.
func (table *silverTable) endUndo(ctx context.Context, event lifecycle.Event) error {
	env := table.run.env
	failed, hasFailed := event.(lifecycle.UndoFailed)
	if hasFailed {
		env.Log.Warn("an undo has failed", "table", table.path, "reason", failed.Text)
		env.Notices.Raise(failed.Notice(table.name()))
	}

	if err := rebuild.EndUndo(ctx, table.undone, failed.Text); err != nil {
		return fmt.Errorf("%w: %w", errRestart, err)
	}

	if !hasFailed {
		activity.Report(ctx, table.run.cfg.Name, activity.New(activity.Rebuild, "The last change of {tables} was undone", table.path))
	}
	env.Log.Info("the undo has ended", "table", table.path)
	table.undone = nil
	return nil
}

// undos is the hook that has the newer records of restored tables fetched, and ends their undos.
type undos struct {
	run *tableRun
	// hasMergedBronze reports whether the run has caught up.
	hasMergedBronze bool
	askedAt         time.Time
}

func (h *undos) whenCaughtUp(context.Context) error {
	h.hasMergedBronze = true
	return nil
}

func (h *undos) afterStep(ctx context.Context, tables []*silverTable) error {
	run := h.run
	if time.Since(h.askedAt) < min(run.pollInterval, time.Second) {
		return nil
	}

	var waiting []*silverTable
	var restored []*delta.Snapshot
	for _, table := range tables {
		if table.state.Undo == lifecycle.Refetching && !table.isBlocked() && !table.state.Replacing() {
			table.report() // The partition readers look for the reset while a table has this notice.
			waiting = append(waiting, table)
			restored = append(restored, table.undone)
		}
	}

	if len(waiting) == 0 {
		return nil
	}

	h.askedAt = time.Now()
	run.env.Polls.Wake()
	isDone := h.hasMergedBronze || !run.hasBronze()
	for _, topic := range run.env.Task.Topics {
		isFetched, err := h.refetch(ctx, topic, restored)
		if err != nil {
			return err
		}
		isDone = isDone && isFetched
	}

	if !isDone {
		return nil
	}

	for _, topic := range run.env.Task.Topics {
		if offsets := run.env.Runner.Tables.Opened(run.lake, run.cfg.OffsetsTable(topic)); offsets != nil { // refetch has opened it.
			if err := run.rebuilds.CloseStoredGaps(ctx, offsets, topic); err != nil {
				return err
			}
		}
	}
	return h.reportRefetched(ctx, waiting)
}

// refetch calls Task.Refetch for a topic without bronze, and updates the notice of its gap.
func (h *undos) refetch(ctx context.Context, topic string, restored []*delta.Snapshot) (isDone bool, err error) {
	run := h.run
	if layout.Of(run.cfg, topic).HasRawRecords() {
		return true, nil
	}

	offsets, err := run.env.Runner.Tables.Open(ctx, run.lake, run.cfg.OffsetsTable(topic))
	if errors.Is(err, delta.ErrNotTable) { // The topic has had no records.
		return true, nil
	}
	if err != nil {
		return false, err
	}

	isDone, err = run.rebuilds.Refetch(ctx, offsets, topic, restored)
	sink.ReportGaps(run.env.Notices, run.cfg, offsets.Cached(), topic, run.env.Runner.AllConnectors)
	sink.EndClosedGap(run.env.Notices, run.cfg, offsets.Cached(), topic)
	return isDone, err
}

// reportRefetched ends the undos of some tables. Those that must regain rows do so one at a time, since that takes the memory of a step.
func (h *undos) reportRefetched(ctx context.Context, tables []*silverTable) error {
	if err := h.run.forEach(tables, func(table *silverTable) error { return table.endCompleteUndo(ctx) }); err != nil {
		return err
	}

	for _, table := range tablesWhere(tables, func(table *silverTable) bool { return table.state.Undo == lifecycle.Refetching }) {
		if err := table.open(ctx); err != nil {
			return err
		}
		if err := table.handle(ctx, lifecycle.Refetched{IsComplete: false}); err != nil {
			return err
		}
	}
	return nil
}

// endCompleteUndo ends the undo of a table if it has got all its newer records.
func (table *silverTable) endCompleteUndo(ctx context.Context) error {
	if err := table.run.rebuilds.ResolveLetters(ctx, table.undone.Table()); err != nil {
		return err
	}

	isComplete, err := table.run.rebuilds.IsComplete(ctx, table.undone)
	if err != nil {
		return err
	}
	if !isComplete {
		return nil
	}
	return table.handle(ctx, lifecycle.Refetched{IsComplete: true})
}
