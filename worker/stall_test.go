package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/tableio"
)

// scripted is a class whose task runs a function of the test.
type scripted func(context.Context, *class.Task) error

// scripts holds the functions by the names of their connectors.
var scripts sync.Map

func init() {
	classes.All = append(classes.All, class.Class{
		Name: "Scripted",
		Parse: func(c cluster.Connector, _ config.Defaults) (class.Connector, error) {
			script, _ := scripts.Load(c.Name)
			return script.(scripted), nil
		},
	})
}

func (scripted) Claims([]string) []lineage.Claim { return nil }

func (scripted) Flows([]string, []cluster.TaskID) []lineage.Flow { return nil }

func (scripted) Plan(context.Context, class.Node) ([]cluster.Topic, []cluster.Task, error) {
	return nil, nil, nil
}

func (s scripted) Run(ctx context.Context, t *class.Task) error { return s(ctx, t) }

// scriptedTask is a task of the class Scripted on a node of its own.
type scriptedTask struct {
	*simNode
	connector cluster.Connector
	task      cluster.Task
	runs      atomic.Int32
	// cured makes the runs that start from now on work, instead of running the script.
	cured atomic.Bool
}

func startScript(t *testing.T, script scripted) *scriptedTask {
	s := &scriptedTask{connector: configured(t.Name(), "Scripted")}
	s.task.ID = cluster.TaskID{Connector: t.Name(), Kind: cluster.TableTask, Table: "t"}
	scripts.Store(t.Name(), scripted(func(ctx context.Context, task *class.Task) error {
		s.runs.Add(1)
		if s.cured.Load() {
			return everySecond(func(s class.Status) { s.Done(0) })(ctx, task)
		}
		return script(ctx, task)
	}))

	s.simNode = startSimNode(t, mem.New("lake"), s.connector)
	s.own(1, s.task)
	return s
}

func everySecond(report func(class.Status)) scripted {
	return func(ctx context.Context, t *class.Task) error {
		for delay.Sleep(ctx, time.Second) {
			report(t.Status)
		}
		return nil
	}
}

func hangWhileCounting(ctx context.Context, t *class.Task) error {
	t.Status.Doing("counting")
	<-ctx.Done()
	return ctx.Err()
}

// wantHealth checks the health of a task, and that its trace contains a text.
func (n *simNode) wantHealth(id cluster.TaskID, when string, health cluster.Health, trace string) {
	n.t.Helper()
	if s := n.c.status(id); s.Health() != health || !strings.Contains(s.Trace, trace) {
		n.t.Fatalf("%s the task is %s with the trace %q, want %s with %q", when, s.Health(), s.Trace, health, trace)
	}
}

func (s *scriptedTask) want(when string, health cluster.Health, trace string) {
	s.t.Helper()
	s.wantHealth(s.task.ID, when, health, trace)
}

func TestTaskThatReturnsWhileItStopsRunsAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startScript(t, func(ctx context.Context, _ *class.Task) error {
			<-ctx.Done()
			time.Sleep(time.Second)
			return nil
		})

		s.cured.Store(true)
		s.own(1)
		s.own(1, s.task)
		pass(time.Second)
		if runs := s.runs.Load(); runs != 2 {
			t.Fatalf("the task has had %d runs, want a second one as soon as the first has ended", runs)
		}
	})
}

func TestTaskStartsAlthoughItsAssignmentWasNotSignalled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startScript(t, everySecond(func(s class.Status) { s.Done(0) }))
		s.own(1)
		s.c.mu.Lock()
		s.c.mine = own(2, s.task)
		s.c.mu.Unlock()
		passUntil(t, "a second run", func() bool { return s.runs.Load() == 2 })
	})
}

