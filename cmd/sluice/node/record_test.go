package node

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// hosts run the nodes of one cluster in this process, and can restart them with other settings.
type hosts struct {
	t         *testing.T
	broker    *broker.Broker
	dir, lake string
	peers     map[string]string
	stops     map[string]func()
	rows      int
}

func newHosts(t *testing.T, ids ...string) *hosts {
	h := &hosts{t: t, broker: broker.Start(t), dir: t.TempDir(), lake: t.TempDir(), peers: map[string]string{}, stops: map[string]func(){}}
	h.broker.Topic("orders", 1)
	h.broker.Topic("items", 1)
	for _, id := range ids {
		h.peers[id] = ports.Address(t)
	}
	return h
}

// start starts or restarts a node; more are further settings, each with its value.
func (h *hosts) start(id string, more ...string) *testNode {
	h.t.Helper()
	if stop := h.stops[id]; stop != nil {
		stop()
	}

	flags := map[string]string{
		"node.id":                 id,
		"data.dir":                filepath.Join(h.dir, id),
		"lake.url":                "file://" + h.lake,
		"kafka.bootstrap.servers": h.broker.Servers(),
		"rest.listen":             "127.0.0.1:0",
		"peer.listen":             h.peers[id],
		"shutdown.timeout":        "3s",
		"memory.limit":            "512MiB",
	}
	if len(h.peers) > 1 {
		flags["cluster.join"] = strings.Join(slices.Sorted(maps.Values(h.peers)), ",")
	}

	for pair := range slices.Chunk(more, 2) {
		flags[pair[0]] = pair[1]
	}

	s, err := settings.Load(settings.Sources{Flags: flags})
	h.must(err)
	n, err := Start(h.t.Context(), Options{Settings: s, Version: "1.0.0"})
	h.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = n.Run(ctx) }) // the last nodes cannot drain
	h.stops[id] = func() {
		cancel()
		running.Wait()
	}

	h.t.Cleanup(h.stops[id])
	return &testNode{Node: n, tb: h.t}
}

func (h *hosts) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *hosts) wipe(id string) {
	h.stops[id]()
	h.must(os.RemoveAll(filepath.Join(h.dir, id)))
}

// flows writes a row to the topic orders, and waits until n finds it in its lake.
func (h *hosts) flows(n *testNode) {
	h.t.Helper()
	h.rows++
	h.broker.Put(broker.Rec("orders", 0, cdctest.ID(h.rows), cdctest.Event{After: cdctest.ID(h.rows), LSN: h.rows}.String()))
	n.until("/rest/v1/orders?select=id", fmt.Sprintf(`{"id":%d}`, h.rows))
}

func (n *testNode) createSink(name, topic string, more ...string) {
	n.tb.Helper()
	config := append([]string{"connector.class", "LakehouseSink", "topics", topic, "commit.interval.ms", "50"}, more...)
	n.call("PUT", "/connectors/"+name+"/config", object(config...), http.StatusCreated)
}

func (n *testNode) awaitReadiness(status int, text string) {
	n.tb.Helper()
	proc.Eventually(n.tb, 2*time.Minute, "/readyz answers "+text, func() (bool, string) {
		got, body := n.try("GET", "/readyz", "")
		return got == status && strings.Contains(body, text), body
	})
}

func (n *testNode) awaitNoTasksOn(node string) {
	n.tb.Helper()
	proc.Eventually(n.tb, 2*time.Minute, node+" has no tasks", func() (bool, string) {
		all := n.coord.Assignments()
		return len(all) > 0 && !slices.ContainsFunc(all, func(a cluster.Assignment) bool { return a.Node == node }), fmt.Sprint(all)
	})
}

func TestRestoreFromLake(t *testing.T) {
	t.Parallel()
	const salt = "a-literal-secret-of-some-length"
	h := newHosts(t, "n1")
	n := h.start("n1")
	n.createSink("shop", "orders")
	h.flows(n)
	n.call("POST", "/sluice/v1/cluster/restore", "", http.StatusNotFound)
	_, err := n.coord.PutDashboard(t.Context(), "sales", `{"title":"Sales","tiles":[]}`)
	h.must(err)
	n.createSink("masked", "items", "silver.columns.mask.salt", salt)
	n.createSink("paused", "other")
	n.call("PUT", "/connectors/paused/pause", "", http.StatusAccepted)
	proc.Eventually(t, time.Minute, "the record is saved without the secret", func() (bool, string) {
		saved, _ := os.ReadFile(filepath.Join(h.lake, "_sluice/clusters", n.coord.ClusterID()+".json"))
		return strings.Contains(string(saved), "PAUSED") && !strings.Contains(string(saved), salt), string(saved)
	})

	h.wipe("n1")
	n = h.start("n1")
	n.until("/sluice/v1/cluster", "(masked, paused, shop)")
	answer := n.call("POST", "/sluice/v1/cluster/restore", "", http.StatusOK)
	if !strings.Contains(answer, "masked is stopped") || len(n.Dashboards()) != 1 {
		t.Fatal(answer)
	}

	n.until("/metrics", "sluice_cluster_problems 0")
	n.until("/connectors/paused/status", "PAUSED")
	h.flows(n)
	n.until("/sluice/v1/connectors/shop/health", `"ok"`)
	n.call("POST", "/sluice/v1/cluster/restore", "", http.StatusOK)

	// The connector without its salt does not continue the work of this one.
	n.createSink("filtered", "third", "silver.filter", "after.id > 0")
	n.call("PUT", "/sluice/v1/cluster/snapshot", n.call("GET", "/sluice/v1/cluster/snapshot", "", http.StatusOK), http.StatusNoContent)

	n.call("PATCH", "/connectors/masked/config", object("silver.columns.mask.salt", salt), http.StatusOK)
	n.call("PUT", "/connectors/masked/resume", "", http.StatusAccepted)
	n.until("/sluice/v1/connectors/masked/health", `"ok"`)
}

