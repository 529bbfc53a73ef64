package publisher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

// fakeCluster has three nodes that publish the silver tables of a world in one catalog, and its gold tables in another.
type fakeCluster struct {
	*world
	nodes map[string]*Peers
	hosts map[string]string // of the catalogs, by layer

	mu      sync.Mutex
	leader  string
	down    string   // a node that does not answer
	old     string   // a node of release 0.6
	blocked []string // prefixes of "LAYER METHOD NODE" for requests that get no answer
}

// member implements Cluster.
type member struct {
	*fakeCluster
	id string
}

func (m member) NodeID() string   { return m.id }
func (m member) HoldsLease() bool { return true }

func (m member) LeaderInfo() cluster.LeaderInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cluster.LeaderInfo{ID: m.leader, Self: m.leader == m.id}
}

func (m member) Members() (all []cluster.Member) {
	for _, id := range slices.Sorted(maps.Keys(m.nodes)) {
		all = append(all, cluster.Member{ID: id, Alive: true})
	}
	return all
}

func (m member) Ask(ctx context.Context, node string, body []byte) ([]byte, error) {
	m.mu.Lock()
	down, old := m.down, m.old
	m.mu.Unlock()
	if node == down {
		return nil, errors.New("no answer")
	}

	if node == old {
		var e envelope
		m.must(json.Unmarshal(body, &e))
		e.Publication.Grant = nil
		e.Publication.Probe = nil
		body, _ = json.Marshal(e)
	}
	return m.nodes[node].Answer(ctx, body)
}

func simulateCluster(t *testing.T, test func(c *fakeCluster)) {
	simulate(t, func(w *world) {
		c := &fakeCluster{world: w, nodes: map[string]*Peers{}, hosts: map[string]string{}, leader: "n1"}
		for _, layer := range []string{"silver", "gold"} {
			c.hosts[layer] = fmt.Sprintf("catalog%d.invalid", network.count.Add(1))
			network.byHost.Store(c.hosts[layer], w.catalog)
		}
		w.catalog.Inject(c.filter)

		for _, id := range []string{"n1", "n2", "n3"} {
			o := w.o
			o.Router = func() Router {
				return func(lake, path string, name lakeformat.CatalogName) Target {
					target := w.route(lake, path, name)
					target.Destination = c.catalogsOf(id)[name.Namespace]
					target.Connector = name.Namespace
					return target
				}
			}

			c.nodes[id] = NewPeers(o, w.journal, func() Cluster { return member{c, id} })
			defer c.nodes[id].Close()
		}

		test(c)
	})
}

// catalogsOf returns the catalogs of a node, whose token is its name.
func (c *fakeCluster) catalogsOf(node string) Catalogs {
	all := Catalogs{}
	for layer, host := range c.hosts {
		all[layer] = Destination{Catalog: catalog.Config{URL: "iceberg+http://" + host, Token: node}}
	}
	return all
}

func (c *fakeCluster) filter(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
	layer := "gold"
	if r.URL.Host == c.hosts["silver"] {
		layer = "silver"
	}
	sent := layer + " " + r.Method + " " + strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")

	c.mu.Lock()
	blocked := slices.ContainsFunc(c.blocked, func(prefix string) bool { return strings.HasPrefix(sent, prefix) })
	c.mu.Unlock()
	if blocked {
		<-r.Context().Done()
		return
	}
	serve(w, r)
}

// after makes a change, and lets five minutes pass. It checks that the publishers of the silver and the gold tables then stay the same.
func (c *fakeCluster) after(change func(), want string) {
	c.Helper()
	c.mu.Lock()
	change()
	c.mu.Unlock()

	for second := range 300 {
		for id, node := range c.nodes {
			node.Step(c.Context(), c.catalogsOf(id), func(_, text string) string { return text })
		}
		got := c.publishersOf("silver") + " " + c.publishersOf("gold")
		if second > 150 && got != want {
			c.Fatalf("after %d s, the publishers are %q, want %q", second, got, want)
		}

		time.Sleep(time.Second)
		synctest.Wait()
	}
}

func (c *fakeCluster) publishersOf(layer string) string {
	var found []string
	for id, node := range c.nodes {
		if node.publishesIn(c.catalogsOf(id)[layer]) {
			found = append(found, id)
		}
	}
	return strings.Join(found, "+")
}

