package coordinator

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
)

// TestNodesReportTheirCondition: any node returns the conditions of all others, and forwards log levels.
func TestNodesReportTheirCondition(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	levels := map[int]string{}
	k := newCluster(t, 3, nil, func(i int, o *Options) {
		o.Refused = func() int64 { return int64(i) }
		o.SetLevel = func(logger string, level slog.Level) {
			mu.Lock()
			defer mu.Unlock()
			levels[i] = fmt.Sprint(logger, " ", level)
		}
		if i == 2 {
			o.Now = func() time.Time { return time.Now().Add(10 * time.Second) }
		}
	})

	k.startAll()
	k.voters(3)
	ctx := context.Background()
	for _, c := range k.nodes[0].c.Conditions(ctx) {
		i := slices.IndexFunc(k.nodes, func(n *testNode) bool { return n.opts.NodeID == c.Node })
		ahead := time.Duration(c.ClockAheadMs) * time.Millisecond
		if c.Problem != "" || c.RefusedCommits != uint64(i) || !c.HoldsLease || c.CommandVersion != state.CommandVersion || c.PeerVersion != 1 ||
			(ahead > 5*time.Second) != (i == 2) {
			t.Errorf("%+v", c)
		}
	}

	if err := k.nodes[0].c.SetLevels(ctx, "worker", slog.LevelDebug); err != nil {
		t.Fatal(err)
	}

	mu.Lock()
	if levels[0] != "" || levels[1] != "worker DEBUG" || levels[2] != "worker DEBUG" {
		t.Errorf("levels set: %v", levels)
	}
	mu.Unlock()
	k.nodes[2].kill()
	if c := k.nodes[0].c.Conditions(ctx); len(c) != 3 || c[2].Problem == "" {
		t.Errorf("of a node that is gone: %+v", c)
	}

	// A node that loses contact stops its tasks and reports that later.
	k.nodes[2].start()
	k.nodes[2].ready()
	k.voters(3)
	eventually(t, "a lease to lose", k.nodes[2].c.HoldsLease)
	for _, a := range k.addrs[:2] {
		k.net.set(k.addrs[2], a, true)
	}
	eventually(t, "the lease to end", func() bool { return !k.nodes[2].c.Condition().HoldsLease })

	for _, a := range k.addrs[:2] {
		k.net.set(k.addrs[2], a, false)
	}
	eventually(t, "the status to report it", func() bool {
		c := k.nodes[0].c.Conditions(ctx)[2]
		return c.HoldsLease && c.LeasesLost > 0 && c.LeaseLostMs > 0
	})
}

func TestAnotherNodeLearnsTheWholeConditionOfANode(t *testing.T) {
	table := cluster.TaskID{Connector: "other", Kind: cluster.TableTask, Table: "t"}
	want := cluster.Condition{
		Node:           "n2",
		HoldsLease:     true,
		RefusedCommits: 7,
		Binary:         "0.1.2",
		CommandVersion: state.CommandVersion,
		PeerVersion:    1,
		SnapshotFormat: state.SnapshotFormat,
		Indexes:        []cluster.KeyIndex{{Task: table, Following: true, Percent: 40, Problem: "slow"}, {Task: table, Ready: true}},
		Zone:           "east",
		Usage:          cluster.Usage{CPU: 1, CPULimit: 2, Memory: 3, MemoryLimit: 4},
	}

	describe := func(_ int, o *Options) {
		o.Version = want.Binary
		o.Zone = want.Zone
		o.Refused = func() int64 { return 7 }
		o.Indexes = func() []cluster.KeyIndex { return want.Indexes }
		o.Usage = func() cluster.Usage { return want.Usage }
	}

	simulate(t, 3, describe, func(t *testing.T, k simulated) {
		for _, n := range k.nodes {
			eventually(t, "the condition of n2 on "+n.opts.NodeID, func() bool {
				got := n.c.Conditions(t.Context())[1]
				current := want
				current.AppliedIndex = k.nodes[1].c.node.AppliedIndex()
				current.Term = k.nodes[1].c.node.Term()
				current.LeasesLost, current.LeaseLostMs = got.LeasesLost, got.LeaseLostMs
				return fmt.Sprint(got) == fmt.Sprint(current)
			})
		}
	})
}
