package trials

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func roundOf(trials map[cluster.TaskID]*trial) *round {
	return &round{
		Judge:  &Judge{trials: trials, nodes: map[string]*history{"a": {}, "b": {}}},
		Now:    time.Unix(9000, 0),
		Wait:   time.Second,
		Closed: map[string]bool{},
	}
}

func TestEveryNodeThatATaskHasLeftIsAtFault(t *testing.T) {
	t.Parallel()

	left := map[string]departure{"a": {trace: "disk 1"}, "b": {trace: "network"}, "dead": {}}
	moved, r := &trial{owner: "c", left: left, healthySince: time.Unix(1, 0)}, roundOf(nil)

	for trace, want := range map[string]bool{"disk 2": true, "network": true, "other": false} {
		expect.Equal(t, moved.hasLeftFor(trace), want, trace)
	}

	r.judgeTask(Task{}, moved, nil)
	expect.Prints(t, r.Closed, "map[a:true b:true c:false dead:true]")

	expect.Equal(t, r.conclude(Task{}, moved), true)
	for id, h := range r.nodes {
		expect.Equal(t, h.suspensions, 1, id)
	}
}

func TestARestartedNodeMayTryEveryTaskAgain(t *testing.T) {
	t.Parallel()

	r := roundOf(map[cluster.TaskID]*trial{
		{Topic: "t"}: {left: map[string]departure{"a": {}, "b": {}}},
		{Topic: "u"}: {left: map[string]departure{"a": {}, "b": {}}},
	})
	r.Nodes = []Node{{ID: "a", Incarnation: "new"}, {ID: "b"}}

	r.followNodes()
	for id, tried := range r.trials {
		expect.Equal(t, tried.left, map[string]departure{"b": {}}, id)
	}
}

func TestWritesCountOnceTheyHaveLastedForTheWait(t *testing.T) {
	t.Parallel()

	start := time.Unix(1, 0)
	for lasted, want := range map[time.Duration]bool{time.Second - 1: false, time.Second: true} {
		commits := cluster.TableWrites{First: start, Last: start.Add(lasted)}
		failed := commits
		failed.Problem = "denied"

		expect.Equal(t, roundOf(nil).keepsFailing(failed), want, lasted)
		expect.Equal(t, roundOf(nil).refutes(commits, failed), want, lasted)
	}
}
