package worker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/health"
	"sluice.io/sluice/worker/task/watchdog"
)

// wait returns the wait of the sink's table, or the zero value.
func (n *observedNode) wait() cluster.Wait {
	waits := n.observer.CorrectStatus(expect.Must(n.Status("c"))).Waits()
	if len(waits) == 0 {
		return cluster.Wait{}
	}
	return waits[0]
}

func TestAWaitingTableSaysWhy(t *testing.T) {
	t.Parallel()
	observe(t, "no wait is shown for a table that keeps up", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		for range 40 {
			n.insert(1)
			pass(700 * time.Millisecond)
			expect.Equal(t, n.wait(), cluster.Wait{})
		}
	})

	observe(t, "an interval ends when it was expected to", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"), "commit.interval.ms", "240000")
		n.insert(1)
		pass(100 * time.Second)
		w := n.wait()
		expect.Prints(t, []any{w.Table, w.Property, w.IntervalMs, w.Behind}, "["+ordersTable+" commit.interval.ms 240000 false]")

		pass(time.Until(time.UnixMilli(w.UntilMs)) - time.Second)
		expect.Equal(t, n.wait(), w)
		pass(10 * time.Second)
		expect.Equal(t, n.wait(), cluster.Wait{})
	})

	observe(t, "the cost limit", func(t *testing.T) {
		n := startObservedNode(t, storetest.Wrap(mem.New("lake")).WithURL("s3://lake"), "commit.cost.limit", "1000")
		n.staysOK(4*time.Minute, func() { n.insert(1) })
		w := n.wait()
		expect.Equal(t, []any{w.Property, w.Behind, w.UntilMs > time.Now().UnixMilli()}, []any{"commit.cost.limit", false, true}, w)
	})

	observe(t, "a quiet table forgets the commit interval of a former limit", func(t *testing.T) {
		n := startObservedNode(t, storetest.Wrap(mem.New("lake")).WithURL("s3://lake"), "commit.cost.limit", "1000")
		n.staysOK(4*time.Minute, func() { n.insert(1) })
		n.set(func() {
			n.conns = []cluster.Connector{withProperty(n.conns[0], "commit.cost.limit", "0"), n.conns[1]}
			n.mine = own(2, n.tasks...)
		})
		n.staysOK(time.Minute, nil)

		n.lake.Fail(storetest.Write, "bronze/", errors.New("slow down"))
		n.insert(1)
		pass(80 * time.Second)
		expect.Equal(t, []any{n.wait().IntervalMs, n.wait().Behind}, []any{int64(1000), true})
	})

	for name, fault := range map[string]func(*storetest.Bucket){
		"bronze cannot be written": func(lake *storetest.Bucket) { lake.Fail(storetest.Write, "bronze/", errors.New("slow down")) },
		"silver is slow": func(lake *storetest.Bucket) {
			lake.Before(storetest.Write, func(ctx context.Context, r storetest.Request) error {
				if strings.HasPrefix(r.Key, ordersTable) {
					delay.Sleep(ctx, 25*time.Second)
				}
				return ctx.Err()
			})
		},
	} {
		observe(t, name, func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"))
			n.catchUp()
			fault(n.lake)
			n.insert(1)
			pass(20 * time.Second)
			expect.Equal(t, n.wait().Cause, "store")

			n.lake.Unhook()
			n.catchUp()
			expect.Equal(t, n.wait(), cluster.Wait{})
		})
	}

	observe(t, "memory that other tables hold", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.run(n.tasks[1])
		others := n.rt.sinks.Pools.BronzeReads.Share()
		defer others.Release()
		expect.Must(others.Reserve(n.ctx, 1<<40, false))
		n.insert(1)
		pass(3 * time.Second)

		n.run()
		pass(20 * time.Second)
		w := n.wait()
		expect.Equal(t, w.Text(), "records wait for memory on node n1 (memory.limit)")
	})

	observe(t, "a task that nobody runs", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.run(n.tasks[0])
		n.insert(1)
		pass(90 * time.Second)
		expect.Prints(t, []any{n.wait().Cause, n.wait().Behind}, "[task true]")
	})
}

// The run advances in every round and always expects to commit soon, but it takes only half of the records that arrive.
func TestATableThatAdvancesTooSlowlyIsBehind(t *testing.T) {
	t.Parallel()
	for cause, isBehind := range map[watchdog.Cause]bool{watchdog.CostLimit: true, watchdog.Rebuild: false} {
		observe(t, string(cause), func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"))
			reader := n.tasks[0].ID
			began := time.Now()
			n.answerWith(func(r health.Report) (health.Report, error) {
				r.Runs[reader.String()] = watchdog.Progress{
					Reached:  map[string]int64{"0": int64(time.Since(began).Seconds()), "1": 0},
					Due:      time.Second,
					Interval: 20 * time.Second,
					Wait:     watchdog.Wait{Cause: cause, Left: time.Second},

					Coverage: &watchdog.Coverage{Bronze: map[string]int64{}},
				}
				return r, nil
			})

			n.staysOK(160*time.Second, func() { n.insert(10) }) // The oldest record is 80 seconds old, and 100 are allowed.
			for range 12 {
				n.insert(10)
				pass(5 * time.Second)
			}
			expect.Equal(t, []any{n.wait().Cause, n.wait().Behind}, []any{string(cause), isBehind})
			expect.Equal(t, strings.HasPrefix(n.traces()[reader], cluster.TraceBehind), isBehind, n.traces())

			n.answer.Store(nil)
			n.catchUp()
			n.staysOK(5*time.Second, nil)
			expect.Equal(t, n.wait(), cluster.Wait{})
		})
	}
}

func TestTheVersionOfAReplacedTableMakesNoTableBehind(t *testing.T) {
	t.Parallel()
	observe(t, "bronze", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.answerWith(func(r health.Report) (health.Report, error) {
			r.Versions[n.lake.URL()]["bronze/"+topic] = 1000
			return r, nil
		})
		n.staysOK(2*time.Minute, func() { n.insert(1) })
		n.staysOK(2*time.Minute, nil)
		expect.Equal(t, n.wait(), cluster.Wait{})
	})
}
