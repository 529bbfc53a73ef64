package coordinator

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/sys/delay"
)

// stopAll stops the nodes in order, so that the first one keeps the only vote.
func (k simulated) stopAll() {
	k.t.Helper()
	for _, n := range slices.Backward(k.nodes) {
		if err := n.c.Leave(k.t.Context()); err != nil {
			k.t.Fatal(err)
		}
		n.kill()
	}
}

// goOnAfterBackup saves the first node's volume while the cluster is stopped, lets the cluster go on under another leader, and restores
// that volume. The first node is stopped afterwards.
func (k simulated) goOnAfterBackup() {
	k.t.Helper()
	first := k.nodes[0]
	k.stopAll()
	backup := k.t.TempDir()
	if err := os.CopyFS(backup, os.DirFS(first.opts.DataDir)); err != nil {
		k.t.Fatal(err)
	}

	k.startAll()
	k.voters(3)
	k.create(first, "second")
	first.kill()
	k.create(k.nodes[1], "third")
	first.opts.DataDir = backup
}

// recordInLake gives the first node a lake that has all nodes and the term.
func (k simulated) recordInLake(term uint64) {
	record := RecordedCluster{ID: k.nodes[0].c.ClusterID(), Nodes: map[string]string{}, Term: term}
	for _, n := range k.nodes {
		record.Nodes[n.opts.NodeID] = n.opts.PeerListen
	}
	k.nodes[0].opts.Recorded = func(context.Context) ([]RecordedCluster, error) { return []RecordedCluster{record}, nil }
}

// failAfter returns a lake that stops answering after some time.
func failAfter(d time.Duration, lake func(context.Context) ([]RecordedCluster, error)) func(context.Context) ([]RecordedCluster, error) {
	end := time.Now().Add(d)
	return func(ctx context.Context) ([]RecordedCluster, error) {
		if time.Now().After(end) {
			return nil, context.DeadlineExceeded
		}
		return lake(ctx)
	}
}

func TestRestoredSoleVoterJoinsItsCluster(t *testing.T) {
	for _, c := range []struct {
		name string
		lake bool
		late time.Duration
	}{{"at once", false, 0}, {"peers are late", false, 5 * time.Second}, {"only the lake knows", true, 25 * time.Second}} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, 3, nil, func(t *testing.T, k simulated) {
				k.goOnAfterBackup()
				restored := k.nodes[0]
				if c.lake {
					k.recordInLake(k.leader().c.node.Term())
					restored.opts.Join = nil
					restored.opts.Recorded = failAfter(15*time.Second, restored.opts.Recorded)
				}

				cut := func(cut bool) {
					k.net.set(k.addrs[0], k.addrs[1], cut)
					k.net.set(k.addrs[0], k.addrs[2], cut)
				}

				cut(true)
				restored.start()
				var led atomic.Bool
				go func() {
					for !led.Load() && delay.Sleep(t.Context(), 10*time.Millisecond) {
						led.Store(restored.c.node.IsLeader())
					}
				}()

				time.Sleep(c.late)
				cut(false)
				restored.ready()
				k.voters(3)
				k.settled(18)
				if led.Load() {
					t.Error("the restored node has elected itself")
				}

				for _, n := range k.nodes {
					if got := len(n.c.Connectors()); got != 3 {
						t.Errorf("%s lists %d of 3 connectors", n.opts.NodeID, got)
					}
				}
			})
		})
	}
}

func TestSoleVoterStartsWhileItsPeersAreStopped(t *testing.T) {
	for _, lake := range []string{"with a lake", "without a lake"} {
		t.Run(lake, func(t *testing.T) {
			simulate(t, 3, nil, func(t *testing.T, k simulated) {
				k.stopAll()
				first := k.nodes[0]
				if lake == "with a lake" {
					k.recordInLake(first.c.node.Term())
					first.opts.Timing.Heartbeat = time.Hour // It must not wait for its peers at all.
				}
				first.start()
				eventually(t, "it to lead", first.c.node.IsLeader)
			})
		})
	}
}

func TestRestoredSoleVoterWaitsForStoppedPeersUntilItIsRecovered(t *testing.T) {
	simulate(t, 3, nil, func(t *testing.T, k simulated) {
		k.goOnAfterBackup()
		k.recordInLake(k.leader().c.node.Term())
		k.nodes[1].kill()
		k.nodes[2].kill()
		restored := k.nodes[0]
		restored.start()
		time.Sleep(time.Minute)
		if awaited := restored.c.Awaited(); !strings.Contains(awaited, "n2, n3") || !strings.Contains(awaited, "cluster recover") {
			t.Fatalf("it waits for %q", awaited)
		}

		restored.kill()
		restored.opts.PeerAdvertised = k.addrs[0]
		if err := Recover(restored.opts); err != nil {
			t.Fatal(err)
		}
		restored.start()
		restored.ready()
	})
}

// The lake is ahead of all volumes if they are all restored.
func TestClusterThatIsRestoredAsAWholeStartsInANewTerm(t *testing.T) {
	simulate(t, 3, nil, func(t *testing.T, k simulated) {
		k.stopAll()
		const recorded = 50
		k.recordInLake(recorded)
		k.startAll()
		if term := k.leader().c.node.Term(); term <= recorded {
			t.Errorf("it leads in term %d, which was used before", term)
		}
	})
}
