package partitiontask

import (
	"context"
	"slices"

	"sluice.io/sluice/worker/source/pipe"
)

// storeLateStarts stores, in one commit, the starts that auto.offset.reset chooses for the partitions of a task. Such a start depends on
// the time, so an owner that chose it again would skip the records that have arrived meanwhile. What is not stored here is left to
// partitionReader.chooseStart, which also reports the errors.
func storeLateStarts(ctx context.Context, readers []*partitionReader) {
	if len(readers) == 0 {
		return
	}
	first := readers[0]
	if !first.client.BeginsLate() || pipe.For(first.client, first.topic) != nil {
		return
	}

	partitions := first.env.Task.Partitions
	err := first.group.Appender.StoreStarts(ctx, partitions, func(id int32) (int64, error) {
		p := readers[slices.Index(partitions, id)]
		from, err := p.client.Begin(ctx, p.topic.Name, id)
		if err != nil {
			return 0, err
		}
		if start, err := p.classifyStart(ctx, from); err != nil || start != noGap {
			return -1, err
		}
		return from, nil
	})
	if err != nil {
		first.env.Log.Debug("cannot store the start offsets of all partitions at once", "error", err)
	}
}