func (c *fakeCluster) wantNotices(want ...string) {
	c.Helper()
	status := c.nodes[c.leader].ClusterStatus()
	if got := slices.Sorted(maps.Keys(status.Problems)); !status.Complete || !slices.Equal(got, want) {
		c.Fatalf("the status is %+v, want notices for %q", status, want)
	}
}

func TestEachCatalogMovesToANodeThatReachesIt(t *testing.T) {
	simulateCluster(t, func(c *fakeCluster) {
		orders, revenue := c.create("silver/orders").add(1), c.create("gold/revenue").add(1)
		c.after(func() { c.blocked = []string{"silver GET n1", "gold GET n2", "gold GET n3"} }, "n2 n1")
		orders.wantCurrent(1)
		revenue.wantCurrent(1)
		c.wantNotices()

		orders.add(1)
		c.nodes["n3"].FlushAnywhere(c.Context(), Change{c.lake.URL(), orders.Path()})
		orders.wantCurrent(2)

		c.after(func() { c.down = "n2" }, "n3 n1")
		orders.add(1)
		c.after(func() { c.blocked = []string{"silver GET n3"} }, "n1 n1")
		orders.wantCurrent(3)
	})
}

func TestFaultThatAllNodesShareMovesNothing(t *testing.T) {
	for _, blocked := range []string{"silver", "silver POST"} {
		simulateCluster(t, func(c *fakeCluster) {
			c.create("silver/orders").add(1)
			c.after(func() { c.blocked = []string{blocked} }, "n1 n1")
			c.wantNotices("silver")
			c.after(func() { c.blocked = nil }, "n1 n1")
			c.wantNotices()
		})
	}
}

func TestLeaderReportsAndEndsTheWorkOfOtherNodes(t *testing.T) {
	simulateCluster(t, func(c *fakeCluster) {
		orders := c.create("silver/orders").add(1)
		c.old = "n2"
		c.after(func() { c.blocked = []string{"silver GET n1"} }, "n3 n1")

		c.must(c.catalog.Update("silver.orders", object{"action": "set-properties", "updates": object{"sluice.location": ""}}))
		orders.add(1)
		c.after(func() {}, "n3 n1")
		c.wantNotices("silver")
		if findings := c.nodes["n2"].Diagnose(c.Context()); len(findings) != 1 || !strings.Contains(findings[0], "silver/orders") {
			c.Errorf("the doctor finds %q", findings)
		}

		c.after(func() { c.leader, c.old = "n2", "" }, "n2 n2")
	})
}

func TestAGrantEndsWithItsLeaderOrItsTime(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		c, d := &fakeCluster{leader: "n1"}, Destination{Lake: "a"}
		p := NewPeers(Options{}, nil, func() Cluster { return member{c, "n2"} })
		p.catalogs = Catalogs{"a": d}
		p.accept(&grant{Leader: "n1", Catalogs: []string{"a"}})
		time.Sleep(grantLasts)
		expect.Equal(t, p.o.Leads(d), true)

		c.leader = "n3"
		expect.Equal(t, p.o.Leads(d), false, "another leader")

		c.leader = "n1"
		time.Sleep(time.Millisecond)
		expect.Equal(t, p.o.Leads(d), false, "expired")
	})
}

func TestNoSearchBeginsWhileAProbeHangs(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int64
		c := &stagedCluster{members: []cluster.Member{{ID: "n2", Alive: true}}}
		c.answer = func(string, request) any {
			probes.Add(1)
			time.Sleep(time.Hour)
			return true
		}
		p := c.peers(Options{}, nil)
		p.own.Failing = []probe{{Catalog: "a"}}

		for round := range int64(2) {
			p.seekDelegates(t.Context())
			time.Sleep(time.Minute)
			p.seekDelegates(t.Context())
			p.probing.Wait()
			expect.Equal(t, probes.Load(), round+1)
		}
	})
}

func TestANodeDoesNotReachACatalogThatWasRemoved(t *testing.T) {
	t.Parallel()

	expect.Equal(t, (&stagedCluster{}).peers(Options{}, nil).reaches(t.Context(), probe{Catalog: "removed"}), false)
}
