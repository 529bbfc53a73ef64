package worker

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task"
	"sluice.io/sluice/worker/task/watchdog"
)

// ownAfterDeaths starts a node, and gives it the task of a table whose owners have died.
func ownAfterDeaths(t *testing.T, deaths uint32, memory int64) (n *simNode, unblock func()) {
	lake := mem.New("lake")
	appendToBronze(t, lake, inserts("orders", 1, 10)...)
	n = startSimNode(t, lake, sinkEverySecond())
	n.stop()
	n.memory = memory
	n.start()
	unblock = n.lake.Block(anyRequest)
	n.change(func() {
		n.c.mine = own(1, tableTask())
		n.c.mine[0].Deaths = deaths
	})
	return n, unblock
}

// plenty is a memory limit that the process of the tests does not come near.
const plenty = 1 << 40

func (n *simNode) wantAfterDeath(count uint32, health cluster.Health) {
	n.t.Helper()
	if s := n.c.status(tableTask().ID); s.Deaths.AfterDeath().Count != count || s.Health() != health {
		n.t.Fatalf("the status is %+v; want %s, and a count of %d after a death", s, health, count)
	}
}

func TestDeathCountsOnlyUntilATaskHasCompletedAStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, unblock := ownAfterDeaths(t, deathsBeforeDelay-1, plenty)
		pass(time.Second)
		n.wantAfterDeath(deathsBeforeDelay, cluster.HealthOK)
		unblock()
		pass(time.Second)
		n.wantAfterDeath(0, cluster.HealthOK)
	})
}

func TestStartIsDelayedAfterRepeatedDeaths(t *testing.T) {
	for deaths, least := range map[uint32]time.Duration{3: 5 * time.Second, 4: 10 * time.Second, 8: 160 * time.Second, 99: lastDelay} {
		synctest.Test(t, func(t *testing.T) {
			n, unblock := ownAfterDeaths(t, deaths, plenty)
			unblock()
			pass(least - time.Second)
			n.wantAfterDeath(deaths, cluster.HealthStalled)
			trace := n.c.status(tableTask().ID).Trace
			if requests := n.lake.TakeRequests(); len(requests) > 0 || !strings.Contains(trace, "delayed until") {
				t.Fatalf("after %d deaths the task made the requests %v, and its trace is %q", deaths, requests, trace)
			}

			pass(least/2 + 2*time.Second)
			n.wantAfterDeath(0, cluster.HealthOK)
		})
	}
}

func TestRestartSkipsTheDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, unblock := ownAfterDeaths(t, 9, plenty)
		unblock()
		n.own(2, tableTask())
		pass(time.Second)
		n.wantAfterDeath(0, cluster.HealthOK)
	})
}

func TestBusyTaskIsSuspectedWhileMemoryIsShort(t *testing.T) {
	runtime.GC() // The live heap counts as empty until the first collection.

	synctest.Test(t, func(t *testing.T) {
		n, unblock := ownAfterDeaths(t, 0, 1<<20)
		unblock()
		pass(time.Second)
		n.wantAfterDeath(1, cluster.HealthOK)
		pass(2 * time.Minute) // without input
		n.wantAfterDeath(0, cluster.HealthOK)
	})
}

func TestBusyTableReportsItsUsage(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		for id := 101; id < 112; id++ {
			appendToBronze(t, p.lake, inserts("orders", id, id)...)
			pass(time.Second)
		}
		u := p.owner.rt.Usage()
		if len(u.Tasks) != 1 || u.Tasks[0].CPU <= 0 || u.Tasks[0].CPU > u.CPU || u.Tasks[0].IndexBytes <= 0 {
			t.Errorf("the usage is %+v", u)
		}
	})
}

