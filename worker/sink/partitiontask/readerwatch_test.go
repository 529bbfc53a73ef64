package partitiontask

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/task/idle"
)

func TestRecordsThatWaitForTheirCommitAreNoStall(t *testing.T) {
	simulate(t, "commit.interval.ms=40000", func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1")
		r.start()
		r.start()
		r.send(1, "a2 a3")
		r.wantHealthy("")
		progress := r.task.Watchdog.Progress()
		expect.Prints(t, progress.Reached, "map[0:0 1:1 2:0]")
		expect.Equal(t, progress.Interval, 40*time.Second)
		expect.Equal(t, progress.Held["1"].Round(2*time.Second), 6*time.Second)
		expect.Equal(t, r.node.Stats().Topics[0].Lag, 2)

		r.wantHealthy("")
		progress = r.task.Watchdog.Progress()
		expect.Prints(t, progress.Reached, "map[0:0 1:3 2:0]")
		expect.Equal(t, []any{progress.Interval, progress.Held["0"]}, []any{time.Duration(0), time.Duration(0)})
	})
}

func TestATaskIsStalledWhileTheLakeDoesNotAnswerForOnePartition(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.start()
		release := r.node.Requests.Block(storetest.Request.Changes)
		r.send(1, "a1")
		r.wantStalled(appending)
		expect.Contains(t, r.task.Report().Waiting, "the lake does not answer")

		release()
		sinktest.Pass(time.Second)
		r.wantHealthy("")
		r.wantStored("1:0")
	})
}

func TestATaskIsStalledWhileTheBrokerRefusesOnePartition(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Partitions: []int32{1}, Err: kerr.KafkaStorageError, Count: -1})
		r.start()
		r.wantStalled(reading)
		expect.Contains(t, r.task.Report().Waiting, "t-1")
	})
}

func TestTheCommitsOfOnePartitionDoNotHideTheStallOfAnother(t *testing.T) {
	simulate(t, sinktest.NoBronze, func(t *testing.T, r *rig) {
		r.Broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Partitions: []int32{1}, Err: kerr.KafkaStorageError, Count: -1})
		r.start()
		for began := time.Now(); time.Since(began) < 3*sinktest.StallAfter; {
			r.send(0, "a1")
		}

		expect.Equal(t, r.task.Watchdog.Check().Stalled, true, "the task is stalled")
	})
}

func TestRecordsWakeAnIdleTaskUntilTheyAreCommitted(t *testing.T) {
	simulate(t, "commit.interval.ms=32000", func(t *testing.T, r *rig) {
		r.node.Crowd()
		r.start(1)
		sinktest.Pass(idle.After)
		r.task.Watchdog.Begin()
		sinktest.Pass(time.Second)
		expect.Prints(t, r.task.Watchdog.Progress().Reached, "map[]", "an idle task does not report")

		r.send(1, "a1")
		expect.Equal(t, r.task.Watchdog.Progress().Interval, 32*time.Second)
		r.node.Requests.Fail(storetest.Write, "", errors.New("the lake is away"))
		sinktest.Pass(20 * time.Second)
		expect.Contains(t, r.task.Report().Waiting, "the lake is away")
		r.node.Requests.Unhook()
	})
}

func TestAnOpenTransactionHasANoticeUntilItEnds(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Produce("t", 2, "a1")
		producer := r.Broker.NewClient(kgo.TransactionalID("p"), kgo.TransactionTimeout(time.Minute))
		r.Must(producer.BeginTransaction())
		r.Must(producer.ProduceSync(r.ctx, broker.Rec("t", 2, "", "{}")).FirstErr())
		r.start()
		r.WantNotices("")

		r.wantHealthy("")
		r.WantNotices("transaction-open:t")
		n := r.Notice(kindTransactionOpen, "t")
		expect.Equal(t, []any{n.Subject, n.Standing, n.EndsWithConfig}, []any{"2", true, true})
		expect.Contains(t, n.Text, "at offset 1 of t-2 has been open for more than 12 seconds")
		expect.Contains(t, n.Repair, "abort --topic t --partition 2 --start-offset 1")

		r.Must(producer.EndTransaction(r.ctx, kgo.TryAbort))
		r.wantHealthy("")
		r.WantNotices("")
		expect.Equal(t, r.task.Watchdog.Progress().Reached["2"], 3)
	})
}

func TestTheNoticeOfATransactionEndsWithItAlthoughAnotherOneIsOpen(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Produce("t", 2, "a1")
		var producers []*kgo.Client
		for _, id := range []string{"first", "second"} {
			producer := r.Broker.NewClient(kgo.TransactionalID(id), kgo.TransactionTimeout(time.Minute))
			r.Must(producer.BeginTransaction())
			r.Must(producer.ProduceSync(r.ctx, broker.Rec("t", 2, "", "{}")).FirstErr())
			producers = append(producers, producer)
		}

		r.start(2)
		r.wantHealthy("")
		r.WantNotices("transaction-open:t")

		r.Must(producers[0].EndTransaction(r.ctx, kgo.TryAbort))
		sinktest.Pass(3 * time.Second)
		r.WantNotices("")
		r.wantHealthy("")
		expect.Contains(t, r.Notice(kindTransactionOpen, "t").Text, "at offset 2 of t-2")
	})
}