// The times are those of docs/monitoring.md: a task is stalled after 30 seconds. It is restarted after twice that time if it hangs, and
// after ten times if it keeps retrying.
func TestHealthOfATask(t *testing.T) {
	t.Parallel()
	const ok, attention, stalled = cluster.HealthOK, cluster.HealthAttention, cluster.HealthStalled
	for name, tc := range map[string]struct {
		script      scripted
		early, late cluster.Health // after 25 and after 35 seconds
		trace       string
		runs        int32 // after 100 seconds; 0: any number
	}{
		"completes steps": {everySecond(func(s class.Status) { s.Done(0) }), ok, ok, "", 1},
		"does long work":  {everySecond(class.Status.Moved), ok, ok, "", 1},
		"recovers from each failure": {everySecond(func(s class.Status) {
			s.Fail("503")
			s.Done(0)
		}), ok, ok, "", 1},
		"rests as announced": {func(ctx context.Context, t *class.Task) error {
			t.Status.Done(time.Hour)
			return hangWhileCounting(ctx, t)
		}, ok, ok, "", 1},
		"waits and is alive": {everySecond(func(s class.Status) {
			s.Waiting("the topic is missing")
			s.Alive(0)
		}), attention, attention, "the topic is missing", 1},
		"hangs":             {hangWhileCounting, ok, stalled, "the task is stuck while counting", 2},
		"waits and no more": {everySecond(func(s class.Status) { s.Waiting("a lock") }), attention, stalled, "a lock", 2},
		"keeps retrying":    {everySecond(func(s class.Status) { s.Fail("503") }), attention, stalled, "503", 1},
		"keeps ending":      {func(context.Context, *class.Task) error { return errors.New("503") }, attention, stalled, "503", 0},
		"fails for good": {func(context.Context, *class.Task) error { return tableio.Permanent(errors.New("denied")) },
			cluster.HealthFailed, cluster.HealthFailed, "denied", 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startScript(t, tc.script)
				pass(25 * time.Second)
				s.want("after 25 seconds", tc.early, "")
				pass(10 * time.Second)
				s.want("after 35 seconds", tc.late, tc.trace)
				pass(65 * time.Second)
				s.want("after 100 seconds", tc.late, tc.trace)
				if runs := s.runs.Load(); tc.runs > 0 && runs != tc.runs {
					t.Errorf("the task was started %d times, want %d", runs, tc.runs)
				}

				if tc.late != stalled {
					return
				}
				if state := s.c.status(s.task.ID).State; state != cluster.Running {
					t.Errorf("a stalled task is %s", state)
				}

				s.cured.Store(true)
				passUntil(t, "a restart that ends the stall", func() bool { return s.c.status(s.task.ID).Health() == ok })
				if began, ended := s.log.count("stalled: "), s.log.count("is making progress again"); began != 1 || ended != 1 {
					t.Errorf("the stall was logged %d times, and its end %d times", began, ended)
				}
			})
		})
	}
}

func TestStallIsLoggedWithItsStackAndItsBeginning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now().Add(10 * time.Second).UTC().Format(time.RFC3339)
		s := startScript(t, func(ctx context.Context, task *class.Task) error {
			task.Status.Done(10 * time.Second)
			return hangWhileCounting(ctx, task)
		})

		pass(45 * time.Second)
		s.want("after 45 seconds", cluster.HealthStalled, "no progress since "+began)
		if !s.log.has("stalled: ", "hangWhileCounting") {
			t.Error("the log does not have the stack of the task")
		}
	})
}

// The whole cluster agrees on each change of a trace, so one that differs only in its numbers is not reported.
func TestTraceDoesNotChangeWithEachAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		s := startScript(t, everySecond(func(s class.Status) { s.Fail(fmt.Sprint("attempt ", attempts.Add(1), " has failed")) }))
		pass(10 * time.Second)
		s.want("after ten attempts", cluster.HealthAttention, "attempt 1 has failed")
		pass(time.Minute)
		s.want("when it is stalled", cluster.HealthStalled, "attempt 1 has failed")
	})
}

func TestOnlyProgressOrAPauseEndsAStall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startScript(t, hangWhileCounting)
		pass(70 * time.Second)
		s.own(2, s.task)
		pass(5 * time.Second)
		s.want("after a restart by an operator", cluster.HealthStalled, "counting")

		paused := s.connector
		paused.Target = cluster.TargetPaused
		s.configure(paused)
		pass(10 * time.Minute)
		if status := s.c.status(s.task.ID); status.State != cluster.Paused || status.Trace != "" {
			t.Errorf("a paused task reports %+v", status)
		}

		s.configure(s.connector)
		pass(25 * time.Second)
		s.want("after it was resumed", cluster.HealthOK, "")
	})
}

// A run may hang where no context reaches it. The task can be restarted and moved all the same. Its run gets the time to finish a batch,
// unless it is known to be stalled: the next owner would then wait for nothing.
func TestRunThatNeverEndsIsLeftBehind(t *testing.T) {
	t.Parallel()
	for name, stalled := range map[string]bool{"revoked before it has stalled": false, "revoked after a stall and a restart": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				never := make(chan struct{})
				defer close(never)

				s := startScript(t, func(context.Context, *class.Task) error {
					<-never
					return nil
				})
				passUntil(t, "the first run", func() bool { return s.runs.Load() == 1 })
				if stalled {
					passUntil(t, "a second run", func() bool { return s.runs.Load() == 2 })
				}

				s.change(func() {
					s.c.mine = own(1, s.task)
					s.c.mine[0].Revoked = true
				})
				released := func() bool {
					s.c.mu.Lock()
					defer s.c.mu.Unlock()
					return s.c.released[s.task.ID] == 1
				}

				pass(10 * time.Second)
				if released() != stalled {
					t.Errorf("released before the time for finishing a batch has passed: %t, want %t", released(), stalled)
				}
				passUntil(t, "the release of the task", released)
			})
		})
	}
}

