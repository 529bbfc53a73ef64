package coordinator

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// TestNodeWithoutItsVotesDoesNotVote: of three nodes two have a write, one of these loses its folder, and the other one is away for a
// while. The third, which lacks the write, must not be elected by one that has forgotten it.
func TestNodeWithoutItsVotesDoesNotVote(t *testing.T) {
	t.Parallel()
	k := newCluster(t, 3, nil, nil)
	k.startAll()
	k.voters(3)
	lead := k.leader()

	var forgets, lags *testNode
	for _, n := range k.nodes {
		switch {
		case n == lead:
		case forgets == nil:
			forgets = n
		default:
			lags = n
		}
	}

	lags.kill()
	if _, err := lead.c.Create(t.Context(), "c", map[string]string{"a": "b"}, cluster.TargetRunning); err != nil {
		t.Fatal(err)
	}

	lead.kill()
	forgets.kill()
	if err := os.RemoveAll(filepath.Join(forgets.opts.DataDir, "raft")); err != nil {
		t.Fatal(err)
	}
	forgets.start()
	lags.start()

	for range 2 { // also not after another start
		for until := time.Now().Add(10 * quick().Raft.Heartbeat); time.Now().Before(until); time.Sleep(quick().Raft.Heartbeat / 10) {
			for _, n := range []*testNode{forgets, lags} {
				if n.c.node.IsLeader() {
					t.Fatalf("%s leads without the write", n.opts.NodeID)
				}
			}
		}
		forgets.restart()
	}

	lead.start()
	for _, n := range k.nodes {
		n.ready()
		eventually(t, "the write on "+n.opts.NodeID, func() bool { _, err := n.c.Connector("c"); return err == nil })
	}
	k.voters(3)
}

// TestEmptyNodeThatTheLeaderReachesFirst: the leader sends its log to a voter that has lost its folder before that node has
// asked to join. It must be admitted all the same, also without seeds and after another start, and then it votes.
func TestEmptyNodeThatTheLeaderReachesFirst(t *testing.T) {
	t.Parallel()
	for _, variant := range []string{"at once", "after a restart", "without seeds"} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			k := newCluster(t, 3, nil, nil)
			k.startAll()
			k.voters(3)
			lead := k.leader()
			n := k.nodes[(slices.Index(k.nodes, lead)+1)%3]
			n.kill()
			if err := os.RemoveAll(n.opts.DataDir); err != nil {
				t.Fatal(err)
			}
			if variant == "without seeds" {
				n.opts.Join = nil
			}

			c, err := New(n.opts)
			if err != nil {
				t.Fatal(err)
			}
			eventually(t, "the leader's log", func() bool { return len(c.node.Servers()) == 3 })

			if variant == "after a restart" {
				if err := c.Close(); err != nil {
					t.Fatal(err)
				}
				c, err = New(n.opts)
				if err != nil {
					t.Fatal(err)
				}
			}

			if !c.node.Abstains() {
				t.Error("it votes before it is admitted")
			}

			ctx, cancel := context.WithCancel(context.Background())
			n.c, n.cancel, n.done = c, cancel, make(chan error, 1)
			n.wg.Go(func() { n.done <- c.Run(ctx) })
			n.ready()
			eventually(t, "its admission", func() bool { return !c.node.Abstains() })
			k.voters(3)
			k.leader().kill()
			k.leader()
		})
	}
}

// TestFounderThatWasStoppedEarly: a node is stopped after it has formed its cluster, and before it has noted that.
func TestFounderThatWasStoppedEarly(t *testing.T) {
	t.Parallel()
	k := newCluster(t, 1, nil, nil)
	k.startAll()
	n := k.nodes[0]
	n.kill()
	if err := n.c.joining.begin(); err != nil {
		t.Fatal(err)
	}

	n.start()
	n.ready()
	eventually(t, "its vote", func() bool { return !n.c.node.Abstains() })
}
