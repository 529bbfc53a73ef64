package tabletask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
)

// Package snapshots offers a table a complete snapshot from Debezium, and restarts its task. From there on, the table is replaced as after
// a migration of Sluice's own source. The offer stays until the table has the snapshot, so it outlasts any other rebuild.

// offeredSnapshot returns the complete snapshot that waits for the table, or nil.
func (table *silverTable) offeredSnapshot(ctx context.Context) (*requested.Snapshot, error) {
	if !table.cfg.Debezium.Follows() {
		return nil, nil
	}

	offered, err := requested.Offered(ctx, table.run.lake, table.path)
	if !offered.IsUsable() {
		return nil, err
	}
	return offered, nil
}

// takeSnapshot acts on the offer for a table that was just opened.
func (table *silverTable) takeSnapshot(ctx context.Context, m *silver.Merger) error {
	// Only opening the table leads here, so an error must end the run.
	offered, err := table.offeredSnapshot(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errRestart, err)
	}
	if offered == nil {
		return nil
	}

	hasIt := requested.Origin(m.State.Findings).Is(offered)
	exists := m.Snap != nil || table.state.Replacing()
	switch {
	case !hasIt && exists && m.MayReplace(offered.Topic):
		return table.handle(ctx, lifecycle.SourceMigrated{Migration: admin.Migration{Topic: offered.Topic, Snapshot: offered}})
	case table.state.Replacing():
		return nil
	}

	if err := requested.Finish(ctx, table.run.lake, table.path); err != nil {
		return fmt.Errorf("%w: %w", errRestart, err)
	}
	return nil
}

// openOffered opens those of many tables for which a snapshot waits. All their replacements begin before the run restarts.
func (s *tableSet) openOffered(ctx context.Context) (restart error) {
	for _, table := range s.all {
		offered, err := table.offeredSnapshot(ctx)
		if offered != nil {
			err = table.open(ctx)
		}

		if errors.Is(err, errRestart) {
			restart = err
		} else if err != nil {
			return err
		}
	}

	return restart
}

// checkSnapshot is called before a replacement takes the place of the table. It cancels one that has not got its requested snapshot.
func (table *silverTable) checkSnapshot(ctx context.Context) error {
	cause := table.state.Migration
	if cause == nil || cause.Snapshot == nil {
		return nil
	}

	run := table.run
	records, err := delta.Open(ctx, run.lake, run.cfg.BronzeTable(cause.Topic))
	if err != nil {
		return err
	}

	lost, err := table.deadLettersIn(ctx, cause.Snapshot)
	if err != nil {
		return err
	}

	refused := *cause.Snapshot
	switch {
	case lacksRecords(records.Cached(), cause.Snapshot):
		refused.Refusal = "bronze lacks some of its records, because they have expired or were skipped"
	case lost > 0:
		refused.Refusal = fmt.Sprintf("%d of its records became dead letters, so fix their cause first", lost)
	case table.merger.hasTable:
		return nil
	case cause.Snapshot.Rows == 0:
		defer table.merger.recordSize()
		return table.merger.createEmpty(ctx)
	default:
		refused.Refusal = "none of its rows has passed the sink's transforms"
	}

	if err := requested.Offer(ctx, run.lake, table.path, &refused); err != nil {
		return err
	}
	if err := lifecycle.Submit(ctx, run.lake, table.path, lifecycle.Cancel); err != nil {
		return err
	}
	return errRestart
}

// deadLettersIn counts the records of a snapshot that the replacement could not apply.
func (table *silverTable) deadLettersIn(ctx context.Context, s *requested.Snapshot) (count int, err error) {
	states := table.run.letterStates
	if err := states.save(ctx); err != nil {
		return 0, err
	}
	all, err := states.index().Read(ctx, table.cfg.Name, time.Now())
	if err != nil {
		return 0, err
	}

	open := all.Open.Of(s.Topic)
	if open.Len() == 0 {
		return 0, nil
	}
	for p := range open.Without(all.State.Rebuilds[table.path].Applied).Places() {
		if s.Spans(&connectors.Record{Topic: p.Topic, Partition: p.Partition, Offset: p.Offset}) {
			count++
		}
	}

	return count, nil
}

// lacksRecords reports whether a bronze table has lost records since the beginning of a snapshot.
func lacksRecords(records *delta.Snapshot, s *requested.Snapshot) bool {
	for partition, begin := range bronze.Begins(records, s.Topic) {
		if begin > s.From[partition] {
			return true
		}
	}
	return slices.ContainsFunc(bronze.OpenGaps(records, s.Topic), func(g bronze.Gap) bool {
		return g.Table == "" && g.End > s.From[g.Partition]
	})
}
