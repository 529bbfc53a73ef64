package coordinator

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// scaled is a cluster that counts its acknowledged writes.
type scaled struct {
	*testCluster
	writes int
}

func newScaled(t *testing.T, n int, adapt func(int, *Options)) *scaled {
	t.Helper()
	k := &scaled{testCluster: newCluster(t, n, nil, adapt)}
	k.startAll()
	k.voters(n)
	k.expect(k.nodes...)
	return k
}

// stop stops nodes gracefully and at the same time.
func (k *scaled) stop(nodes ...*testNode) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			if err := n.c.Leave(k.t.Context()); err != nil {
				k.t.Errorf("%s: %v", n.opts.NodeID, err)
			}
			n.kill()
		})
	}

	wg.Wait()
}

// expect starts the nodes that are down. It checks that these nodes are the cluster, accept a write, and have all earlier ones.
func (k *scaled) expect(nodes ...*testNode) {
	k.t.Helper()
	for _, n := range nodes {
		if n.cancel == nil {
			n.start()
		}
	}

	for _, n := range nodes {
		n.ready()
	}
	k.writes++
	if _, err := nodes[0].c.Create(k.t.Context(), fmt.Sprint("c", k.writes), nil, cluster.TargetStopped); err != nil {
		k.t.Fatal(err)
	}

	for _, n := range nodes {
		eventually(k.t, fmt.Sprintf("%d live members and %d writes on %s", len(nodes), k.writes, n.opts.NodeID), func() bool {
			connectors, _, _ := n.c.Owned()
			members := n.c.Members()
			dead := slices.ContainsFunc(members, func(m cluster.Member) bool { return !m.Alive })
			return len(connectors) == k.writes && len(members) == len(nodes) && !dead
		})
	}
}

func (k *scaled) isolate(n *testNode, cut bool) {
	for _, address := range k.addrs {
		k.net.set(n.opts.PeerAdvertised, address, cut)
	}
}

func (k *scaled) lead(n *testNode) {
	eventually(k.t, n.opts.NodeID+" to lead", func() bool {
		return n.c.TransferLeader(k.t.Context(), n.opts.NodeID) == nil && n.c.leading() != nil
	})
}

func TestScaleInAndOut(t *testing.T) {
	t.Parallel()
	k := newScaled(t, 5, nil)
	for _, replicas := range []int{2, 1} {
		k.lead(k.nodes[4])
		k.stop(k.nodes[replicas:]...)
		k.expect(k.nodes[:replicas]...)
		k.expect(k.nodes...)
		k.voters(5)
	}

	for replicas := 4; replicas > 0; replicas-- {
		k.stop(k.nodes[replicas])
		k.expect(k.nodes[:replicas]...)
	}
}

func TestScaleToZeroAndBack(t *testing.T) {
	t.Parallel()
	// On a busy machine, a short silence of the first node would rightly leave the vote with another one.
	k := newScaled(t, 3, func(_ int, o *Options) { o.Timing.Dead = 5 * time.Second })
	for _, n := range k.nodes { // as the hooks of the pods do
		if err := n.c.DrainUntilRestart(t.Context(), n.opts.NodeID); err != nil {
			t.Fatal(err)
		}
	}

	k.stop(k.nodes...)
	k.expect(k.nodes[0])
	k.expect(k.nodes...)

	// The node that stops last has a write that the others lack, so they wait for it.
	k.stop(k.nodes[:2]...)
	k.expect(k.nodes[2])
	k.stop(k.nodes[2])
	k.nodes[0].start()
	defer func() {
		if c := k.nodes[0].c; t.Failed() {
			t.Logf("n1 is at the stage %q, and knows the servers %v", c.Stage(), c.node.Servers())
		}
	}()

	eventually(t, "n1 to name the missing node", func() bool { return strings.Contains(k.nodes[0].c.Stage(), "n3 does not answer") })
	k.expect(k.nodes...)
}

func TestScaleInWhileANodeIsFrozen(t *testing.T) {
	t.Parallel()
	k := newScaled(t, 5, nil)
	k.lead(k.nodes[0])
	k.isolate(k.nodes[1], true)
	k.stop(k.nodes[4])
	if err := k.nodes[3].c.DrainUntilRestart(t.Context(), "n4"); err != nil {
		t.Fatal(err)
	}

	time.Sleep(2 * quick().DeadVoter)
	k.stop(k.nodes[3])
	k.isolate(k.nodes[1], false)
	k.expect(k.nodes[:3]...)
}

