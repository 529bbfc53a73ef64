package controlplane

import (
	"context"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
)

// The topics of a path such as silver/${table} share one flow, and only a table itself shows which of them have fed it.

// WatchFeeds looks for new inputs every feedsPoll. While their flow has a problem, it reads them again after feedsAge.
const feedsPoll, feedsAge = 2 * time.Second, 30 * time.Second

// feedsOf returns the bronze tables and the topics that have fed a table.
func feedsOf(s *delta.Snapshot) []string {
	_, merged, _ := silver.MergedVersions(s) // Only a silver table has any.
	return slices.AppendSeq(slices.Collect(maps.Keys(merged)), maps.Keys(silver.AppendedOffsets(s)))
}

// WatchFeeds tells the graph what has fed such tables, if other connectors read them. It runs until ctx ends.
func (cs *Connectors) WatchFeeds(ctx context.Context) error {
	var known lineage.Feeds
	var renewedAt time.Time
	for delay.Sleep(ctx, feedsPoll) {
		isOld := time.Since(renewedAt) > feedsAge
		if isOld {
			renewedAt = time.Now()
		}
		known = cs.readFeeds(ctx, known, isOld)

		cs.graphs.mu.Lock()
		cs.graphs.feeds = known
		cs.graphs.mu.Unlock()
	}

	return nil
}

// readFeeds returns the successor of known. A table that cannot be read has no feeds there, so all topics of its flow count.
func (cs *Connectors) readFeeds(ctx context.Context, known lineage.Feeds, isOld bool) lineage.Feeds {
	all := cs.Cluster.Connectors()
	if len(all) < 2 || !slices.ContainsFunc(all, cs.sharesTask) { // Building a graph costs more.
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, feedsAge)
	defer cancel()

	g, feeds := cs.recentGraph(), lineage.Feeds{}
	for _, c := range all {
		for _, input := range uncertainInputs(g, c.Name) {
			if w := g.Writer(input); w != nil && w.Matches != nil {
				feeds[input] = nil
			}
		}
	}

	for input := range feeds {
		former, isKnown := known[input]
		if isKnown && (!isOld || g.Condition(g.Writer(input).Output).Health == cluster.HealthOK) {
			feeds[input] = former
		} else if s, err := cs.Snapshot(ctx, input.Lake, input.Path); err == nil {
			feeds[input] = feedsOf(s)
		}
	}
	return feeds
}

func (cs *Connectors) sharesTask(c cluster.Connector) bool {
	tasks, _ := cs.Cluster.Tasks(c.Name) // There are none if it was deleted meanwhile.
	return slices.ContainsFunc(tasks, func(t cluster.Task) bool { return len(t.Topics) > 1 && layout.TaskHasManyTables(t.ID) })
}
