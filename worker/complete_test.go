package worker

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/health"
)

// The layers are indexes of observedNode.tasks.
const (
	bronzeLayer = iota
	silverLayer
	goldLayer
)

// asOf returns the time as of which the table of a layer is complete.
func (n *observedNode) asOf(layer int) time.Time {
	id := n.tasks[layer].ID
	tasks := n.observer.CorrectStatus(expect.Must(n.Status(id.Connector))).Tasks
	return tasks[slices.IndexFunc(tasks, func(t cluster.TaskStatus) bool { return t.ID == id })].Complete.AsOf
}

// wantCompleteUpTo fails unless the first layers are complete as of a time, and the others have an earlier one.
func (n *observedNode) wantCompleteUpTo(layers int, at time.Time) {
	n.t.Helper()
	for layer := range n.tasks {
		if asOf := n.asOf(layer); asOf.IsZero() || asOf.Before(at) != (layer >= layers) {
			n.t.Fatalf("%d layers should be complete as of %v, but the time of layer %d is %v", layers, at, layer, asOf)
		}
	}
}

// insertAndNote inserts a row, and returns a time at which it could be read.
func (n *observedNode) insertAndNote() time.Time {
	n.insert(1)
	pass(time.Millisecond)
	return time.Now()
}

// restartObserver replaces the Observer. If withPeer is set, the reports have the times of the former one.
func (n *observedNode) restartObserver(withPeer bool) {
	former := n.observer
	ask := func(ctx context.Context, node string) (health.Report, error) {
		report, err := n.ask(ctx, node)
		if withPeer {
			report.Times = former.Times()
		}
		return report, err
	}

	newer := health.New(health.Options{Node: n.access, Defaults: n.rt.opts.Defaults, Ask: ask, StallAfter: n.rt.opts.StallAfter})
	go func() { _ = newer.Run(n.ctx) }() // it returns nil, and synctest waits for it
	n.observer = newer
	synctest.Wait()
}

func TestTheTimeOfATableWaitsForItsRecords(t *testing.T) {
	t.Parallel()
	for layer, name := range []string{"bronze", "silver", "gold"} {
		observe(t, name, func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"))
			n.catchUp()
			n.run(n.tasks[layer])
			sent := n.insertAndNote()
			pass(25 * time.Second)
			n.wantCompleteUpTo(layer, sent)

			n.run()
			pass(15 * time.Second)
			n.wantCompleteUpTo(len(n.tasks), sent)
		})
	}

	observe(t, "a partition without a task", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		expect.Must(kadm.NewClient(n.producer).UpdatePartitions(n.ctx, 3, topic))
		n.must(n.newProducer().ProduceSync(n.ctx, order(2, 7, 7)).FirstErr())
		pass(time.Millisecond)
		sent := time.Now()
		pass(25 * time.Second)
		n.wantCompleteUpTo(0, sent)
	})

	for name, layers := range map[string]int{ordersTable: silverLayer, "silver/other": goldLayer + 1} {
		observe(t, "a topic without a task, for "+name, func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"), "topics", topic+",late", "topic.override.late.silver.path", name)
			n.catchUp()
			n.must(n.broker.CreateTopic("late", 1, nil))
			n.must(n.producer.ProduceSync(n.ctx, broker.Rec("late", 0, "", "{}")).FirstErr())
			pass(time.Millisecond)
			sent := time.Now()
			pass(25 * time.Second)
			n.wantCompleteUpTo(layers, sent)
		})
	}
}

func TestTransactionMarkersWithdrawNoTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"), "consumer.override.isolation.level", "read_committed", "commit.interval.ms", "8000")
		producer := n.newProducer(kgo.TransactionalID("p"))
		for range 5 {
			n.must(producer.BeginTransaction())
			n.insertWith(producer, 1)
			n.must(producer.EndTransaction(n.ctx, kgo.TryCommit))
			for range 20 {
				before := n.asOf(silverLayer)
				pass(time.Second)
				expect.Equal(t, before.IsZero() || n.asOf(silverLayer).Before(before), false)
			}
		}
	})
}

