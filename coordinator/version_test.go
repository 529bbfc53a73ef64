package coordinator

import (
	"bytes"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// TestNodeStopsAtANewerCommand: a node that meets a command of a newer release reports that and stops, and does
// so again when it is restarted with the same data (D10).
func TestNodeStopsAtANewerCommand(t *testing.T) {
	t.Parallel()
	n := single(t, nil)
	n.ready()
	future := protowire.AppendTag(nil, 1, protowire.VarintType)
	future = protowire.AppendVarint(future, state.CommandVersion+1)
	future = protowire.AppendTag(future, 999, protowire.BytesType)

	future = protowire.AppendString(future, "news")
	if _, _, err := n.c.node.Apply(t.Context(), future); !errors.Is(err, cluster.ErrTooNew) {
		t.Fatal(err)
	}
	if err := n.end(); !errors.Is(err, cluster.ErrTooNew) || !strings.Contains(err.Error(), "command version") {
		t.Fatalf("the node ended with: %v", err)
	}
	if err := n.c.node.Snapshot(t.Context()); err == nil {
		t.Fatal("a halted node took a snapshot")
	}

	n.restart()
	if err := n.end(); !errors.Is(err, cluster.ErrTooNew) {
		t.Fatalf("the node ended again with: %v", err)
	}
}

// TestNewCommandsWaitForOldNodes: a command of a newer version is proposed only when every member knows it.
func TestNewCommandsWaitForOldNodes(t *testing.T) {
	t.Parallel()
	n := single(t, nil)
	n.ready()
	_, err := n.c.apply(t.Context(), &raftv1.Command{
		MinVersion: state.CommandVersion + 1,
		Body: &raftv1.Command_ResetActiveTopics{
			ResetActiveTopics: &raftv1.ResetActiveTopics{Connector: "c"},
		},
	})
	if !errors.Is(err, cluster.ErrConflict) || !strings.Contains(err.Error(), "nodes run an older release") {
		t.Fatal(err)
	}
}

// TestConnectorsOfNewKindsWait: a connector that older releases do not know can be created only if every member knows
// it, in whatever way it is created.
func TestConnectorsOfNewKindsWait(t *testing.T) {
	t.Parallel()
	var asked atomic.Uint32
	asked.Store(state.CommandVersion + 1)
	k := newCluster(t, 1, nil, func(_ int, o *Options) { o.Needs = func(map[string]string) uint32 { return asked.Load() } })
	k.startAll()
	n := k.leader()
	ctx := t.Context()
	refused := func(err error) {
		t.Helper()
		if !errors.Is(err, cluster.ErrConflict) || !strings.Contains(err.Error(), "nodes run an older release") {
			t.Error(err)
		}
	}

	_, err := n.c.Create(ctx, "gold", map[string]string{"a": "b"}, cluster.TargetRunning)
	refused(err)
	_, _, err = n.c.Put(ctx, "gold", map[string]string{"a": "b"})
	refused(err)
	asked.Store(state.CommandVersion)
	eventually(t, "the cluster to know what its only member knows", func() bool {
		_, _, err = n.c.Put(ctx, "gold", map[string]string{"a": "b"})
		return err == nil
	})

	asked.Store(state.CommandVersion + 1)
	value := "c"
	_, err = n.c.Patch(ctx, "gold", map[string]*string{"a": &value})
	refused(err)
}

func TestOnlyTheLeaderAccepts(t *testing.T) {
	t.Parallel()
	k := newCluster(t, 3, nil, nil)
	k.startAll()
	leader := k.leader()
	for _, n := range k.nodes {
		if n != leader {
			_, err := n.c.apply(t.Context(), &raftv1.Command{Body: &raftv1.Command_InitCluster{InitCluster: &raftv1.InitCluster{}}})
			if !errors.Is(err, raftnode.ErrNotLeader) {
				t.Fatal(err)
			}
		}
	}
}

func TestABackupOfANewerVersionWaitsForOldMembers(t *testing.T) {
	t.Parallel()
	newer := single(t, nil)
	newer.ready()
	expect.NoError(t, newer.c.Require(t.Context(), cluster.NextVersion))

	var backup bytes.Buffer
	expect.NoError(t, newer.c.Snapshot(t.Context(), &backup))

	k := newCluster(t, 1, nil, nil)
	old := k.nodes[0]
	old.posesAs = cluster.FloorVersion
	k.startAll()
	expect.Error(t, old.c.Restore(t.Context(), &backup), "upgrade all nodes before you restore it")
}
