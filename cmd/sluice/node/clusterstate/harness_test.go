package clusterstate

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

// testCluster stands in for Raft, so that minutes pass at no cost. The tests of package node use the real coordinator.
type testCluster struct {
	t       *testing.T
	id      string
	hosts   string // the prefix of the host names
	notices notice.List
	dirs    map[string]string
	stops   map[string]func()
	// index is the end of the Raft log, and membersChangedAt the last change of members in it.
	index, membersChangedAt atomic.Uint64
	// cutOff has the index that each node without a lease had applied when it lost contact.
	cutOff sync.Map
	// isUpgraded reports that release 0.9 has founded the cluster.
	isUpgraded     bool
	acceptsAnyLake bool
	hasCommitted   atomic.Bool

	mu         sync.Mutex
	leader     string
	nodes      map[string]*Recorder // nil: the node is down
	connectors map[string]cluster.Connector
}

// startCluster starts the nodes n1, n2 and so on, one for each lake.
func startCluster(t *testing.T, id, hosts string, lakes ...objstore.Bucket) *testCluster {
	c := &testCluster{
		t:          t,
		id:         id,
		hosts:      hosts,
		leader:     "n1",
		dirs:       map[string]string{},
		stops:      map[string]func(){},
		nodes:      map[string]*Recorder{},
		connectors: map[string]cluster.Connector{},
	}

	c.index.Store(1)
	t.Cleanup(c.stopAll)
	for i, lake := range lakes {
		c.start("n"+string(rune('1'+i)), lake)
	}
	pass(time.Second)
	return c
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (c *testCluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// start starts or restarts a node.
func (c *testCluster) start(node string, lake objstore.Bucket) {
	if c.dirs[node] == "" {
		c.dirs[node] = c.t.TempDir()
	} else {
		c.stop(node)
	}

	k := New(Options{
		Self:    Node{ID: node, Host: c.hosts + node, DataDir: c.dirs[node]},
		Cluster: testMember{c, node},
		Tables:  c.tables,
		Lake:    func(context.Context) (objstore.Bucket, error) { return lake, nil },
		Log:     slog.New(slog.DiscardHandler),

		NeedsLake:    func(cluster.Connector) bool { return true },
		HasCommitted: func(objstore.Bucket) bool { return node == "n1" && c.hasCommitted.Load() },
		Memory:       expect.Must(lakememory.Load(lakememory.Options{Dir: c.dirs[node], Address: lake.URL(), AcceptsAny: c.acceptsAnyLake})),
	})

	c.locked(func() { c.nodes[node] = k })
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = k.Run(ctx) })
	wg.Go(func() {
		for {
			select {
			case <-time.After(Interval):
				_ = k.Probe(ctx)
			case <-ctx.Done():
				return
			}
		}
	})

	c.stops[node] = func() {
		cancel()
		wg.Wait()
	}
}

func (c *testCluster) stop(node string) {
	c.stops[node]()
	c.locked(func() { c.nodes[node] = nil })
}

func (c *testCluster) stopAll() {
	for node := range c.stops {
		c.stop(node)
	}
}

func (c *testCluster) elect(node string) { c.locked(func() { c.leader = node }) }

func (c *testCluster) node(id string) (k *Recorder) {
	c.locked(func() { k = c.nodes[id] })
	return k
}

func (c *testCluster) put(name, topic string, target cluster.TargetState) {
	c.locked(func() {
		c.connectors[name] = cluster.Connector{Name: name, Target: target, Config: map[string]string{"topics": topic}}
	})
	c.node("n1").SaveChanges(c.t.Context())
}

func (c *testCluster) run(name, topic string) { c.put(name, topic, cluster.TargetRunning) }

// wantAdmitted checks which of the running nodes may run tasks. The others must report a different lake.
func (c *testCluster) wantAdmitted(nodes ...string) {
	c.t.Helper()
	for _, m := range c.Members() {
		if !m.Alive {
			continue
		}
		want := slices.Contains(nodes, m.ID)
		k := c.node(m.ID)
		if verdict, _ := k.Verdict(); k.Admitted() != want || (verdict == cluster.DifferentLake) == want {
			c.t.Fatalf("%s: verdict %q, admitted %v, want %v", m.ID, verdict, k.Admitted(), want)
		}
	}
}

// wantProblem checks that n1 reports a problem with a text, or none if the text is empty.
func (c *testCluster) wantProblem(text string) {
	c.t.Helper()
	if got := strings.Join(c.node("n1").Problems(), "\n"); !strings.Contains(got, text) || (text == "" && got != "") {
		c.t.Fatalf("cluster %s has the problems %q, want %q", c.id, got, text)
	}
}

func (c *testCluster) tables() map[string][]string {
	tables := map[string][]string{}
	for _, k := range c.Connectors() {
		tables[k.Name] = []string{"bronze/" + k.Config["topics"]}
	}
	return tables
}

func (c *testCluster) ClusterID() string                       { return c.id }
func (c *testCluster) Dashboards() []cluster.Dashboard         { return nil }
func (c *testCluster) Reporter(string, uint64) notice.Reporter { return &c.notices }
func (c *testCluster) Sync(context.Context) error              { return nil }

func (c *testCluster) FirstVersion() uint32 {
	if c.isUpgraded {
		return 13
	}
	return 14
}

// testMember is the cluster as one node sees it.
type testMember struct {
	*testCluster
	node string
}

func (m testMember) MembersChangedAt() uint64 { return m.membersChangedAt.Load() }

func (m testMember) Term() uint64 { return 7 }

func (m testMember) HoldsLease() bool {
	_, cut := m.cutOff.Load(m.node)
	return !cut
}

func (m testMember) StateIndex() uint64 {
	if applied, cut := m.cutOff.Load(m.node); cut {
		return applied.(uint64)
	}
	return m.index.Load()
}

func (c *testCluster) Ready() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

func (c *testCluster) Members() (members []cluster.Member) {
	c.locked(func() {
		for _, id := range slices.Sorted(maps.Keys(c.nodes)) {
			members = append(members, cluster.Member{ID: id, PeerAddress: id + ":8093", Alive: c.nodes[id] != nil, Leader: id == c.leader})
		}
	})
	return members
}

func (c *testCluster) Connectors() (connectors []cluster.Connector) {
	c.locked(func() {
		for _, name := range slices.Sorted(maps.Keys(c.connectors)) {
			connectors = append(connectors, c.connectors[name])
		}
	})
	return connectors
}

func (c *testCluster) Ask(ctx context.Context, node string, body []byte) ([]byte, error) {
	k := c.node(node)
	if k == nil {
		return nil, errors.New("connection refused")
	}
	return cluster.HandleCall(k.Answer)(ctx, body)
}

var errRefused, errNoSpace = errors.New("connection refused"), errors.New("no space left on device")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
