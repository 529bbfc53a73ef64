package partitiontask

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/watchdog"
)

func TestATaskCopiesItsOwnPartitionsOnce(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Produce("t", 0, "a1")
		r.Produce("t", 1, "a2")
		r.Produce("t", 2, "a3 a4")
		r.start(1, 2)
		r.wantStored("1:0 2:0 2:1")
		r.wantGroupOffsets("map[1:1 2:2]")
		expect.Equal(t, r.task.Report().Worked > 0, true)

		r.Produce("t", 1, "a5")
		sinktest.Pass(100 * time.Millisecond)
		r.task.Stop()
		r.wantStored("1:0 1:1 2:0 2:1")
		r.wantGroupOffsets("map[1:2 2:2]")

		r.start()
		r.wantStored("0:0 1:0 1:1 2:0 2:1")
		r.wantHealthy("")
		r.WantNotices("")
	})
}

func TestTwoOwnersOfAPartitionStoreEachRecordOnce(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.start()
		r.Configure("commit.interval.ms=100")
		faster := r.NewNode("n2").Start(sinktest.PartitionTask("t", 1), Run)
		r.send(1, "a1")
		faster.Stop()

		r.send(1, "a2")
		r.wantStored("1:0 1:1")
		expect.Equal(t, r.node.RefusedCommits(), 1)
	})
}

func TestATaskThatIsStoppedWhileItOpensItsTableHasNotFailed(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		release := r.node.Requests.Block(func(storetest.Request) bool { return true })
		defer release()

		r.start()
		r.wantStalled(appending)
		r.task.Stop()
		r.wantStored("")
	})
}

func TestOnlyAStalledRunTakesItsAppenderWithIt(t *testing.T) {
	for cause, want := range map[error]bool{watchdog.ErrStalled: true, context.Canceled: false} {
		simulate(t, "", func(t *testing.T, r *rig) {
			r.start(0)
			r.node.Start(sinktest.PartitionTask("t", 1), Run).Kill(cause)
			r.send(0, "a1")
			expect.Equal(t, r.task.Report().HasEnded, want, cause)
		})
	}
}

func TestATaskThatHasFailedCanJoinTheSameAppenderAgain(t *testing.T) {
	simulate(t, "errors.tolerance=none", func(t *testing.T, r *rig) {
		r.node.Start(sinktest.PartitionTask("t", 0), Run)
		r.Produce("t", 1, "a1 { a2")
		r.start(1)
		expect.Error(t, r.task.Report().Err, "t/1@1")
		expect.Equal(t, tableio.Transient(r.task.Report().Err), false)

		r.EditLetters(func(s *deadletter.State) { s.Dismissed = sinktest.Places("t/1@1") })
		r.start(1)
		r.wantStored("1:0 1:1 1:2")
	})
}

func TestRecordsThatAnUncleanElectionHasReplacedFailTheTaskOnce(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1 a2")
		r.start(1)
		r.task.Stop()

		r.Broker.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			answer := request.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
			ends := []kmsg.OffsetForLeaderEpochResponseTopicPartition{{Partition: 1, EndOffset: 1}}
			answer.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "t", Partitions: ends}}
			return answer, nil, true
		})

		r.Produce("t", 1, "a3")
		r.start(1)
		expect.Equal(t, errors.Is(r.task.Report().Err, kafka.ErrTruncated), true, r.task.Report().Err)
		expect.Equal(t, strings.Contains(fmt.Sprint(r.task.Report().Err), "To skip ahead"), false)

		r.start(1)
		r.wantStored("1:0 1:1 1:2")
	})
}

func TestOnlyGroupOffsetsBehindTheTableAreCorrected(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		r.Produce("t", 1, "a1 a2")
		r.Produce("t", 2, "a3 a4 a5")
		r.start()

		client := r.client()
		for _, pause := range []time.Duration{firstOffsetCheck, 2 * firstOffsetCheck} {
			r.Must(client.MirrorOffsets(r.ctx, "connect-c", map[string]map[int32]int64{"t": {1: 9, 2: 1}}))
			sinktest.Pass(pause / 2)
			r.wantGroupOffsets("map[1:9 2:1]")
			sinktest.Pass(pause / 2)
			r.wantGroupOffsets("map[1:9 2:3]")
		}
	})
}

func TestPartitionsStopAndCommitAtTheLimitsOfARound(t *testing.T) {
	simulate(t, "transactions.source=db commit.interval.ms=60000", func(t *testing.T, r *rig) {
		limitTo := func(first, last int64) barrier.Report {
			return r.node.Round(r.ctx, barrier.Request{Sink: "c", Limits: barrier.Ends{"t": {1: {End: first}, 2: {End: last}}}})
		}

		r.Produce("t", 1, "a1 a2")
		r.Produce("t", 2, "a3 a4 a5")
		limitTo(1, 2)
		r.start(1, 2)
		r.wantStored("1:0 2:0 2:1")
		expect.Equal(t, len(r.task.Watchdog.Progress().Held), 2)

		limitTo(1, 3)
		r.start(1, 2)
		limitTo(2, 3)
		sinktest.Pass(time.Second)
		r.wantStored("1:0 1:1 2:0 2:1 2:2")
		expect.Equal(t, limitTo(2, 3).Empty, barrier.Ends{})
	})
}

func TestTheGroupOffsetsOfAQuietPartitionAreRenewed(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1")
		r.start(1)

		var commits atomic.Int64
		r.Broker.ControlKey(kmsg.OffsetCommit.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			commits.Add(1)
			return nil, nil, false
		})
		sinktest.Pass(10 * time.Minute)
		expect.Equal(t, commits.Load(), 1)
	})
}

func TestALargeBatchThatFindsNoMemoryIsFetchedAgainOnceThereIsSome(t *testing.T) {
	large := `a1,"text":"` + strings.Repeat("x", 600<<10) + `"`

	simulate(t, "commit.max.bytes=65536", func(t *testing.T, r *rig) {
		r.start(1)
		release := r.node.Requests.Block(storetest.Request.Changes)
		r.send(1, large)
		r.send(1, large)
		sinktest.Pass(2 * kafka.MaxReservation)

		var refetches atomic.Int64
		r.Broker.ControlKey(kmsg.Fetch.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
			for _, topic := range request.(*kmsg.FetchRequest).Topics {
				if topic.Partitions[0].FetchOffset == 1 {
					refetches.Add(1)
				}
			}
			return nil, nil, false
		})

		sinktest.Pass(2 * kafka.MaxReservation)
		expect.Equal(t, refetches.Load(), 0)

		release()
		r.wantHealthy("")
		r.wantStored("1:0 1:1")
		expect.Equal(t, refetches.Load() > 0, true)
	})
}

func TestTheBacklogOfAPartitionThatStartsLateWaitsForNoInterval(t *testing.T) {
	simulate(t, sinktest.Billed+"commit.cost.limit=1000", func(t *testing.T, r *rig) {
		r.send(0, "a1")
		r.send(1, "a2")
		r.start(0)
		r.wantStored("0:0")

		r.node.Start(sinktest.PartitionTask("t", 1, 2), Run)
		sinktest.Pass(3 * time.Second)
		r.wantStored("0:0 1:0")

		r.send(1, "a3") // New records obey the limit, even the first of a partition.
		r.send(2, "a4")
		r.wantStored("0:0 1:0")
	})
}