// A node that was down while another one got its vote must be willing to elect it.
func TestVoteForANodeThatJoinedMeanwhile(t *testing.T) {
	t.Parallel()
	k := &scaled{testCluster: newCluster(t, 4, nil, func(_ int, o *Options) {
		o.Join = o.Join[:3]
		o.Timing.DeadVoter = time.Hour
	})}

	k.expect(k.nodes[:3]...)
	k.voters(3)
	k.nodes[0].kill()
	k.nodes[3].start()
	k.voters(4)
	k.stop(k.nodes[2])
	k.nodes[1].kill()
	k.nodes[0].start()
	k.nodes[0].ready()
}

func TestNodeThatLeftIsForgottenAndReturns(t *testing.T) {
	t.Parallel()
	k := newScaled(t, 3, func(_ int, o *Options) { o.Timing.DeadVoter = 10 * time.Millisecond })
	k.stop(k.nodes[2])
	eventually(t, "n3 to be removed", func() bool { return len(k.nodes[0].c.node.Servers()) == 2 })
	k.expect(k.nodes[:2]...)
	k.expect(k.nodes...)
	k.voters(3)
}

func TestAllNodesReturnWithOtherAddresses(t *testing.T) {
	t.Parallel()
	k := newScaled(t, 3, nil)
	fresh := addresses(t, 3)

	swapped := []string{fresh[1], fresh[2], fresh[0]}
	for _, next := range [][]string{fresh, swapped} {
		k.nodes[0].kill() // the only seed lacks a write, so it cannot be elected
		if err := k.nodes[1].c.Undrain(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}

		for i, n := range k.nodes {
			n.kill()
			n.opts.PeerListen = next[i]
			n.opts.PeerAdvertised = next[i]
			n.opts.Join = next[:1]
		}

		k.expect(k.nodes...)
		for i, n := range k.nodes {
			eventually(t, "Raft to have the address of "+n.opts.NodeID, func() bool {
				s, _ := k.leader().c.server(n.opts.NodeID)
				return s.Voter && s.Address == next[i]
			})
		}
	}
}

// Like pods, these nodes are reached by their advertised names only.
func TestNodesUseAdvertisedAddresses(t *testing.T) {
	t.Parallel()
	names := []string{"n1.test:8093", "n2.test:8093"}
	newScaled(t, 2, func(i int, o *Options) {
		listeners := o.Join
		o.Join = names
		o.PeerAdvertised = names[i]
		o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if !slices.Contains(names, address) {
				return nil, fmt.Errorf("no route to %s", address)
			}
			return new(net.Dialer).DialContext(ctx, network, listeners[slices.Index(names, address)])
		}
	})
}

func TestVotersSpreadOverZones(t *testing.T) {
	t.Parallel()
	k := &scaled{testCluster: newCluster(t, 4, nil, func(i int, o *Options) { o.Zone = "aabc"[i : i+1] })}
	k.expect(k.nodes[:3]...)
	k.voters(3)
	k.expect(k.nodes...)
	eventually(t, "one voter in each zone", func() bool {
		m := k.nodes[3].c.Members()
		return m[0].Voter != m[1].Voter && m[2].Voter && m[3].Voter
	})
}

func TestEmptyNodesWaitForTheOnlyCopy(t *testing.T) {
	t.Parallel()
	k := newScaled(t, 3, nil)
	only := k.nodes[2]
	record := RecordedCluster{ID: only.c.ClusterID(), Nodes: map[string]string{"n1": k.addrs[0], "n2": k.addrs[1], "n3": k.addrs[2]}}
	for _, n := range k.nodes {
		n.kill()
	}

	for _, n := range k.nodes[:2] {
		if err := os.RemoveAll(n.opts.DataDir); err != nil {
			t.Fatal(err)
		}
		n.opts.Recorded = func(context.Context) ([]RecordedCluster, error) { return []RecordedCluster{record}, nil }
		n.start()
	}

	for _, n := range k.nodes[:2] {
		eventually(t, "the empty nodes to wait", func() bool { return strings.Contains(n.c.Stage(), "only copy of cluster "+record.ID) })
	}

	only.start()
	eventually(t, "the way out", func() bool {
		return strings.Contains(only.c.Stage(), "n1 has lost its data") && strings.Contains(only.c.Stage(), "sluice cluster recover")
	})
	only.kill()
	if err := Recover(only.opts); err != nil {
		t.Fatal(err)
	}
	k.expect(k.nodes...)
}
