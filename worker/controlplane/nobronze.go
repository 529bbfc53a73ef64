package controlplane

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
)

// The lineage graph shows which tables a connector writes now. For a sink with bronze.enabled=false, listing and dropping tables must know
// two more things: the bronze table that it may have had before, and the silver tables that its offsets table has recorded.

// directTopic is a topic that a sink reads with bronze.enabled=false.
type directTopic struct {
	name string
	sink *config.Sink
}

// directTopics returns those of a connector. It parses the configuration only if there are any.
func (cs *Connectors) directTopics(g *lineage.Graph, c cluster.Connector) (topics []directTopic) {
	var names []string
	for _, f := range g.Flows(c.Name) {
		// A flow is one output of a connector with its inputs. A silver table whose inputs are all topics has no bronze table.
		readsTable := slices.ContainsFunc(f.Inputs, func(input lineage.Place) bool { return !input.IsTopic() })
		if f.Kind == lineage.SilverClaim && !readsTable {
			names = append(names, f.Topics()...)
		}
	}

	if len(names) == 0 {
		return nil
	}

	cfg, err := config.Parse(c.Named().Config, cs.Defaults.ForTasks())
	if err != nil { // it is not a sink, or its tasks report the error
		return nil
	}
	for _, name := range names {
		if !layout.Of(cfg, name).HasRawRecords() {
			topics = append(topics, directTopic{name, cfg})
		}
	}

	return topics
}

// formerBronze returns the place of the bronze table that the topic had, if it was ever read with one.
func (t directTopic) formerBronze() lineage.Place {
	return lineage.Place{Lake: t.sink.LakeURL, Path: t.sink.BronzeTable(t.name)}
}

// hasSwitchedOff reports whether a connector has left a bronze table behind by setting bronze.enabled=false.
func (cs *Connectors) hasSwitchedOff(g *lineage.Graph, c cluster.Connector, place lineage.Place) bool {
	return slices.ContainsFunc(cs.directTopics(g, c), func(t directTopic) bool { return t.formerBronze() == place })
}

// markDirect notes the tables among which a topic without bronze is divided.
func (l *tableList) markDirect(ctx context.Context, topic directTopic) error {
	if !layout.Of(topic.sink, topic.name).HasManyTables() || l.down[topic.sink.LakeURL] != nil {
		return nil
	}

	s, err := l.cs.Snapshot(ctx, topic.sink.LakeURL, topic.sink.OffsetsTable(topic.name))
	if errors.Is(err, delta.ErrNotTable) || isUnreadableLog(err) { // the tasks report the damage
		return nil
	}
	if err != nil {
		return err
	}

	for _, path := range layout.MarkedTables(s) {
		l.marked = append(l.marked, lineage.Place{Lake: topic.sink.LakeURL, Path: path})
	}
	return nil
}

// checkSwitched refuses to drop the former bronze table of a connector until that has taken the last records and the offsets from it.
func (cs *Connectors) checkSwitched(ctx context.Context, d *dropping, c cluster.Connector) error {
	for _, topic := range cs.directTopics(d.graph, c) {
		if !d.is(topic.formerBronze()) {
			continue
		}

		offsets, err := delta.Open(ctx, d.lake, topic.sink.OffsetsTable(topic.name))
		if err != nil && !errors.Is(err, delta.ErrNotTable) {
			return err
		}
		// The offsets table has no rows. It is in use once it has taken over the topic's offsets from bronze.
		if offsets == nil || !bronze.IsInUse(offsets.Cached()) {
			return cluster.Errorf(cluster.ErrConflict, "connector %s still needs %s, until it has merged the last records from it. Let it run, "+
				"and repeat the command: `%s` shows its state", c.Name, d.place.Path, notice.Command("sluice", "connector", "status", c.Name))
		}
	}

	return nil
}
