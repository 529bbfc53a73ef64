package tabletask

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/sink/sinktask"
)

// A silver table that was deleted is created again from bronze. This file keeps the result from being taken for the table that was lost
// if bronze never had all of its rows.

// noteLostRows records a gap if the table is created in the place of one that had rows from an earlier bronze table.
func (table *silverTable) noteLostRows(ctx context.Context, bronzeTable *delta.Table) error {
	run := table.run
	if !bronze.Outlived(bronzeTable.Cached(), table.path) {
		return nil
	}

	topics := slices.DeleteFunc(bronze.Topics(bronzeTable.Cached()), func(topic string) bool { return !run.topics[topic] })
	if err := bronze.RecordSurvivorLost(ctx, bronzeTable, topics, table.path); err != nil {
		return err
	}
	for _, topic := range topics {
		sink.ReportGaps(run.env.Notices, run.cfg, bronzeTable.Cached(), topic, run.env.Runner.AllConnectors)
	}
	return nil
}

// noteSurvivor records in a bronze table that the table has rows from an earlier one at its path. turned reports that the Merger has just
// found that out. Otherwise an earlier run may have, which matters only if bronze lacks records.
func (table *silverTable) noteSurvivor(ctx context.Context, input *bronzeInput, bronzeTable *delta.Table, turned bool) error {
	if bronze.Outlived(bronzeTable.Cached(), table.path) {
		return nil
	}

	if !turned {
		if !bronze.HasHadGaps(bronzeTable.Cached()) {
			return nil
		}
		stored, err := delta.Open(ctx, table.run.lake, table.path)
		if err != nil || !progress.Of(stored.Cached(), table.run.cfg.Name).Restarted(input.path) {
			return err
		}
	}

	return bronze.RecordSurvivor(ctx, bronzeTable, table.path)
}

// noteOrigin keeps track of the rows that only the table has. It is called when the table begins to follow a bronze table.
func (table *silverTable) noteOrigin(ctx context.Context, input *bronzeInput, turned bool) error {
	bronzeTable := table.run.env.Runner.Tables.Opened(table.run.lake, input.path)
	switch {
	case bronzeTable == nil || table.state.Replacing() || !sinktask.TracksGaps(table.run.cfg):
		return nil
	case table.merger.hasTable:
		return table.noteSurvivor(ctx, input, bronzeTable, turned)
	}
	return table.noteLostRows(ctx, bronzeTable)
}

// noteShortBronze records a gap if a table begins with a bronze table that has lost its oldest records. A rebuild that loses nothing
// by that has none.
func (table *silverTable) noteShortBronze(ctx context.Context, input *bronzeInput) error {
	run := table.run
	bronzeTable := run.env.Runner.Tables.Opened(run.lake, input.path)
	if bronzeTable == nil {
		return nil
	}
	if bronze.DescribeBegins(bronzeTable.Cached()) == "" {
		return nil
	}

	if _, err := delta.Open(ctx, run.lake, table.path); err == nil && table.state.Replacing() {
		return nil // checkBronze has found that it loses nothing
	} else if err != nil && !errors.Is(err, delta.ErrNotTable) {
		return err
	}

	for _, topic := range bronze.Topics(bronzeTable.Cached()) {
		if !run.topics[topic] {
			continue
		}
		if err := bronze.RecordExpired(ctx, bronzeTable, topic, table.path); err != nil {
			return err
		}
		sink.ReportGaps(run.env.Notices, run.cfg, bronzeTable.Cached(), topic, run.env.Runner.AllConnectors)
	}

	return nil
}
