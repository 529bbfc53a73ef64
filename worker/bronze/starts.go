package bronze

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/tableio"
)

// opStoreStarts is the operation of a commit that only gives partitions their first progress.
const opStoreStarts = "STORE START OFFSETS"

// StoreStarts commits where those of some partitions begin that have no progress, and creates the table if necessary. choose returns
// Kafka's offset for one of them, or a negative number to leave it out. A Partition that has joined already must then call Reseek.
//
// The starts are ordinary progress (D1), so the next owner continues there even if no record has arrived.
func (a *Appender) StoreStarts(ctx context.Context, partitions []int32, choose func(partition int32) (int64, error)) error {
	t, err := a.opts.Tables.OpenOrCreate(ctx, a.opts.Bucket, a.opts.Path, a.createOptions())
	if err != nil {
		return err
	}

	before, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}
	if err := checkIsBronze(before); err != nil {
		return err
	}

	starts := map[int32]int64{}
	for _, id := range partitions {
		progress, err := ProgressOf(before, a.opts.Connector, a.opts.Topic, a.opts.TopicID, id)
		if err != nil {
			return err
		}
		if progress.Next >= 0 {
			continue
		}

		offset, err := choose(id)
		if err != nil {
			return err
		}
		if offset >= 0 {
			starts[id] = offset
		}
	}

	if len(starts) == 0 {
		return nil
	}

	return commitSteps(ctx, t, opStoreStarts, "the start offsets", func(s *delta.Snapshot) (steps []tableio.Step) {
		for _, id := range partitions {
			offset, chosen := starts[id]
			progress, err := ProgressOf(s, a.opts.Connector, a.opts.Topic, a.opts.TopicID, id)
			if chosen && err == nil && progress.Next < 0 { // otherwise another writer was faster, and its progress applies
				steps = append(steps, progress.Steps(progress.Base+offset)...)
			}
		}

		if len(steps) == 0 {
			return nil
		}
		return append(steps, a.progressSteps(&chunk{}, s)...) // the topic's id
	})
}
