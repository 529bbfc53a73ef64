package sink

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
)

var _ class.Continuer = (*connector)(nil)

// Continue implements class.Continuer. Each table has a commit of its own, and a repeated call does what an error has left undone.
func (s *connector) Continue(ctx context.Context, n class.Node, o class.ContinueOptions) (class.Continued, error) {
	var done class.Continued
	if s.Format == events.Name {
		return done, class.Invalidf("connector %s reads the topic of an event store, whose events must keep their offsets: "+
			"`sluice events restore` recreates such a topic", s.Name)
	}

	tables, err := s.bronzeToContinue(ctx, n, o.Topic)
	if err != nil || len(tables) == 0 {
		return done, err
	}
	if err := s.catchUp(ctx, n, tables); err != nil {
		return done, err
	}

	cl, err := n.Kafka(ctx, s.ConsumerOverride)
	if err != nil {
		return done, err
	}
	names := slices.Sorted(maps.Keys(tables))
	topics, err := cl.Topics(ctx, names...)
	if err != nil {
		return done, err
	}

	for _, name := range names {
		i := slices.IndexFunc(topics, func(t kafka.Topic) bool { return t.Name == name })
		if i < 0 {
			done.Missing = append(done.Missing, name)
			continue
		}

		c := bronze.Continuation{Connector: s.Name, Topic: topics[i], Lossless: o.Lossless}
		began, err := s.continueTopic(ctx, n, cl, tables[name], c)
		if err != nil {
			return done, fmt.Errorf("continue on topic %s: %w", name, err)
		}
		if began {
			done.Topics = append(done.Topics, name)
		}
	}

	return done, nil
}

// bronzeToContinue returns the bronze table of a topic if it exists, or those of all topics if topic is empty.
func (s *connector) bronzeToContinue(ctx context.Context, n class.Node, topic string) (map[string]*delta.Snapshot, error) {
	if topic == "" {
		return s.bronzeOf(ctx, n)
	}
	table, err := layout.Of(s.Sink, topic).Progress(s.opener(ctx, n))
	if err != nil || table == nil {
		return nil, err
	}
	return map[string]*delta.Snapshot{topic: table}, nil
}

func (s *connector) continueTopic(
	ctx context.Context, n class.Node, cl *kafka.Client, table *delta.Snapshot, c bronze.Continuation,
) (began bool, err error) {
	if c.Topic.ID == "" {
		c.Restarted, err = s.endsBelowProgress(ctx, cl, table, c.Topic.Name)
		if err != nil {
			return false, err
		}
	}

	if !c.Needed(table) {
		return false, nil
	}

	began, err = bronze.BeginGeneration(ctx, table.Table(), c)
	if err != nil {
		return false, err
	}
	ReportGaps(n.Cluster.Reporter(s.Name, s.agreed.Version), s.Sink, table.Table().Cached(), c.Topic.Name, n.Cluster.Connectors)
	return began, nil
}

// endsBelowProgress reports whether a partition is shorter than what the table has read of it or is gone, or whether a task has found
// it so earlier.
func (s *connector) endsBelowProgress(ctx context.Context, cl *kafka.Client, table *delta.Snapshot, topic string) (bool, error) {
	if bronze.WasShortened(table, topic) {
		return true, nil
	}

	ends, err := class.EndsOf(ctx, cl, topic)
	if err != nil || len(ends) == 0 {
		return false, err
	}
	for partition, next := range bronze.KafkaOffsets(table, s.Name, topic) {
		if ends[partition].End < next {
			return true, nil
		}
	}

	return false, nil
}

// confirmSameTopic lets the tasks read a topic again that they have found shortened, if one of the requested offsets is the one that its
// partition has. That is how an operator says that the topic was not recreated. table is nil if the topic was never read.
func (s *connector) confirmSameTopic(ctx context.Context, table *delta.Snapshot, topic string, requested []class.Offset) error {
	if table == nil || !bronze.WasShortened(table, topic) {
		return nil
	}

	progress := bronze.KafkaOffsets(table, s.Name, topic)
	confirms := func(o class.Offset) bool { return o.Topic == topic && o.Next > 0 && o.Next == progress[o.Partition] }
	if !slices.ContainsFunc(requested, confirms) {
		return nil
	}
	return bronze.SetShortened(ctx, table.Table(), topic, bronze.CurrentBase(table, topic), false)
}

// onlyPrecedeGeneration reports whether it is unknown if the tables lack any records. That is for an operator to say, so no source is asked
// for a snapshot: a planned move to another Kafka cluster must not copy every table again.
func onlyPrecedeGeneration(gaps []bronze.Gap) bool {
	return !slices.ContainsFunc(gaps, func(g bronze.Gap) bool { return !g.PrecedesGeneration() && !g.OfCopies })
}
