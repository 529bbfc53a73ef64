package partitiontask

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/tableio"
)

func TestRecordsWaitInKafkaWhileTheirTableTakesNoRows(t *testing.T) {
	simulate(t, sinktest.NoBronze, func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1")
		r.start()
		r.StopWriters("s/a")
		r.send(1, "a2")
		r.send(1, "a3 a4")
		r.wantHealthy("waiting until s/a is rebuilt")
		expect.Equal(t, r.node.Stats().Topics[0].Partitions[1], sinktask.PartitionStats{Partition: 1, End: 4, Committed: 1, Merged: 1})
		expect.Equal(t, r.task.Watchdog.Progress().DueFor("1") > -time.Second, true)

		r.Must(admin.ResumeWriters(r.ctx, r.Snapshot("s/a").Table()))
		sinktest.Pass(2 * time.Second)
		r.WantRows("s/a", "1 2 3 4")
		r.wantHealthy("")
	})
}

func TestRecordsThatATableHasRefusedDoNotWaitForAnotherInterval(t *testing.T) {
	simulate(t, sinktest.NoBronze+sinktest.Billed+"commit.interval.ms= commit.cost.limit=1000", func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1")
		r.start()
		r.StopWriters("s/a")
		r.send(1, "a2")
		expect.Equal(t, r.task.Watchdog.Progress().Interval > time.Minute, true, "the cost limit applies")
		for began := time.Now(); r.task.Report().Waiting == "" && time.Since(began) < time.Hour; {
			sinktest.Pass(time.Second)
		}

		r.Must(admin.ResumeWriters(r.ctx, r.Snapshot("s/a").Table()))
		sinktest.Pass(10 * time.Second)
		r.WantRows("s/a", "1 2")
	})
}

func TestNoReaderLeavesBronzeBeforeSilverHasMergedIt(t *testing.T) {
	simulate(t, sinktest.Appended, func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1")
		r.start()
		r.Configure(sinktest.NoBronze)
		r.start(1) // Further readers would wait for a mutex, during which no simulated time passes.
		r.wantHealthy("waiting until silver has merged the records in bronze/t")
		expect.Equal(t, len(r.task.Watchdog.Progress().Held), 1)
		r.WantRows("s/a", "")
	})
}

func TestATaskTakesUpTheNewPropertiesWhenItsTableIsReplaced(t *testing.T) {
	simulate(t, sinktest.NoBronze, func(_ *testing.T, r *rig) {
		r.Produce("t", 1, "a1")
		r.start()
		r.Defer("s/a", "silver.filter=after.id>3")
		r.start()
		r.send(1, "a2")

		r.Edit("s/a", func(p rebuildlog.Properties) { p.SetDeferred(nil) })
		r.Commit("s/a", tableio.Step{App: rebuildlog.ReplacedApp + "dir", From: -1, To: 1})
		r.send(1, "a3 a4")
		r.WantRows("s/a", "1 2 4")
	})
}

func TestOnlyARecordThatFormerPropertiesRefuseIsTriedAgain(t *testing.T) {
	stop, deferred := tableio.Permanent(&apitypes.DeadLetterStop{}), deferral.Tables{"s/a": {}}

	expect.Equal(t, tableio.Transient(retryIfDeferred(stop, deferred)), true)
	expect.Equal(t, tableio.Transient(retryIfDeferred(stop, nil)), false)
	expect.Equal(t, tableio.Transient(retryIfDeferred(tableio.Permanent(kafka.ErrNoOffset), deferred)), false)
}

func TestNamesAreCheckedEverySecondWithoutRecords(t *testing.T) {
	simulate(t, sinktest.NoBronze, func(t *testing.T, r *rig) {
		var checks atomic.Int64
		r.node.NewNameCheck = func(*sinktask.TaskRun, *config.Sink, objstore.Bucket) (sinktask.NameCheck, error) {
			return func(context.Context, []silver.Batch) { checks.Add(1) }, nil
		}

		r.start()
		expect.Equal(t, checks.Load(), 2)
	})
}

func TestAllReadersWaitTogetherAndAskObjectStorageRarely(t *testing.T) {
	simulate(t, sinktest.Billed, func(t *testing.T, r *rig) {
		env, group := r.node.NewRun(sinktest.PartitionTask("t", 0, 1)).TaskRun, &sinktask.AppenderGroup{Lake: r.Lake}
		readers, began := []*partitionReader{{env: env, group: group}, {env: env, group: group, partition: 1}}, time.Now()

		waited := expect.Must(waitWhile(r.ctx, readers, func() (string, error) {
			if time.Now().After(began) {
				return "", nil
			}
			return "a reason", nil
		}))
		expect.Equal(t, []any{waited, time.Since(began), len(env.Watchdog.Progress().Held)}, []any{true, sinktask.RestingPoll / 4, 2})
		expect.Equal(t, readers[1].awaited.Load(), nil)
	})
}
