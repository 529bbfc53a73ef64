package tabletask

import (
	"context"
	"errors"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
)

// errSplit ends the work of a run whose topic was split. The leader replaces its task.
var errSplit = errors.New("the topic has several source tables, and each gets its own silver table")

// splitTopics has the cluster split the topics in which some batches show several source tables (config.Sink.Split), and then returns
// errSplit. A table keeps its topics, unless only records such as dead letters have created it. So does any table while the cluster can
// return to a release that cannot split them.
func (run *tableRun) splitTopics(ctx context.Context, batches []silver.Batch) error {
	table := run.router.singleTable()
	if table == nil || table.merger == nil || table.merger.rebuilding {
		return nil
	}
	if s, isKnown := table.merger.Final(); table.merger.hasTable && !(isKnown && silver.IsBlank(s)) {
		return nil
	}

	var topics []string
	for _, batch := range batches {
		if batch.Pack == nil {
			continue
		}

		for c := range batch.Pack.Templates() {
			if !slices.Contains(topics, c.Record.Topic) && run.cfg.NeedsSplit(c) {
				topics = append(topics, c.Record.Topic)
			}
		}
	}

	coord := run.env.Runner.Options.Ownership
	if len(topics) == 0 || cluster.RollbackWindowOf(coord).IsNarrowedBy(cluster.SplitVersion) || !coord.CanRequire(cluster.SplitVersion) {
		return nil
	}

	for _, topic := range topics {
		run.env.Log.Info("each source table in the topic gets its own silver table", "topic", topic)
		if err := coord.SplitTopic(ctx, run.cfg.Name, topic); err != nil {
			return err
		}
	}
	return errSplit
}

// withSplitTopics returns o.Config with the splits that its table shows, which a client cannot tell from the connector's properties. The
// keys of inputs are the paths of the table's bronze tables.
func withSplitTopics(ctx context.Context, o sinktask.WhyOptions, inputs map[string]int64) (*config.Sink, error) {
	var topics []string
	err := layout.ReadAll(ctx, o.Lake, slices.Collect(maps.Keys(inputs)), func(_ string, records *delta.Snapshot) {
		if slices.Contains(layout.MarkedTables(records), o.Table) {
			topics = append(topics, bronze.Topics(records)...)
		}
	})
	if err != nil {
		return nil, err
	}
	return o.Config.SplitFor(o.Table, topics)
}