func TestSuspendedProcessIsNotAStall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startScript(t, hangWhileCounting)
		s.change(func() { s.c.suspension = 10 * time.Minute })
		pass(10*time.Minute + 25*time.Second)
		s.want("25 seconds after the process has continued", cluster.HealthOK, "")
		pass(10 * time.Second)
		s.want("35 seconds after the process has continued", cluster.HealthStalled, "counting")
	})
}

// Silver and gold are healthy without input, say which request they wait for, and recover by a restart if it is never answered.
func TestTablesStallAndRecover(t *testing.T) {
	t.Parallel()
	goldTask := cluster.Task{ID: cluster.TaskID{Connector: "g", Kind: cluster.TableTask, Table: "gold/g"}}
	for _, task := range []cluster.Task{tableTask(), goldTask} {
		t.Run(task.ID.Table, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lake := mem.New("lake")
				gold := configured("g", "LakehouseGold")
				gold.Config["gold.query"] = `SELECT id FROM silver."` + topic + `"`
				n := startSimNode(t, lake, sinkEverySecond(), gold)
				n.own(1, tableTask(), goldTask)
				pass(2 * time.Minute)
				n.wantHealth(tableTask().ID, "before there is any input", cluster.HealthOK, cluster.TraceNoInput)
				appendToBronze(t, lake, inserts("orders", 1, 3)...)
				awaitRows(t, lake, "gold/g", 3)
				pass(2 * time.Minute)
				n.wantHealth(task.ID, "without new input", cluster.HealthOK, "")
				if n.log.has("stalled") {
					t.Fatal("a task without input was stalled")
				}

				n.lake.Block(func(r storetest.Request) bool { return r.Changes() && strings.HasPrefix(r.Key, task.ID.Table) })
				appendToBronze(t, lake, inserts("orders", 4, 5)...)
				const unanswered = "the lake does not answer the request to "
				pass(20 * time.Second)
				n.wantHealth(task.ID, "after 20 seconds without an answer", cluster.HealthAttention, unanswered)
				pass(20 * time.Second)
				n.wantHealth(task.ID, "after 40 seconds without an answer", cluster.HealthStalled, unanswered)
				n.lake.Unhook()
				awaitRows(t, lake, "gold/g", 5)
				pass(5 * time.Second)
				n.wantHealth(task.ID, "after its restart", cluster.HealthOK, "")
			})
		})
	}
}

// Statuses and releases are repeated until a leader takes them.
func TestReportsOutlastTheAbsenceOfALeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startScript(t, hangWhileCounting)
		s.change(func() { s.c.down = true })
		pass(40 * time.Second)
		s.change(func() { s.c.down = false })
		pass(2 * time.Second)
		s.want("when there is a leader again", cluster.HealthStalled, "counting")

		s.change(func() {
			s.c.down = true
			s.c.mine = own(1, s.task)
			s.c.mine[0].Revoked = true
		})

		pass(40 * time.Second)
		s.change(func() { s.c.down = false })
		pass(2 * time.Second)
		s.change(func() {
			if s.c.released[s.task.ID] != 1 {
				t.Error("the task is not released when there is a leader again")
			}
		})
	})
}

// One partition without records must neither stall its task, nor hide that the records of another one are not committed. The test needs a
// broker and thus real time, so it only waits for conditions that last.
func TestPartitionsStallAndRecover(t *testing.T) {
	t.Parallel()
	lake := storetest.Wrap(mem.New("lake"))
	w, task := newWorld(t, lake), partitionTask(0, 0, 1)
	w.stallAfter = time.Second
	w.b.Topic(topic, 2)
	w.start()
	w.c.set(func() {
		w.c.conns = []cluster.Connector{connector("c")}
		w.c.mine = own(1, task)
	})

	var healthySince time.Time
	staysHealthy := func() bool {
		if w.c.status(task.ID).Health() != cluster.HealthOK {
			healthySince = time.Now()
		}
		return time.Since(healthySince) > 2*w.stallAfter
	}
	healthySince = time.Now()
	until(t, "a task without records stays healthy", staysHealthy)

	lake.Block(storetest.Request.Changes)
	w.produce(0, 0, 3)
	until(t, "the task is stalled, and names the request", func() bool {
		s := w.c.status(task.ID)
		return s.Health() == cluster.HealthStalled && strings.Contains(s.Trace, "the lake does not answer")
	})
	lake.Unhook() // the request that hangs ends only with its Appender
	until(t, "a restart has committed the records", func() bool { return w.rows() == 3 })
	until(t, "the task is healthy", func() bool { return w.c.status(task.ID).Health() == cluster.HealthOK })
}
