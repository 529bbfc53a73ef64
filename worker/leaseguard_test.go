package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task"
	"sluice.io/sluice/worker/task/lease"
)

// testLease is the Lease of a simNode. The node continues without a lease unless it is disputed.
type testLease struct {
	lost, disputed atomic.Bool
	index          atomic.Uint64
}

func (l *testLease) HoldsLease() bool   { return !l.lost.Load() }
func (l *testLease) MayContinue() bool  { return l.HoldsLease() || !l.disputed.Load() }
func (l *testLease) ClusterID() string  { return "ours" }
func (l *testLease) StateIndex() uint64 { return l.index.Load() }

func (n *simNode) loseLease()   { n.change(func() { n.c.lost.Store(true) }) }
func (n *simNode) regainLease() { n.change(func() { n.c.lost.Store(false) }) }

const silverPath = "silver/" + topic

// startMerging returns a node that has merged ten rows.
func startMerging(t *testing.T, lake objstore.Bucket) *simNode {
	appendToBronze(t, lake, inserts("orders", 1, 10)...)
	n := startSimNode(t, lake, connector("c"))
	n.own(1, tableTask())
	awaitRows(t, lake, silverPath, 10)
	return n
}

func TestNodeWithoutALeaseKeepsMergingAndDeletesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		n := startMerging(t, lake)
		n.loseLease()
		keys := map[string]bool{}
		for id := 11; id <= 200; id++ {
			appendToBronze(t, lake, inserts("orders", id, id)...)
			awaitRows(t, lake, silverPath, int64(id))
			for info, err := range lake.List(t.Context(), silverPath, "") {
				if err != nil {
					t.Fatal(err)
				}
				keys[info.Key] = true
			}
		}

		pass(2 * time.Hour)
		for key := range keys {
			if _, err := lake.Stat(t.Context(), key); err != nil {
				t.Errorf("%s was deleted without a lease: %v", key, err)
			}
		}

		n.wantHealth(tableTask().ID, "without a lease", cluster.HealthOK, "")
		if starts := n.log.count("task starts"); starts != 1 {
			t.Errorf("the task has started %d times, want once", starts)
		}
	})
}

func TestNodeWithoutALeaseStartsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startScript(t, everySecond(func(s class.Status) { s.Done(0) }))
		s.loseLease()
		s.own(2, s.task)
		pass(time.Minute)
		if runs := s.runs.Load(); runs != 1 {
			t.Fatalf("the task has had %d runs, want no second one without a lease", runs)
		}

		s.regainLease()
		if runs := s.runs.Load(); runs != 2 {
			t.Fatalf("the task has had %d runs, want a second one with the new lease", runs)
		}
	})
}

func TestWithheldTaskStartsWhenItIsReleased(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.mine = own(1, tableTask())
		var released atomic.Bool
		w := withholding{c, func(cluster.TaskID) bool { return !released.Load() }}
		_, mine, changed := w.Owned()
		released.Store(true)
		<-changed
		if _, later, _ := w.Owned(); len(mine) != 0 || len(later) != 1 {
			t.Fatalf("the node owns %v and then %v, want nothing and then its task", mine, later)
		}
	})
}

func TestWhatATaskMayDoToItsLakeWithoutALease(t *testing.T) {
	t.Parallel()
	l := &testLease{}
	lake := (&leaseGuard{Lease: l}).requireLease(mem.New("lake"))
	ctx := t.Context()
	l.lost.Store(true)
	if err := lake.Put(ctx, "file", nil); err != nil {
		t.Fatalf("a node that continues cannot write: %v", err)
	}

	if err := lake.Delete(ctx, "gold/g/groups.checkpoint"); err != nil {
		t.Errorf("it cannot withdraw the checkpoint of a gold table: %v", err)
	}

	refusals := []error{lake.Delete(ctx, "file")}
	l.disputed.Store(true)
	_, err := lake.Create(ctx, "other")
	refusals = append(refusals, err, lake.Put(ctx, "other", nil), lake.PutIfAbsent(ctx, "other", nil))
	for i, err := range refusals {
		if !errors.Is(err, lease.ErrMissing) {
			t.Errorf("request %d returned %v, want a refusal", i, err)
		}
	}
}

