package sink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/sink/rebuild"
)

// prepareReset requests the rebuild of the silver tables that some topics feed, or refuses the reset of their offsets. tables has the
// bronze tables by topic.
//
// The requests are stored before the resets, so that no crash leaves a reset without its rebuild. A table's task then waits until the
// resets are carried out.
func (s *connector) prepareReset(ctx context.Context, n class.Node, tables map[string]*delta.Snapshot, topics []string) error {
	for _, topic := range topics {
		if tables[topic].Table().Path() != s.ProgressTable(topic) {
			return class.Invalidf("the offsets were not changed, because topic %s has not left its bronze table yet: resume the connector, wait "+
				"until it reads the topic, and stop it again", topic)
		}
	}

	// Without bronze, the partition tasks add the records that a table lacks, so it needs no rebuild.
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !layout.Of(s.Sink, topic).HasRawRecords() })
	silver, err := s.silverOf(ctx, n, tables, topics)
	if err != nil {
		return err
	}
	if err := s.rebuilder().CheckForReset(ctx, n, silver, topics); err != nil {
		return fmt.Errorf("the offsets were not changed, because moving them back rebuilds silver: %w", err)
	}

	for _, table := range silver {
		if _, err := rebuild.Start(ctx, n, s.agreed, table); err != nil {
			return err
		}
	}
	return nil
}

// restartIfResumed restarts the tasks if the connector was resumed during the request, since they look for a reset only when they start.
func (s *connector) restartIfResumed(ctx context.Context, n class.Node) error {
	now, err := n.Cluster.Connector(s.Name)
	if err != nil || now.Target == cluster.TargetStopped {
		return err
	}
	_, err = n.Cluster.Restart(ctx, s.Name, cluster.RestartOptions{IncludeTasks: true})
	return err
}

// silverOf returns the existing silver tables that some topics feed under the current configuration.
func (s *connector) silverOf(ctx context.Context, n class.Node, tables map[string]*delta.Snapshot, topics []string,
) (silver []*delta.Snapshot, err error) {
	paths := map[string]bool{}
	for _, topic := range topics {
		for _, path := range layout.Of(s.Sink, topic).PossibleTablesIn(tables[topic]) {
			paths[path] = true
		}
	}

	for _, path := range slices.Sorted(maps.Keys(paths)) {
		table, err := n.Snapshot(ctx, s.LakeURL, path)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return nil, err
		}
		silver = append(silver, table)
	}

	return silver, nil
}
