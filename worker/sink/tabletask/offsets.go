package tabletask

import (
	"context"
	"errors"
	"strconv"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	silverprogress "sluice.io/sluice/worker/silver/table/progress"
)

// These progress keys store the rest of a bronze.Cursor, whose merged offsets are in silverprogress.OffsetKey. They move only during a
// backlog.
func settledKey(path string) string { return path + lakeformat.ProgressSettled }
func readKey(path string, p bronze.TopicPartition) string {
	return path + lakeformat.ProgressRead + p.Topic + ":" + strconv.Itoa(int(p.Partition))
}

func (run *tableRun) hasTopic(topic string) bool { return run.topics[topic] }

// storedCursor returns the position in a bronze table that the task or a table has stored. s is a version that has all its partitions.
func (run *tableRun) storedCursor(path string, s *delta.Snapshot, progress func(progressKey string) int64) *bronze.Cursor {
	c := bronze.NewCursor(run.cfg.Name, run.env.Task.Topics)
	c.Counted = max(0, progress(silverprogress.CountedKey(path)))
	c.Settled = max(0, progress(settledKey(path)))

	for topic := range run.topics {
		for partition := range bronze.Offsets(s, run.cfg.Name, topic) {
			p := bronze.TopicPartition{Topic: topic, Partition: partition}
			if next := progress(silverprogress.OffsetKey(path, topic, partition)); next > 0 {
				c.Merged[p] = next
			}
			if next := progress(readKey(path, p)); next > 0 {
				c.Read[p] = next
			}
		}
	}

	return c
}

// cursorBatches returns the batches that store a cursor. They leave out what has not moved, so a commit names only the partitions that
// it has records of.
func (run *tableRun) cursorBatches(path string, c *bronze.Cursor) (batches []silver.Batch) {
	add := func(progressKey string, value int64) {
		if value > max(0, run.router.progress(progressKey)) {
			batches = append(batches, silver.Batch{ProgressKey: progressKey, Version: value})
		}
	}

	for p, next := range c.Merged {
		add(silverprogress.OffsetKey(path, p.Topic, p.Partition), next)
	}
	for p, next := range c.Read {
		if next > c.Merged[p] {
			add(readKey(path, p), next)
		}
	}

	add(silverprogress.CountedKey(path), c.Counted)
	add(settledKey(path), c.Settled)
	return batches
}

// offsetsCurrent reports whether the stored offsets describe the version that an input has merged.
func (run *tableRun) offsetsCurrent(input *bronzeInput) bool {
	return run.router.progress(silverprogress.OffsetsVersionKey(input.path)) >= input.Merged.Load()
}

// withOffsets puts the batches that store the merged offsets before those of a step, so that one commit has both (D1).
func (run *tableRun) withOffsets(ctx context.Context, batches []silver.Batch) ([]silver.Batch, error) {
	var all []silver.Batch
	for _, input := range run.inputs {
		if input.table == nil || input.backlog != nil { // a backlog stores its own cursor
			continue
		}
		own, err := run.offsetBatches(ctx, input, batches)
		if err != nil {
			return nil, err
		}
		all = append(all, own...)
	}

	return append(all, batches...), nil
}

// offsetBatches returns the batches that store the offsets of an input after the whole versions among batches. They follow from the
// changes. Only if an earlier release has merged last are they read from bronze's log.
func (run *tableRun) offsetBatches(ctx context.Context, input *bronzeInput, batches []silver.Batch) ([]silver.Batch, error) {
	c := bronze.NewCursor(run.cfg.Name, run.env.Task.Topics)
	version := input.Merged.Load()
	current := run.offsetsCurrent(input)
	if !current {
		s, err := input.table.SnapshotAt(ctx, version)
		if err != nil && !errors.Is(err, delta.ErrVersionNotFound) {
			return nil, err
		}
		current = err == nil
		if current {
			c.Reach(s)
		}
	}

	for _, b := range batches {
		if b.ProgressKey != input.path {
			continue
		}
		version = max(version, b.Version)
		for _, end := range b.Pack.Ends() {
			p := bronze.TopicPartition{Topic: end.Topic, Partition: end.Partition}
			c.Merged[p] = max(c.Merged[p], end.Next)
		}
	}

	if len(c.Merged) > 0 {
		c.Settled = run.router.progress(silverprogress.CountedKey(input.path))
	}
	out := run.cursorBatches(input.path, c)
	if progressKey := silverprogress.OffsetsVersionKey(input.path); current && version > run.router.progress(progressKey) {
		out = append(out, silver.Batch{ProgressKey: progressKey, Version: version})
	}
	return out, nil
}
