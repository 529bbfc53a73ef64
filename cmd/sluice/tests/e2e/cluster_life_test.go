//go:build real

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestClusterLife takes one cluster through everything that an operator does to it, while a shop writes to Apache Kafka. All connections
// are authenticated. After each step new records must reach every table, and at the end the rows must be exact.
func TestClusterLife(t *testing.T) {
	l := newClusterLife(t)
	released := releasedBinary(t, lastRelease)
	current := proc.Sluice(t)

	l.step("start 1 node of the last release", func() {
		l.binary = released
		l.scale(1)
		l.shop(t, envSeed(t, "SLUICE_LIFE_SEED", 23), map[string]string{"commit.interval.ms": "500"})
		l.load.run(l.client, 100)
	})

	l.step("scale to 3", func() { l.scale(3) })
	l.step("upgrade with deploy/roll", func() {
		l.binary = current
		l.roll(t, current)
	})

	l.step("scale to 5", func() { l.scale(5) })
	l.step("scale to 2", func() { l.scale(2) })
	l.step("scale to 4, with the old volumes", func() { l.scale(4) })
	l.step("roll back", func() { l.rollTo(released) })
	l.step("upgrade again", func() { l.rollTo(current) })
	l.step("rotate cluster.secret", l.rotateClusterSecret)
	l.step("rotate the certificate and the token for REST", l.rotateREST)
	l.step("rotate the client certificate for Kafka", l.rotateKafka)
	l.step("scale to 0 and back, with certificates in place of cluster.secret", func() {
		l.scale(0)
		l.usePeerCertificates()
		l.scale(4)
	})

	l.step("rotate the peers' certificates and their authority", l.rotatePeers)
	l.step("lose all data directories, and restore from the lake", l.loseDataAndRestore)
	l.finish(t)
}

// clusterLife runs nodes as a StatefulSet does. The nodes of its cluster are the first few of pods.
type clusterLife struct {
	*cluster
	lifeSecrets
	t      *testing.T
	pods   []*node
	binary string
	env    map[string]string // for the next start of each node
}

func newClusterLife(t *testing.T) *clusterLife {
	l := &clusterLife{t: t, env: map[string]string{}}
	l.secretsDir = t.TempDir()
	l.cluster = prepare(t, 5, stack{broker: l.startKafka()})
	l.pods = l.nodes
	l.nodes = nil
	l.protectREST()
	l.setenv("SLUICE_CLUSTER_SECRET", "the first secret of the cluster")
	return l
}

func (l *clusterLife) setenv(name, value string) {
	l.env[name] = value
	var env []string
	for name, value := range l.env {
		env = append(env, name+"="+value)
	}
	for _, n := range l.pods {
		n.env = env
	}
}

// step changes the cluster, and waits until it works again.
func (l *clusterLife) step(name string, change func()) {
	l.t.Log(name)
	began := time.Now()
	change()
	l.awaitMembers()
	l.fresh(l.t, began, l.load.sofar(), time.Minute)
	l.t.Logf("  done after %s", time.Since(began).Round(100*time.Millisecond))
}

// scale starts or stops the last nodes, all at once and without any command to the cluster.
func (l *clusterLife) scale(replicas int) {
	kept := min(replicas, len(l.nodes))
	var stopping sync.WaitGroup
	for _, n := range l.nodes[kept:] {
		stopping.Go(func() { l.stop(n) })
	}

	stopping.Wait()
	l.nodes = l.pods[:replicas]
	var seeds []string
	for _, n := range l.nodes {
		settings := l.read(filepath.Join(n.dir, "sluice.yaml"))
		seeds = append(seeds, regexp.MustCompile(`peer.advertised: (.*)`).FindStringSubmatch(settings)[1])
	}

	l.setenv("SLUICE_CLUSTER_JOIN", strings.Join(seeds, ","))
	for _, n := range l.nodes[kept:] {
		n.bin = l.binary
		n.start(l.t)
	}
	for _, n := range l.nodes {
		n.ready(l.t)
	}
}

// rollTo restarts the nodes from the last to the first, each as soon as the previous one is ready.
func (l *clusterLife) rollTo(binary string) {
	l.binary = binary
	for _, n := range slices.Backward(l.nodes) {
		l.stop(n)
		n.bin = binary
		n.start(l.t)
		n.ready(l.t)
	}
}

func (l *clusterLife) stop(n *node) {
	if err := n.Stop(time.Minute); err != nil {
		l.t.Errorf("SIGTERM of %s: %v", n.id, err)
	}
}

// awaitMembers waits until every node sees a leader, enough voters, and all running nodes alive. Nodes that have left must not be listed,
// although the last release may do that.
func (l *clusterLife) awaitMembers() {
	wantVoters := (len(l.nodes)-1)/2*2 + 1
	proc.Eventually(l.t, time.Minute, "the members are the running nodes", func() (bool, string) {
		for _, n := range l.nodes {
			members := n.members(l.t)
			var alive []string
			voters := 0
			for _, m := range members {
				if m.Alive && !m.Draining {
					alive = append(alive, m.ID)
				}
				if m.Alive && m.Voter {
					voters++
				}
			}

			hasLeader := slices.ContainsFunc(members, func(m memberStatus) bool { return m.Leader })
			listsOthers := len(members) > len(alive) && l.binary == proc.Sluice(l.t)
			if !hasLeader || voters < wantVoters || listsOthers || !slices.Equal(alive, l.ids()) {
				return false, fmt.Sprintf("%s sees %+v", n.id, members)
			}
		}

		return true, ""
	})
}

func (l *clusterLife) loseDataAndRestore() {
	t := l.t
	_, before := l.nodes[0].call(t, "GET", "/connectors/shop/config", nil)
	replicas := len(l.nodes)
	for _, n := range l.nodes {
		n.Kill()
	}

	for _, n := range l.pods {
		if err := os.RemoveAll(filepath.Join(n.dir, "data")); err != nil {
			t.Fatal(err)
		}
	}

	l.nodes = nil
	l.scale(replicas)
	proc.Eventually(t, time.Minute, "the status says how to restore the connectors", func() (bool, string) {
		time.Sleep(200 * time.Millisecond)
		out, _ := exec.Command(proc.Sluice(t), "cluster", "status").CombinedOutput()
		return strings.Contains(string(out), "sluice cluster restore --from-lake"), string(out)
	})

	if out, err := exec.Command(proc.Sluice(t), "cluster", "restore", "--from-lake").CombinedOutput(); err != nil {
		t.Fatalf("sluice cluster restore --from-lake: %v\n%s", err, out)
	}
	if status, after := l.nodes[0].call(t, "GET", "/connectors/shop/config", nil); status != 200 || after != before {
		t.Fatalf("the restored connector is %s, want %s", after, before)
	}
}