func TestNodeWithoutALeaseYieldsToAnotherWriter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		former := startMerging(t, lake)
		former.loseLease()
		release := former.lake.Block(storetest.Request.Changes)
		appendToBronze(t, lake, inserts("orders", 11, 20)...)
		pass(5 * time.Second)
		startSimNode(t, lake, connector("c")).own(2, tableTask())
		awaitRows(t, lake, silverPath, 20)
		release()
		pass(5 * time.Second)
		former.lake.TakeRequests()
		appendToBronze(t, lake, inserts("orders", 21, 30)...)
		pass(time.Minute)
		if requests := former.lake.TakeRequests(); len(requests) > 0 {
			t.Fatalf("the former owner is still at work: %v", requests)
		}
	})
}

func setFence(t *testing.T, lake objstore.Bucket, fence cluster.Fence) {
	t.Helper()
	table, err := delta.Open(t.Context(), lake, silverPath)
	if err != nil {
		t.Fatal(err)
	}

	m := table.Cached().Metadata.Clone()
	m.Configuration[cluster.FenceProperty] = fence.String()
	c := table.NewCommit(table.Cached())
	c.SetMetadata(m)
	if out := c.Do(t.Context()); out.Err != nil {
		t.Fatal(out.Err)
	}
}

func TestFenceEndsTheRunsThatBeganBeforeIt(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		fence     cluster.Fence
		loseLease bool
		rows      int64
		starts    int
	}{
		"the node has applied that entry":    {fence: cluster.Fence{Cluster: "ours", Index: 7}, rows: 20, starts: 1},
		"it is the fence of another cluster": {fence: cluster.Fence{Cluster: "theirs", Index: 8}, rows: 20, starts: 1},
		"the node is cut off":                {fence: cluster.Fence{Cluster: "ours", Index: 8}, loseLease: true, rows: 10, starts: 1},
		"the log has become shorter":         {fence: cluster.Fence{Cluster: "ours", Index: 8}, rows: 20, starts: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lake := mem.New("lake")
				n := startMerging(t, lake)
				n.change(func() { n.c.index.Store(7) })
				if tc.loseLease {
					n.loseLease()
				}

				n.lake.Before(storetest.Any, func(_ context.Context, r storetest.Request) error {
					if r.Changes() { // the rows are in memory, and about to be committed
						n.lake.Unhook()
						setFence(t, lake, tc.fence)
					}
					return nil
				})

				appendToBronze(t, lake, inserts("orders", 11, 20)...)
				pass(time.Minute)
				w := world{t: t, lake: lake}
				if rows, starts := w.tableRows(silverPath), n.log.count("task starts"); rows != tc.rows || starts != tc.starts {
					t.Fatalf("the table has %d rows after %d starts, want %d after %d", rows, starts, tc.rows, tc.starts)
				}
			})
		})
	}
}

func TestAFenceIsNotPassedWhileAnyRunIsStillStopping(t *testing.T) {
	t.Parallel()

	r := &Runtime{leaseGuard: &leaseGuard{reconciled: 7}, tasks: map[cluster.TaskID]*taskState{}}
	for _, table := range []string{"a", "b", "c"} {
		r.tasks[cluster.TaskID{Table: table}] = &taskState{machine: task.Task{Phase: task.Running}}
	}

	for _, state := range r.tasks {
		state.machine.Phase = task.Stopping
		r.acknowledgeFences()
		expect.Equal(t, r.leaseGuard.settled.Load(), 0)
		state.machine.Phase = task.Running
	}

	r.acknowledgeFences()
	expect.Equal(t, r.leaseGuard.settled.Load(), 7)
}