func TestWhichTasksAreSuspectedIfTheirNodeDies(t *testing.T) {
	t.Parallel()

	const cleared, undecided, suspected = cluster.Cleared, cluster.Undecided, cluster.Suspected
	completes := func(s *taskState) { s.run.done(0) }
	waits := func(s *taskState) { s.run.setWaitReason("the broker") }
	stops := func(s *taskState) { s.machine.Phase = task.Stopping }
	wasCleared := func(s *taskState) { s.deaths.Suspicion = cleared }
	works := func(effort time.Duration) func(*taskState) { return func(s *taskState) { s.effort = effort } }

	type steps []func(*taskState)
	for name, c := range map[string]struct {
		steps              steps
		usually, whenShort cluster.Suspicion
	}{
		"it has started again":  {steps{wasCleared}, suspected, suspected},
		"it does little":        {steps{completes, works(25)}, cleared, cleared},
		"it does much":          {steps{completes, works(26)}, cleared, suspected},
		"its step takes long":   {steps{completes, func(*taskState) { time.Sleep(3 * time.Second) }}, cleared, suspected},
		"a request has failed":  {steps{func(s *taskState) { s.run.fail("503") }}, undecided, undecided},
		"a table waits":         {steps{waits}, suspected, suspected},
		"a partition waits":     {steps{waits, func(s *taskState) { s.id.Kind = cluster.PartitionTask }}, undecided, undecided},
		"a partition starts":    {steps{func(s *taskState) { s.id.Kind = cluster.PartitionTask }}, suspected, suspected},
		"it stops":              {steps{stops}, undecided, undecided},
		"it stops after a step": {steps{wasCleared, stops}, cleared, cleared},
	} {
		synctest.Test(t, func(t *testing.T) {
			watch := watchdog.New(time.Minute)
			watch.Begin()
			time.Sleep(time.Millisecond)
			s := &taskState{id: tableTask().ID, machine: task.Task{Phase: task.Running}, watchdog: watch, run: &taskRun{watchdog: watch}}
			for _, step := range c.steps {
				step(s)
			}

			expect.Equal(t, s.suspicion(false, 100), c.usually, name)
			expect.Equal(t, s.suspicion(true, 100), c.whenShort, name)
		})
	}
}

func TestDeathsAreForgottenAfterTenMinutesOfWork(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		n, tasks := scriptedNode(t, func(ctx context.Context, run *class.Task) error {
			delay.Sleep(ctx, 10*time.Second)
			run.Status.Done(time.Hour)
			return hangWhileCounting(ctx, run)
		})

		n.change(func() {
			n.c.mine = own(1, tasks...)
			for i := range tasks {
				n.c.mine[i].Deaths = 3
			}
		})

		for _, c := range []struct {
			after  time.Duration
			deaths uint32
			trace  string
		}{{time.Second, 3, "delayed until"}, {9 * time.Second, 3, "tried again"}, {10 * time.Minute, 3, ""}, {10 * time.Second, 0, ""}} {
			pass(c.after)
			for _, one := range tasks {
				expect.Equal(t, n.c.status(one.ID).Deaths.Count, c.deaths, c)
				expect.Contains(t, n.c.status(one.ID).Trace, c.trace, c)
			}
		}
	})
}

func TestOnlyTheBusiestTasksAreSuspectedWhileMemoryIsShort(t *testing.T) {
	runtime.GC() // The live heap counts as empty until the first collection.

	synctest.Test(t, func(t *testing.T) {
		n, tasks := scriptedNode(t, func(ctx context.Context, run *class.Task) error {
			for delay.Sleep(ctx, 330*time.Millisecond) {
				run.Status.Done(time.Second)
				run.Status.Worked(1000)
				if run.Task.ID.Table == "a" {
					run.Status.Worked(1 << 30)
				}
			}
			return nil
		}, func(o *Options) { o.MemoryLimit = 1 << 20 })
		n.own(1, tasks...)

		pass(3 * time.Second)
		for i, want := range []cluster.Suspicion{cluster.Cleared, cluster.Suspected, cluster.Cleared} {
			expect.Equal(t, n.c.status(tasks[i].ID).Deaths.Suspicion, want, tasks[i].ID)
		}
	})
}
