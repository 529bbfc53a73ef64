package partitiontask

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
)

// errWasReset interrupts a reader whose partition was reset while it was reading.
var errWasReset = errors.New("the offset of the partition was moved back")

// watchResets makes the readers of a topic without bronze carry out the reset that the undo of a rebuild stores while they run. It sends no
// requests unless one of the topic's tables has the notice of a rebuild.
func watchResets(readers []*partitionReader) {
	if len(readers) == 0 || readers[0].group.Output == nil {
		return
	}

	first := readers[0]
	env, interval := first.env, max(recheckInterval(first.group.Lake), time.Second)
	isOfTopic := func(k notice.Key) bool { return config.PathMatches(first.cfg.SilverTable(first.topic.Name), k.Table) }
	env.Polls.Repeat(interval, func(ctx context.Context) (time.Duration, error) {
		if slices.ContainsFunc(env.Notices.Keys(apitypes.KindRebuildRunning), isOfTopic) {
			interruptIfReset(ctx, readers)
		}
		return interval, nil
	})
}

// interruptIfReset interrupts the readers that do not know of the pending reset of their partition.
func interruptIfReset(ctx context.Context, readers []*partitionReader) {
	first := readers[0]
	connector, topic := first.cfg.Name, first.topic.Name
	t, err := first.env.Runner.Tables.Open(ctx, first.group.Lake, first.cfg.OffsetsTable(topic))
	if err != nil {
		first.env.Log.Debug("cannot check whether the offsets were moved back; trying again later", "error", err)
		return
	}

	offsets := t.Cached()
	cursors, ends := bronze.Cursors(offsets, connector, topic), bronze.KafkaOffsets(offsets, connector, topic)
	for _, p := range readers {
		interrupt := p.interrupt.Load()
		if interrupt != nil && cursors[p.partition] < ends[p.partition] && !p.writer.Load().IsBeingReset() {
			(*interrupt)(errWasReset)
		}
	}
}
