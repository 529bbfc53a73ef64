package coordinator

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
)

var followedTable = cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "silver/t"}

// followers is a cluster of three nodes with one table. The test sets what each node reports about its index.
type followers struct {
	*testCluster
	mu      sync.Mutex
	indexes map[string][]cluster.KeyIndex
}

func startFollowers(t *testing.T, standbys int) *followers {
	b := &broker{}
	b.set(cluster.Topic{Name: "t", Partitions: 1})
	f := &followers{indexes: map[string][]cluster.KeyIndex{}}
	f.testCluster = newCluster(t, 3, b, func(_ int, o *Options) {
		id := o.NodeID
		// A busy machine must not make a node count as dead, or start an election, since the table could then move without waiting.
		o.Timing.Raft.Heartbeat = time.Second
		o.Timing.Lease, o.Timing.Dead = 2*time.Minute, 3*time.Minute
		o.Placement = func(c cluster.Connector) cluster.Needs {
			n, _ := strconv.Atoi(c.Config["standbys"]) // the test sets it
			return cluster.Needs{Together: true, Standbys: func(cluster.Task) int { return n }}
		}

		o.Indexes = func() []cluster.KeyIndex {
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.indexes[id]
		}
	})

	f.startAll()
	f.voters(3)
	f.setStandbys(standbys)
	f.settled(2)
	return f
}

func (f *followers) setStandbys(n int) {
	f.t.Helper()
	eventually(f.t, "the configuration to be agreed", func() bool {
		_, _, err := f.nodes[0].c.Put(f.t.Context(), "c", map[string]string{"standbys": strconv.Itoa(n)})
		return err == nil
	})
}

func (f *followers) report(n *testNode, x cluster.KeyIndex) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x.Task = followedTable
	f.indexes[n.opts.NodeID] = []cluster.KeyIndex{x}
}

func ownsTable(n *testNode) bool { return n.tasks()[followedTable] > 0 }

func (f *followers) owner() *testNode {
	f.t.Helper()
	at := -1
	eventually(f.t, "an owner of the table", func() bool {
		at = slices.IndexFunc(f.nodes, ownsTable)
		return at >= 0
	})
	return f.nodes[at]
}

// awaitFollowers waits until a number of nodes are asked to follow the table, as standbys or as next owners, and returns them.
func (f *followers) awaitFollowers(want int, next bool) (nodes []*testNode) {
	f.t.Helper()
	eventually(f.t, strconv.Itoa(want)+" followers", func() bool {
		nodes = slices.DeleteFunc(slices.Clone(f.nodes), func(n *testNode) bool {
			list := n.c.Standbys()
			return len(list) != 1 || list[0].Next != next || list[0].Task.ID != followedTable ||
				!slices.Equal(list[0].Task.Topics, []string{"t"})
		})
		return len(nodes) == want
	})
	return nodes
}

// awaitReport waits until every node shows what one of them reports.
func (f *followers) awaitReport(of *testNode, want cluster.KeyIndex) {
	f.t.Helper()
	want.Task = followedTable
	for _, n := range f.nodes {
		eventually(f.t, "the report to be shown", func() bool {
			return slices.ContainsFunc(n.c.Conditions(f.t.Context()), func(c cluster.Condition) bool {
				return c.Node == of.opts.NodeID && slices.Equal(c.Indexes, []cluster.KeyIndex{want})
			})
		})
	}
}

func TestStandbysFollowTheConfiguration(t *testing.T) {
	t.Parallel()
	f := startFollowers(t, 2)
	standbys := f.awaitFollowers(2, false)
	if slices.Contains(standbys, f.owner()) {
		t.Error("the owner is its own standby")
	}

	for _, x := range []cluster.KeyIndex{{Following: true, Percent: 40}, {Following: true, Problem: "503"}, {Ready: true}} {
		f.report(standbys[0], x)
		f.awaitReport(standbys[0], x)
	}
	for _, n := range []int{1, 0} {
		f.setStandbys(n)
		f.awaitFollowers(n, false)
	}
}

func TestDrainWaitsForTheNextOwner(t *testing.T) {
	t.Parallel()
	for name, outcome := range map[string]cluster.KeyIndex{
		"until it is ready": {Following: true, Ready: true, Percent: 100},
		"until it fails":    {Following: true, Problem: "503"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFollowers(t, 0)
			owner := f.owner()
			eventually(t, "the drain to be agreed", func() bool { return owner.c.Drain(t.Context(), owner.opts.NodeID) == nil })
			next := f.awaitFollowers(1, true)[0]
			building := cluster.KeyIndex{Following: true, Percent: 99}
			f.report(next, building)
			f.awaitReport(next, building)
			f.still(10 * quick().Heartbeat)
			if !ownsTable(owner) {
				t.Fatal("the table has moved before its next owner was ready")
			}

			f.report(next, outcome)
			takers := []*testNode{next}
			if outcome.Problem != "" { // The third node is tried next. If it fails too, the drain waits no longer.
				third := f.nodes[slices.IndexFunc(f.nodes, func(n *testNode) bool { return n != owner && n != next })]
				eventually(t, "the third node to follow", func() bool { return len(third.c.Standbys()) == 1 })
				f.report(third, outcome)
				takers = append(takers, third)
			}

			eventually(t, "the table to move", func() bool { return slices.ContainsFunc(takers, ownsTable) })
			f.awaitFollowers(0, true)
		})
	}
}

// deadlineHint has a deadline, but does not end with it, so that a busy machine cannot make the caller run out of time.
type deadlineHint struct {
	context.Context
	deadline time.Time
}

func (c deadlineHint) Deadline() (time.Time, bool) { return c.deadline, true }

func TestStoppingOwnerDoesNotWaitForever(t *testing.T) {
	t.Parallel()
	f := startFollowers(t, 0)
	owner := f.owner()
	ctx, cancel := context.WithCancel(t.Context())
	var leaving sync.WaitGroup
	defer leaving.Wait()
	defer cancel()

	leaving.Go(func() {
		for ownsTable(owner) && ctx.Err() == nil {
			_ = owner.c.Leave(deadlineHint{ctx, time.Now().Add(2 * time.Second)}) // the move is what counts
		}
	})
	eventually(t, "the table to move although no node is ready", func() bool {
		return slices.ContainsFunc(f.nodes, func(n *testNode) bool { return n != owner && ownsTable(n) })
	})
}

// The worker waits for the channel of Owned, and must learn of each change without being woken by every heartbeat.
func TestWorkerIsToldWhenItsStandbysChange(t *testing.T) {
	t.Parallel()
	c := &Coordinator{m: &machine{}}
	answer := func(standbys ...cluster.Standby) *leadership {
		l := &leadership{}
		l.standbys.Store(&map[string][]cluster.Standby{"n1": standbys})
		return l
	}

	task, other := cluster.Task{ID: followedTable}, cluster.Task{ID: cluster.TaskID{Connector: "d", Kind: cluster.TableTask}}
	for i, step := range []struct {
		leader *leadership
		wakes  bool
	}{
		{&leadership{}, false},
		{answer(cluster.Standby{Task: task}), true},
		{answer(cluster.Standby{Task: task}), false},
		{answer(cluster.Standby{Task: task, Next: true}), true},
		{answer(cluster.Standby{Task: other, Next: true}), true},
		{answer(), true},
	} {
		changed := c.m.changed.wait()
		c.setStandbys(step.leader.standbysOf("n1"))
		woken := false
		select {
		case <-changed:
			woken = true
		default:
		}

		if woken != step.wakes {
			t.Errorf("answer %d has woken the worker: %t", i, woken)
		}
	}
}