func TestEmptyNodesWaitForTheNodeWithData(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	nodes := []*testNode{h.start("n1"), h.start("n2"), h.start("n3")}
	for _, n := range nodes {
		n.awaitReadiness(http.StatusOK, "ok")
	}

	nodes[0].createSink("shop", "orders")
	cluster := nodes[0].coord.ClusterID()
	h.wipe("n1")
	h.wipe("n2")
	h.stops["n3"]()

	for _, n := range []*testNode{h.start("n1"), h.start("n2")} {
		n.awaitReadiness(http.StatusServiceUnavailable, "only copy of cluster "+cluster)
		expect.Contains(t, n.call("GET", "/sluice/v1/cluster", "", http.StatusOK), "only copy of cluster", `"empty":true`)
	}
}

func TestSecondClusterOnTheSameTables(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	first := h.start("n1")
	second := startNode(t, h.broker.Servers(), nil, "lake.url", "file://"+h.lake+"/")
	first.createSink("shop", "orders")
	second.createSink("shop", "items")
	second.createSink("copy", "orders")
	first.until("/sluice/v1/connectors/shop/health", second.coord.ClusterID())
	second.until("/sluice/v1/connectors/copy/health", first.coord.ClusterID())
	second.until("/sluice/v1/connectors/shop/health", `"ok"`)

	second.call("DELETE", "/connectors/copy", "", http.StatusNoContent)
	first.until("/sluice/v1/connectors/shop/health", `"ok"`)
}

func TestNodeWithADifferentLake(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	unshared := t.TempDir()
	n := h.start("n1")
	h.start("n2")
	n.awaitReadiness(http.StatusOK, "ok")
	odd := h.start("n3", "lake.url", "file://"+unshared)
	n.createSink("items", "items")
	n.createSink("shop", "orders")
	odd.awaitReadiness(http.StatusServiceUnavailable, "different lake")
	n.until("/sluice/v1/cluster", "different lake")
	h.flows(n)
	n.awaitNoTasksOn("n3")
	if entries, err := os.ReadDir(unshared); err != nil || len(entries) > 0 {
		t.Fatalf("the node has written to its own lake: %v, %v", entries, err)
	}

	h.start("n3").awaitReadiness(http.StatusOK, "ok")
}

func TestOnlyANodeThatAloneMissesKafkaIsNotReady(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	nodes := []*testNode{h.start("n1"), h.start("n2"), h.start("n3")}
	for _, n := range nodes {
		n.awaitReadiness(http.StatusOK, "ok")
	}

	nodes[2] = h.start("n3", "kafka.bootstrap.servers", ports.Address(t))
	nodes[0].createSink("shop", "orders")
	nodes[2].awaitReadiness(http.StatusServiceUnavailable, "cannot reach Kafka")
	h.flows(nodes[0])
	nodes[0].awaitNoTasksOn("n3")

	h.broker.Close()
	for _, n := range nodes {
		proc.Eventually(t, time.Minute, "the outage is noticed", func() (bool, string) { return n.fitness().Kafka == cluster.Unreachable, "" })
		n.awaitReadiness(http.StatusOK, "ok")
	}
	nodes[1].until("/sluice/v1/connectors/shop/activity", "n1, n2 and n3 could not reach Kafka. It has not ended.")
}

func TestNodeThatAloneLosesTheLakeGivesItsTasksAway(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	mounts := t.TempDir()
	mount := func(id, target string) {
		h.must(os.Symlink(target, filepath.Join(mounts, "next")))
		h.must(os.Rename(filepath.Join(mounts, "next"), filepath.Join(mounts, id)))
	}

	nodes := map[string]*testNode{}
	for id := range h.peers {
		mount(id, h.lake)
		nodes[id] = h.start(id, "lake.url", "file://"+filepath.Join(mounts, id))
	}
	nodes["n1"].awaitReadiness(http.StatusOK, "ok")
	nodes["n1"].createSink("shop", "orders")
	h.flows(nodes["n1"])

	owner := nodes["n1"].coord.Assignments()[0].Node
	other := nodes[map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}[owner]]
	mount(owner, owner) // a loop, so that every access fails
	other.until("/sluice/v1/cluster", "cannot reach the lake")
	h.flows(other)
	other.awaitNoTasksOn(owner)

	mount(owner, h.lake)
	proc.Eventually(t, time.Minute, "the node is fit again", func() (bool, string) { return nodes[owner].fitness().Fit(), "" })
}
