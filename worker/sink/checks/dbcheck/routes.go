package dbcheck

import (
	"context"
	"errors"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

// This file relates topics to the tables of the database. The name of a topic shows its table, unless Debezium has a router.

var errShared = errors.New("a router of Debezium sends the rows of several tables to its topic")

// refuseShared rules out the comparison of tables that have the same topic.
func refuseShared(tables []table) {
	counts := map[string]int{}
	for _, t := range tables {
		counts[t.silver.Topic]++
	}

	for i, t := range tables {
		if counts[t.silver.Topic] > 1 {
			tables[i].Unreadable = &capture.Finding{Table: t.ID, Text: errShared.Error()}
		}
	}
}

// noteRoutes remembers the tables of routed topics, whose names may not show them. The caller holds c.mu.
func (c *Checker) noteRoutes(tables []table) {
	if c.Sink.Debezium.Router == nil {
		c.state.Routes = nil
		return
	}

	if c.state.Routes == nil {
		c.state.Routes = map[string]capture.TableID{}
	}
	for _, t := range tables {
		c.state.Routes[t.silver.Topic] = t.ID
	}
}

// tableIn returns the table whose changes Debezium sends to a topic, or has sent there.
func (c *Checker) tableIn(topic string) (id capture.TableID, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.state != nil {
		id, ok = c.state.Routes[topic]
	}
	if !ok {
		id.Schema, id.Name, ok = c.Sink.Debezium.TableIn(topic)
	}
	return id, ok && c.Sink.Debezium.Topic(id.String()) == topic
}

// unlistedTables returns the tables whose topics the sink merges although its copy of Debezium's lists, which may be outdated, omits them.
func (c *Checker) unlistedTables(ctx context.Context) (map[capture.TableID]bool, error) {
	topics, err := c.stream.topics(ctx)
	tables := map[capture.TableID]bool{}
	for _, topic := range topics {
		if id, isTable := c.tableIn(topic); isTable && c.merges(topic) && !c.source.Wants(id) {
			tables[id] = true
		}
	}
	return tables, err
}

// hasChanges reports whether Debezium writes changes of rows or of tables to a topic.
func (c *Checker) hasChanges(topic string) bool {
	_, isTable := c.tableIn(topic)
	return (isTable && topic != c.Sink.Debezium.HeartbeatTopic()) || topic == c.Sink.Debezium.SchemaTopic()
}

// updateRoutes forgets deleted topics, and learns from their records the tables that no survey has returned, such as partitions.
func (p *poller) updateRoutes(ctx context.Context, tables []table) error {
	if p.Sink.Debezium.Router == nil {
		return nil
	}
	topics, err := p.stream.topics(ctx)
	if err != nil {
		return err
	}

	isDeleted := func(topic string) bool { return !slices.Contains(topics, topic) && !hasTopic(tables, topic) }
	maps.DeleteFunc(p.sampled, func(topic string, _ bool) bool { return isDeleted(topic) })
	p.update(func() {
		maps.DeleteFunc(p.state.Routes, func(topic string, _ capture.TableID) bool { return isDeleted(topic) })
	})

	for _, topic := range topics {
		if p.sampled[topic] || p.hasChanges(topic) || !p.merges(topic) {
			continue
		}

		offsets, err := p.stream.offsets(ctx, topic)
		if err != nil { // The topic may be another connector's, and its own task reports that it cannot be read.
			continue
		}
		last, err := p.stream.sample(ctx, topic, offsets)
		if err != nil {
			return err
		}

		p.sampled[topic] = offsets.records() > 0
		if last.topicPrefix == p.source.TopicPrefix {
			p.update(func() { p.state.Routes[topic] = last.table })
		}
	}

	return nil
}

func hasTopic(tables []table, topic string) bool {
	return slices.ContainsFunc(tables, func(t table) bool { return t.silver.Topic == topic })
}