func TestAnOpenTransactionHoldsTheTimeButMakesNoTableBehind(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) (n *observedNode, producer *kgo.Client, sent time.Time) {
		n = startObservedNode(t, mem.New("lake"))
		n.catchUp()
		producer = n.newProducer(kgo.TransactionalID("p"), kgo.TransactionTimeout(10*time.Minute))
		n.must(producer.BeginTransaction())
		n.insertWith(producer, 1)
		return n, producer, n.insertAndNote() // Another producer has committed this row, but nobody can read it.
	}

	for name, end := range map[string]kgo.TransactionEndTry{"commit": kgo.TryCommit, "abort": kgo.TryAbort} {
		observe(t, name, func(t *testing.T) {
			n, producer, sent := start(t)
			n.staysOK(4*time.Minute, func() { n.must(n.producer.ProduceSync(n.ctx, order(1, 900, 900)).FirstErr()) })
			n.restartObserver(true)
			n.staysOK(2*time.Minute, nil)
			n.wantCompleteUpTo(0, sent)
			status := n.observer.CorrectStatus(expect.Must(n.Status("c")))
			expect.Contains(t, status.Tasks[silverLayer].Complete.Awaited, "open transaction in topic "+topic)

			n.must(producer.EndTransaction(n.ctx, end))
			n.staysOK(20*time.Second, nil)
			n.wantCompleteUpTo(len(n.tasks), sent)
		})
	}

	observe(t, "a table that lacks readable records is still behind", func(t *testing.T) {
		n, _, _ := start(t)
		n.run(n.tasks[silverLayer])
		n.must(n.producer.ProduceSync(n.ctx, order(1, 900, 900)).FirstErr())
		pass(2 * time.Minute)

		tasks := n.observer.CorrectStatus(expect.Must(n.Status("c"))).Tasks
		expect.Equal(t, []bool{tasks[bronzeLayer].Complete.Behind, tasks[silverLayer].Complete.Behind}, []bool{false, true})
	})
}

func TestAPausedSinkLosesItsTimeWithItsTopic(t *testing.T) {
	t.Parallel()
	for name, isAgreed := range map[string]bool{"only Kafka has the new ID": false, "the leader has found the new ID": true} {
		observe(t, name, func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"))
			agreeOnID := func() {
				client := expect.Must(n.access.Kafka(n.ctx, nil))
				id := expect.Must(client.Topics(n.ctx, topic))[0].ID
				n.agreed.Store(&cluster.Topic{Name: topic, ID: id, Partitions: 2})
			}

			agreeOnID()
			n.catchUp()

			n.set(func() {
				n.conns = slices.Clone(n.conns)
				n.conns[0].Target = cluster.TargetPaused
			})
			paused := time.Now()
			pass(20 * time.Second)
			n.wantCompleteUpTo(len(n.tasks), paused)

			expect.Must(kadm.NewClient(n.producer).DeleteTopic(n.ctx, topic))
			n.must(n.broker.CreateTopic(topic, 2, nil))
			n.insertWith(n.newProducer(), 1) // The new topic ends at the same offset as the old one.
			if isAgreed {
				agreeOnID()
				n.restartObserver(false)
			}

			pass(30 * time.Second)
			for layer := range n.tasks {
				expect.Equal(t, n.asOf(layer), time.Time{})
			}
		})
	}
}

func TestAGoldTableWithTheNewestRowsHasTheTimeOfItsInput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.run(n.tasks[goldLayer])
		n.set(func() {
			n.conns = slices.Clone(n.conns)
			n.conns[1] = withProperty(n.conns[1], "gold.interval.ms", "3600000")
		})
		n.run()

		pass(10 * time.Minute)
		expect.Equal(t, n.asOf(goldLayer), n.asOf(silverLayer))

		n.catchUp() // After this change it rests for its interval.
		sent := n.insertAndNote()
		n.staysOK(10*time.Minute, nil)
		n.wantCompleteUpTo(goldLayer, sent)
	})
}

