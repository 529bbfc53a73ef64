package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
)

// testDisk is "full", "hangs" or is "slow" for the writes whose path contains a text.
type testDisk struct {
	mu           sync.Mutex
	fault, match string
}

func (d *testDisk) set(fault, match string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault, d.match = fault, match
}

func (d *testDisk) write(ctx context.Context, path string) error {
	for {
		d.mu.Lock()
		fault, match := d.fault, d.match
		d.mu.Unlock()

		switch {
		case fault == "" || !strings.HasSuffix(path, match):
			return nil
		case fault == "full":
			return syscall.ENOSPC
		case fault == "slow":
			delay.Sleep(ctx, time.Second)
			return nil
		case !delay.Sleep(ctx, 100*time.Millisecond):
			return ctx.Err()
		}
	}
}

// simulated is a cluster in simulated time, with the default time-outs and a connector of six tasks.
type simulated struct {
	*testCluster
	disks map[*testNode]*testDisk
}

func simulate(t *testing.T, nodes int, adapt func(int, *Options), test func(*testing.T, simulated)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &broker{}
		b.set(cluster.Topic{Name: "a", Partitions: 1}, cluster.Topic{Name: "b", Partitions: 1}, cluster.Topic{Name: "c", Partitions: 1})
		k := simulated{&testCluster{t: t, net: newNetwork()}, map[*testNode]*testDisk{}}
		virtual := new(kfake.VirtualNetwork)
		k.net.connect = virtual.DialContext
		for i := range nodes {
			k.addrs = append(k.addrs, fmt.Sprintf("127.0.0.1:%d", 8093+i))
		}

		for i, address := range k.addrs {
			disk := &testDisk{}
			o := Options{
				NodeID:      fmt.Sprintf("n%d", i+1),
				DataDir:     t.TempDir(),
				PeerListen:  address,
				Join:        k.addrs,
				Logger:      testLogger(t),
				Discovery:   b,
				Listen:      virtual.Listen,
				Dial:        k.net.dial(address),
				BeforeWrite: disk.write,
			}
			if adapt != nil {
				adapt(i, &o)
			}

			n := &testNode{t: t, opts: o, running: map[cluster.TaskID]uint64{}}
			k.nodes = append(k.nodes, n)
			k.disks[n] = disk
		}
		defer func() {
			for _, n := range k.nodes {
				n.kill()
			}
			time.Sleep(time.Minute) // Raft's connections end by their deadlines.
		}()

		k.startAll()
		k.voters(nodes)
		k.create(k.nodes[0], "first")
		k.settled(6)
		test(t, k)
	})
}

func (k simulated) create(through *testNode, name string) {
	k.t.Helper()
	if _, err := through.c.Create(k.t.Context(), name, map[string]string{"a": "b"}, cluster.TargetRunning); err != nil {
		k.t.Fatalf("create %s through %s: %v", name, through.opts.NodeID, err)
	}
}

func (k simulated) except(n *testNode) []*testNode {
	return slices.DeleteFunc(slices.Clone(k.nodes), func(other *testNode) bool { return other == n })
}

// runWithout waits until the other nodes run all tasks.
func (k simulated) runWithout(sick *testNode, tasks int) {
	k.t.Helper()
	(&testCluster{t: k.t, nodes: k.except(sick)}).settled(tasks)
}

// recovered waits until a node has tasks again, and all run once.
func (k simulated) recovered(n *testNode, tasks int) {
	k.t.Helper()
	time.Sleep(10 * time.Second)
	eventually(k.t, "tasks on "+n.opts.NodeID, func() bool { return len(n.tasks()) > 0 && n.c.Condition().DiskProblem == "" })
	k.settled(tasks)
}

// watchDeaths returns a function that reports whether any of the nodes has seen one of them dead since.
func watchDeaths(t *testing.T, nodes []*testNode) func() bool {
	var died atomic.Bool
	go func() {
		for delay.Sleep(t.Context(), 10*time.Millisecond) {
			for _, n := range nodes {
				for _, other := range nodes {
					if m, _ := n.c.member(other.opts.NodeID); !m.Alive {
						died.Store(true)
					}
				}
			}
		}
	}()
	return died.Load
}

func TestNodeWithFaultyDiskLosesItsTasksAndRecovers(t *testing.T) {
	for _, role := range []string{"follower", "leader"} {
		for _, c := range []struct{ fault, file, shown string }{
			{"full", "", "no space left"}, {"hangs", "", "hanging"}, {"full", "raft.db", "no space left"}, {"full", "probe", "no space left"},
		} {
			t.Run(role+" "+c.fault+" "+c.file, func(t *testing.T) {
				simulate(t, 3, nil, func(t *testing.T, k simulated) {
					sick := k.leader()
					if role == "follower" {
						sick = k.except(sick)[0]
					}
					healthy := k.except(sick)
					died := watchDeaths(t, healthy)
					k.disks[sick].set(c.fault, c.file)
					k.create(healthy[0], "second")
					k.runWithout(sick, 12)

					// A new leader must not take the node for healthy, and the new term must not end its process.
					if err := healthy[0].c.TransferLeader(t.Context(), ""); err != nil {
						t.Fatal(err)
					}
					time.Sleep(8 * time.Second)

					for range 100 {
						time.Sleep(100 * time.Millisecond)
						if m, _ := healthy[0].c.member(sick.opts.NodeID); m.Alive || sick.c.node.IsLeader() {
							t.Fatalf("the node is alive (%v) or leads", m.Alive)
						}
					}

					problem := healthy[0].c.Conditions(t.Context())[slices.Index(k.nodes, sick)].DiskProblem
					if !strings.Contains(problem, c.shown) || !strings.Contains(problem, sick.opts.DataDir) {
						t.Errorf("the status says %q", problem)
					}
					if died() {
						t.Error("a healthy node was declared dead")
					}
					k.disks[sick].set("", "")
					k.recovered(sick, 12)
				})
			})
		}
	}
}

