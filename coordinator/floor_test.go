package coordinator

import (
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

func (n *testNode) awaitFloorError(want string) {
	n.t.Helper()
	eventually(n.t, "node "+n.opts.NodeID+" to report: "+want, func() bool {
		err := n.c.FloorError()
		return err != nil && strings.HasSuffix(err.Error(), want)
	})
}

func TestNoTaskRunsUntilOldMembersAreUpgradedOrRemoved(t *testing.T) {
	t.Parallel()
	b := &broker{}
	b.set(cluster.Topic{Name: "a", Partitions: 3})
	k := newCluster(t, 3, b, nil)
	for _, n := range k.nodes {
		n.posesAs = cluster.FloorVersion - 1
	}

	k.startAll()
	k.voters(3)
	upgraded, old, dead := k.nodes[0], k.nodes[1], k.nodes[2]

	// This is how an older leader stores a connector.
	put := &raftv1.PutConnector{Name: "c", Mode: raftv1.PutConnector_MODE_CREATE}
	expect.Must(k.leader().c.apply(t.Context(), &raftv1.Command{Body: &raftv1.Command_PutConnector{PutConnector: put}}))

	upgraded.posesAs = 0
	upgraded.restart()
	upgraded.ready()
	dead.kill()

	const removal = "upgrade and start the dead node n3, or run `sluice cluster remove n3`"
	upgraded.awaitFloorError("older than 0.12: upgrade node n2, which runs test; " + removal)
	expect.Contains(t, upgraded.c.Condition().Fitness.Problem(), removal)

	old.posesAs = 0
	old.restart()
	old.ready()
	upgraded.awaitFloorError("older than 0.12: " + removal)
	eventually(t, "the tasks to be assigned", func() bool {
		return len(view(upgraded.c.m, func(s *state.State) []cluster.Assignment { return append(s.Owned("n1"), s.Owned("n2")...) })) > 0
	})

	for _, n := range []*testNode{upgraded, old} {
		expect.Equal(t, len(n.tasks()), 0, "tasks below the floor")
		expect.Equal(t, n.c.hasReachedFloor(), false)
		expect.Equal(t, errors.Is(n.c.RequireFloor(t.Context()), cluster.ErrConflict), true)
	}

	_, _, err := upgraded.c.Put(t.Context(), "d", map[string]string{"a": "b"})
	expect.Equal(t, errors.Is(err, cluster.ErrConflict), true, err)

	expect.NoError(t, upgraded.c.Remove(t.Context(), "n3"))
	eventually(t, "all tasks to run", func() bool { return len(upgraded.tasks())+len(old.tasks()) == 4 })
	expect.NoError(t, upgraded.c.RequireFloor(t.Context()))
	expect.Equal(t, upgraded.c.Condition().Fitness.TasksFail, false)
}

func TestReachingTheFloorKeepsTheRollback(t *testing.T) {
	t.Parallel()
	k := newCluster(t, 1, nil, nil)
	n := k.nodes[0]
	n.posesAs = cluster.FloorVersion - 1
	k.startAll()

	n.posesAs = 0
	n.restart()
	eventually(t, "the floor", n.c.hasReachedFloor)
	_, _, err := n.c.Put(t.Context(), "c", map[string]string{"a": "b"})
	expect.NoError(t, err)

	expect.Equal(t, n.c.UsedVersion(), uint32(cluster.FloorVersion))
	expect.Equal(t, cluster.RollbackWindowOf(n.c).IsEmpty(), false)
}
