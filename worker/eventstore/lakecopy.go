package eventstore

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/eventstore/aggregate"
	"sluice.io/sluice/worker/tableio"
)

// lakeCopy is what the lake has of a store's topic. A table that does not exist is nil.
type lakeCopy struct {
	c              *connector
	bronze, events *delta.Snapshot
}

// readLake reads the tables of the store with open. They must be read before the ends of the topic are, which only grow.
func (c *connector) readLake(ctx context.Context, open func(ctx context.Context, path string) (*delta.Table, error)) (*lakeCopy, error) {
	cfg, err := c.Sink(c.agreed.Config, "", c.defaults)
	if err != nil {
		return nil, tableio.Permanent(err)
	}

	l := &lakeCopy{c: c}
	reads := guard.New() // Commands wait for both when their partition has moved.
	for path, s := range map[string]**delta.Snapshot{cfg.BronzeTable(c.Topic): &l.bronze, c.Path: &l.events} {
		reads.Go(func() error {
			t, err := open(ctx, path)
			if errors.Is(err, delta.ErrNotTable) {
				return nil
			}
			if err == nil {
				*s = t.Cached()
			}
			return err
		})
	}

	if err := reads.Wait(); err != nil {
		return nil, fmt.Errorf("compare topic %s with the lake: %w", c.Topic, err)
	}
	return l, nil
}

func (l *lakeCopy) tables() (out []*delta.Snapshot) {
	for _, s := range []*delta.Snapshot{l.bronze, l.events} {
		if s != nil {
			out = append(out, s)
		}
	}
	return out
}

// next returns the offset up to which the lake has read a partition.
func (l *lakeCopy) next(partition int32) (next int64) {
	for _, s := range l.tables() {
		if p, err := bronze.ProgressOf(s, l.c.Name, l.c.Topic, "", partition); err == nil {
			next = max(next, p.Next)
		}
	}
	return next
}

// isOf reports whether the lake has read the topic with an id, and not an earlier one of its name.
func (l *lakeCopy) isOf(topicID string) bool {
	for _, s := range l.tables() {
		if _, err := bronze.ProgressOf(s, l.c.Name, l.c.Topic, topicID, 0); err != nil {
			return false
		}
	}
	return true
}

// whole reports whether bronze has a row for each offset that the lake has read, so that it began at 0.
func (l *lakeCopy) whole() bool {
	if l.bronze == nil {
		return false
	}
	rows, _ := l.bronze.NumRecords()
	for p := range l.c.Partitions {
		rows -= l.next(p)
	}
	return rows >= 0
}

// otherTopic returns an error if the event table was filled from a topic with another name.
func (l *lakeCopy) otherTopic() error {
	if l.events == nil || l.events.NumFiles() == 0 || len(bronze.Offsets(l.events, l.c.Name, l.c.Topic)) > 0 {
		return nil
	}
	return fmt.Errorf("table %s has events that did not come from topic %s, so the event store would not know their aggregates: set "+
		"events.topic to its previous value. To start without these events, change events.path", l.c.Path, l.c.Topic)
}

// check returns an error if the store must not use a topic at all.
func (l *lakeCopy) check(topic kafka.Topic) error {
	if !l.isOf(topic.ID) {
		return fmt.Errorf("topic %s "+phrase.Recreated+", and does not contain the events of table %s; %s", l.c.Topic, l.c.Path,
			aggregate.RestoreAdvice(l.c.Name))
	}
	return l.otherTopic()
}

// restoreAdvice replaces the error of a reader that has found records missing, whose way out is that of a sink.
func (c *connector) restoreAdvice(err error) error {
	for _, loss := range []error{bronze.ErrTopicChanged, kafka.ErrTopicRecreated, kafka.ErrEndBelow, kafka.ErrTruncated,
		kafka.ErrRetentionLoss} {
		if errors.Is(err, loss) {
			return tableio.Permanent(fmt.Errorf("topic %s has lost records (%w); %s", c.Topic, loss, aggregate.RestoreAdvice(c.Name)))
		}
	}
	return err
}
