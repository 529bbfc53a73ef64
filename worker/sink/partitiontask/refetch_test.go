package partitiontask

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestAResetFetchesTheMissingRecordsThatKafkaStillHas(t *testing.T) {
	simulate(t, latest, func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1 a2 a3")
		r.Produce("t", 2, "a4 a5")
		r.start()
		r.send(1, "a6")
		r.task.Stop()

		r.Reset("t", map[int32]int64{1: 0, 2: 1})
		r.trim(1, 1)
		release := r.node.Requests.Block(storetest.Request.Changes)
		r.start()
		progress := r.task.Watchdog.Progress()
		expect.Prints(t, slices.Sorted(maps.Keys(progress.Held)), "[1 2]", "new records wait on purpose")
		expect.Equal(t, progress.Interval, 0)

		release()
		r.wantHealthy("")
		expect.Equal(t, r.task.Report().Worked > 0, true)
		r.send(2, "a7")
		r.wantStored("1:1 1:2 1:3 2:1 2:2")
		expect.Prints(t, r.task.Watchdog.Progress().Reached, "map[0:0 1:4 2:3]")
	})
}

func TestRunningReadersCarryOutTheResetOfAnUndo(t *testing.T) {
	simulate(t, latest+sinktest.NoBronze+sinktest.ManyAppended, func(_ *testing.T, r *rig) {
		r.Produce("t", 2, "a1 a2")
		r.start()
		r.send(2, "a3")
		r.Reset("t", map[int32]int64{2: 1})

		for _, c := range []struct{ rebuilt, want string }{{"other/a", "3"}, {"s/a", "2 3"}} {
			r.Notices.Raise(notice.Notice{Key: apitypes.RebuildNoticeKey(apitypes.KindRebuildRunning, c.rebuilt)})
			sinktest.Pass(3 * time.Second)
			r.WantRows("s/a", c.want)
		}

		r.send(2, "a4")
		r.WantRows("s/a", "2 3 4")
	})
}

func TestAResetInterruptsOnlyTheReadersThatDoNotKnowOfIt(t *testing.T) {
	simulate(t, sinktest.NoBronze+sinktest.ManyAppended, func(t *testing.T, r *rig) {
		for partition := range int32(sinktest.Partitions) {
			r.node.Append("t", partition, "a1 a2")
		}
		r.Reset("t", map[int32]int64{0: 1})
		readers := r.joinReaders()
		r.Reset("t", map[int32]int64{2: 1})
		interruptIfReset(r.ctx, readers) // None has begun to read.

		causes := make([]error, len(readers))
		for i, p := range readers {
			interrupt := context.CancelCauseFunc(func(cause error) { causes[i] = cause })
			p.interrupt.Store(&interrupt)
		}

		interruptIfReset(r.ctx, readers)
		expect.Equal(t, causes, []error{nil, nil, errWasReset})
	})
}

func TestTheGroupOffsetOfAPartitionIsNotCorrectedDuringItsReset(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		r.node.Append("t", 0, "a1 a2")
		r.node.Append("t", 2, "a3 a4 a5")
		r.Reset("t", map[int32]int64{0: 1})
		readers := r.joinReaders()

		release := r.node.GroupOffsets.Own(readers[0].client, "connect-c", "t", []int32{0, 1, 2})
		completeOffsets(r.ctx, readers)
		release(r.ctx)
		r.wantGroupOffsets("map[2:3]")
	})
}

func TestATaskAwaitsNoCommitWhileOneOfItsReadersCarriesOutAReset(t *testing.T) {
	simulate(t, "commit.interval.ms=60000", func(t *testing.T, r *rig) {
		r.node.Append("t", 0, "a1")
		readers := r.joinReaders()
		batch := kafka.Batch{Next: 2, Records: []connectors.Record{{Topic: "t", Offset: 1}}}
		r.Must(readers[0].writer.Load().Add(r.ctx, batch))
		sinktest.Pass(time.Millisecond)
		expect.Equal(t, awaitedInterval(readers[0].group, readers) > 0, true)

		readers[2].refetching.Store(true)
		expect.Equal(t, awaitedInterval(readers[0].group, readers), 0)
	})
}