func TestAGoldTableGetsNoTimeFromASinkThatTheNodeCannotLoad(t *testing.T) {
	t.Parallel()
	for name, failed := range map[string]string{"other nodes can": "", "no node can": "c"} {
		observe(t, name, func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"))
			n.catchUp()
			n.failed.Store(&failed)
			n.set(func() {
				n.conns = slices.Clone(n.conns)
				n.conns[0] = withProperty(n.conns[0], "silver.columns.mask.salt", "${env:SLUICE_TEST_UNSET_SALT}")
			})
			pass(10 * time.Second)

			sent := n.insertAndNote()
			pass(5 * time.Minute)
			expect.Equal(t, n.asOf(goldLayer).Before(sent), true)
		})
	}
}

// The sink called forgotten has a task for another table. A stop has cleared the tasks of the other sink, so any table may be its own.
func TestAFailedSinkHoldsUpOnlyTheGoldTablesWhoseInputsItMayWrite(t *testing.T) {
	t.Parallel()
	for name, getsTime := range map[string]bool{"forgotten": true, "cleared": false} {
		observe(t, name, func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"))
			n.catchUp()

			// Without its sink, the silver table is like one that another program writes.
			failed := connector(name, "silver.columns.mask.salt", "${env:SLUICE_TEST_UNSET_SALT}")
			n.failed.Store(&failed.Name)
			n.run(n.tasks[goldLayer])
			n.set(func() { n.conns = []cluster.Connector{failed, n.conns[1]} })
			pass(10 * time.Second)

			began := time.Now()
			pass(5 * time.Minute)
			expect.Equal(t, n.asOf(goldLayer).After(began), getsTime)
		})
	}
}

func withProperty(c cluster.Connector, key, value string) cluster.Connector {
	c.Config = maps.Clone(c.Config)
	c.Config[key] = value
	c.Version++
	return c
}

func TestANodeThatStartsWhileRecordsWait(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) (n *observedNode, sent time.Time) {
		n = startObservedNode(t, mem.New("lake"), "commit.interval.ms", "120000")
		n.insert(1)
		pass(5 * time.Minute)
		n.insert(1)
		pass(10 * time.Second)
		return n, n.insertAndNote()
	}

	observe(t, "takes over the times of others", func(t *testing.T) {
		n, sent := start(t)
		n.restartObserver(true)
		n.wantCompleteUpTo(0, sent)
		n.staysOK(5*time.Minute, nil)
	})

	observe(t, "calls no table ok if nobody knows them", func(t *testing.T) {
		n, sent := start(t)
		n.restartObserver(false)
		pass(10 * time.Second)
		expect.Equal(t, n.asOf(silverLayer), time.Time{})
		expect.Contains(t, n.traces()[n.tasks[bronzeLayer].ID], "does not know yet")

		pass(3 * time.Minute)
		n.wantCompleteUpTo(len(n.tasks), sent)
		n.staysOK(time.Minute, nil)
	})

	observe(t, "calls a table behind if it gets no time", func(t *testing.T) {
		n, _ := start(t)
		n.run(n.tasks[bronzeLayer])
		n.restartObserver(false)
		pass(10 * time.Minute)

		status := n.observer.CorrectStatus(expect.Must(n.Status("c")))
		expect.Equal(t, status.Tasks[silverLayer].Complete.AsOf, time.Time{})
		expect.Equal(t, status.Tasks[silverLayer].Complete.Behind, true)
	})
}

func TestATableThatMovesBackLosesItsTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.answerWith(func(r health.Report) (health.Report, error) {
			coverage := r.Runs[n.tasks[silverLayer].ID.String()].Coverage
			earlier := map[string]int64{}
			for id := range coverage.Bronze {
				earlier[id] = 0
			}
			coverage.Bronze = earlier
			return r, nil
		})

		n.staysOK(20*time.Second, nil)
		expect.Equal(t, []time.Time{n.asOf(silverLayer), n.asOf(goldLayer)}, []time.Time{{}, {}})
		pass(time.Minute)
		expect.Equal(t, strings.HasPrefix(n.traces()[n.tasks[silverLayer].ID], cluster.TraceBehind), true, n.traces())
	})
}