// With two nodes nothing can move, and no other leader can be elected.
func TestTwoNodesKeepTheirTasksWhileADiskHangs(t *testing.T) {
	simulate(t, 2, nil, func(t *testing.T, k simulated) {
		for _, sick := range k.nodes {
			k.still(6 * time.Second)
			k.disks[sick].set("hangs", "")
			for range 100 {
				time.Sleep(100 * time.Millisecond)
				if running := len(k.running()); running != 6 {
					t.Fatalf("%d of 6 tasks run", running)
				}
			}
			k.disks[sick].set("", "")
		}
	})
}

func TestSlowFollowersKeepTheirLeader(t *testing.T) {
	simulate(t, 3, nil, func(t *testing.T, k simulated) {
		lead := k.leader()
		term := lead.c.node.Term()
		for _, n := range k.except(lead) {
			k.disks[n].set("slow", "")
		}

		k.create(lead, "second")
		k.settled(12)
		if !lead.c.node.IsLeader() || lead.c.node.Term() != term {
			t.Error("there was an election")
		}
	})
}

func TestNodeStartsWithFullDisk(t *testing.T) {
	simulate(t, 1, nil, func(t *testing.T, k simulated) {
		n := k.nodes[0]
		k.disks[n].set("full", "")
		n.restart()
		eventually(t, "the status to name the disk", func() bool { return n.c.Condition().DiskProblem != "" })
		k.disks[n].set("", "")
		k.recovered(n, 6)
	})
}

func TestLeaderThatNobodyCanConnectToResigns(t *testing.T) {
	simulate(t, 3, nil, func(t *testing.T, k simulated) {
		sick := k.leader()
		healthy := k.except(sick)
		died := watchDeaths(t, healthy)
		for _, n := range healthy {
			k.net.setOneWay(n.opts.PeerListen, sick.opts.PeerListen, true)
		}

		k.create(healthy[0], "second")
		k.runWithout(sick, 12)
		time.Sleep(15 * time.Second)
		if died() || sick.c.node.IsLeader() {
			t.Errorf("a healthy node was declared dead (%v), or the node still leads", died())
		}

		for _, n := range healthy {
			k.net.setOneWay(n.opts.PeerListen, sick.opts.PeerListen, false)
		}
		k.recovered(sick, 12)
	})
}

// If the others can open no connections at all, none of them can lead, and their tasks must move to the one that can.
func TestLeaderStaysIfNoOtherCanBeElected(t *testing.T) {
	simulate(t, 3, nil, func(t *testing.T, k simulated) {
		lead := k.leader()
		for _, n := range k.except(lead) {
			for _, to := range k.addrs {
				k.net.setOneWay(n.opts.PeerListen, to, true)
			}
		}
		eventually(t, "all tasks on the leader", func() bool { return len(lead.tasks()) == 6 })
	})
}

func TestScaledTimingOutlastsLongerSilence(t *testing.T) {
	scale := func(_ int, o *Options) { o.Timing = o.Timing.Scaled(5) }
	simulate(t, 3, scale, func(t *testing.T, k simulated) {
		lead := k.leader()
		term := lead.c.node.Term()
		died := watchDeaths(t, k.nodes)
		for _, cut := range []bool{true, false} {
			for _, n := range k.except(lead) {
				k.net.set(n.opts.PeerListen, lead.opts.PeerListen, cut)
			}
			time.Sleep(1300 * time.Millisecond)
		}

		k.create(lead, "second")
		if died() || lead.c.node.Term() != term || lead.c.Condition().LeasesLost > 0 {
			t.Errorf("a node died (%v), there was an election, or a lease was lost", died())
		}
	})
}

func TestNodesWithDifferentTimingWorkTogether(t *testing.T) {
	scale := func(i int, o *Options) { o.Timing = o.Timing.Scaled(float64(1 + 9*(i%2))) }
	simulate(t, 3, scale, func(t *testing.T, k simulated) {
		died := watchDeaths(t, k.nodes)
		for _, n := range k.nodes {
			if err := n.c.TransferLeader(t.Context(), n.opts.NodeID); err != nil {
				t.Fatal(err)
			}
			time.Sleep(15 * time.Second)
			if died() || k.leader() != n {
				t.Fatalf("a node died (%v) under %s, or that one no longer leads", died(), n.opts.NodeID)
			}
		}
	})
}
