package sinktask

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/tableio"
)

// beforeCreating keeps a new table from silently taking the place of one whose log was deleted.
func (o *output) beforeCreating(ctx context.Context, path string) error {
	dir, _, err := admin.ReadRebuild(ctx, o.lake, path)
	if err != nil {
		return err
	}
	if dir != "" {
		return tableio.Retry(fmt.Errorf("the log of %s is missing; waiting until its task has saved the rows that its rebuild has copied", path))
	}

	topics, err := o.topicsThatList(ctx, path)
	if len(topics) == 0 {
		return err
	}

	// Another node may have created and listed it since this one has looked.
	if _, err := delta.Open(ctx, o.lake, path); !errors.Is(err, delta.ErrNotTable) {
		return err
	}
	for _, topic := range topics {
		if err := o.env.RecordLostTable(ctx, o.lake, o.cfg, topic, path, nil); err != nil {
			return err
		}
	}
	return nil
}

// topicsThatList returns the topics without bronze that have fed the table at a path. It sends no request unless this one has.
func (o *output) topicsThatList(ctx context.Context, path string) ([]string, error) {
	if !slices.Contains(o.existingTables(), path) {
		return nil, nil
	}

	topics := []string{o.topic}
	for _, a := range o.env.Runner.assignments() {
		id := a.Task.ID
		isPeer := id.Kind == cluster.PartitionTask && id.Connector == o.cfg.Name && !slices.Contains(topics, id.Topic)
		if !isPeer || layout.Of(o.cfg, id.Topic).HasRawRecords() || !config.PathMatches(o.cfg.SilverTable(id.Topic), path) {
			continue
		}

		tables, err := layout.Of(o.cfg, id.Topic).Tables(layout.In(ctx, o.lake))
		if err != nil {
			return nil, err
		}
		if slices.Contains(tables, path) {
			topics = append(topics, id.Topic)
		}
	}

	return topics, nil
}

// RecordLostTable records and reports that the table at a path lacks records that a topic without bronze has passed. own are offsets that
// only the table has, or nil.
func (u *TaskRun) RecordLostTable(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic, path string,
	own map[int32]int64) error {
	offsets, err := u.Runner.Tables.Open(ctx, lake, cfg.OffsetsTable(topic))
	if errors.Is(err, delta.ErrNotTable) { // The topic has had no records.
		return nil
	}
	if err != nil {
		return err
	}

	newest, err := tableio.Update(ctx, offsets, func(s *delta.Snapshot, c *delta.Commit) (isNew bool, _ error) {
		ends := bronze.Offsets(s, cfg.Name, topic)
		for partition, end := range own {
			ends[partition] = max(ends[partition], end)
		}

		// If a reset is filling the table again, the partitions that it has already finished had no record for it.
		isRefilling := own == nil && bronze.IsBeingReset(s, topic)
		cursors, base := bronze.Cursors(s, cfg.Name, topic), bronze.CurrentBase(s, topic)
		maps.DeleteFunc(ends, func(partition int32, end int64) bool {
			return end == 0 || (isRefilling && base+cursors[partition] >= end)
		})

		for partition, end := range ends {
			gap := bronze.Gap{Topic: topic, Partition: partition, Table: path, End: end}
			for _, step := range gap.Steps(s, time.Now()) {
				c.Progress(step.App, step.From, step.To)
				isNew = true
			}
		}
		c.Info(delta.CommitInfo{Operation: "RECORD GAP"})
		return isNew, nil
	})
	if err != nil {
		return tableio.Retry(fmt.Errorf("record that %s has lost its rows: %w", path, err))
	}

	sink.ReportGaps(u.Notices, cfg, newest, topic, u.Runner.AllConnectors)
	return nil
}
