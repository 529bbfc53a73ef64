package node

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

const filesPath = "/sluice/v1/connector-files"

// volume is a directory that is updated as Kubernetes updates that of a ConfigMap.
type volume struct {
	h   *hosts
	dir string
}

func (h *hosts) volume() volume { return volume{h, h.t.TempDir()} }

// set replaces all files, given as names and texts.
func (v volume) set(files ...string) {
	v.h.t.Helper()
	next, err := os.MkdirTemp(v.dir, "..version")
	v.h.must(err)
	for i := 0; i < len(files); i += 2 {
		v.h.must(os.WriteFile(filepath.Join(next, files[i]), []byte(files[i+1]), 0o600))
	}
	v.h.must(os.Symlink(filepath.Base(next), filepath.Join(v.dir, "..next")))
	v.h.must(os.Rename(filepath.Join(v.dir, "..next"), filepath.Join(v.dir, "..data")))
}

// awaitFiles waits for a state of connectors.dir whose detail contains a text, and returns the version.
func (n *testNode) awaitFiles(state cluster.FilesState, detail string) string {
	n.tb.Helper()
	var got cluster.FilesStatus
	proc.Eventually(n.tb, time.Minute, fmt.Sprint("the files are ", state, ": ", detail), func() (bool, string) {
		got = n.files.Load().Status()
		return got.State == state && strings.Contains(got.Detail, detail), fmt.Sprint(got)
	})
	return got.Version
}

func (n *testNode) wantConfig(name, text string) {
	n.tb.Helper()
	if got := n.call("GET", "/connectors/"+name+"/config", "", http.StatusOK); !strings.Contains(got, text) {
		n.tb.Fatalf("the configuration of %s lacks %s: %s", name, text, got)
	}
}

func (n *testNode) wantTarget(name string, want cluster.TargetState) {
	n.tb.Helper()
	if c, err := n.coord.Connector(name); c.Target != want {
		n.tb.Fatalf("%s is %s, want %s: %v", name, c.Target, want, err)
	}
}

const (
	shopFile   = "topics: orders\ncommit.interval.ms: 50\n"
	maskedFile = shopFile + "silver.columns.mask: email\nsilver.columns.mask.salt: a-literal-salt\n"
)

func TestFilesInAClusterOfThree(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	volumes, nodes := map[string]volume{}, map[string]*testNode{}
	for id := range h.peers {
		volumes[id] = h.volume()
		nodes[id] = h.start(id, "connectors.dir", volumes[id].dir)
	}

	setAll := func(files ...string) {
		for _, v := range volumes {
			v.set(files...)
		}
	}

	n1, n2, n3 := nodes["n1"], nodes["n2"], nodes["n3"]
	lead := func(id string) {
		proc.Eventually(t, time.Minute, id+" leads", func() (bool, string) {
			_, body := n1.try("PUT", "/sluice/v1/cluster/leader/"+id, "")
			return nodes[id].coord.LeaderInfo().Self, body
		})
	}

	lead("n2")
	lead("n3")
	lead("n1")
	setAll("shop.yaml", shopFile)
	first := n2.awaitFiles(cluster.FilesApplied, "")
	h.broker.Put(broker.Rec("orders", 0, cdctest.ID(0), cdctest.Event{After: `{"id":0,"email":"a"}`}.String())) // for the mask to match
	h.flows(n1)

	// The nodes differ for a while, also across a change of the leader.
	volumes["n1"].set("shop.yaml", maskedFile)
	volumes["n2"].set("shop.yaml", maskedFile)
	second := n2.awaitFiles(cluster.FilesWaiting, "node n3 has version "+first)
	lead("n3")
	n2.awaitFiles(cluster.FilesWaiting, "node n1 has version "+second)
	if c, _ := n3.coord.Connector("shop"); c.Config["silver.columns.mask"] != "" {
		t.Fatal("a version was applied that a node does not have")
	}

	// A node that is down does not count. It returns with a stale directory and leads, but takes nothing back.
	h.stops["n3"]()
	n1.until("/connectors/shop/config", "email")
	n3 = h.start("n3", "connectors.dir", volumes["n3"].dir)
	nodes["n3"] = n3
	lead("n3")
	n3.awaitFiles(cluster.FilesWaiting, "node n1 has version "+second)
	n3.wantConfig("shop", "email")

	// A real rollback waits for a confirmation, and so does everything else in it.
	rollback := []string{"shop.yaml", shopFile, "items.yaml", "topics: items"}
	setAll(rollback...)
	version := n1.awaitFiles(cluster.FilesUnconfirmed, "shop.yaml: connector shop removes email from silver.columns.mask")
	n1.until("/metrics", "sluice_connector_files_blocked 1")
	n1.call("POST", filesPath+"/confirm?version="+first, "", http.StatusBadRequest)
	n3.wantConfig("shop", "email")
	n3.call("GET", "/connectors/items", "", http.StatusNotFound)
	n1.call("POST", filesPath+"/confirm?version="+version, "", http.StatusAccepted)
	n1.awaitFiles(cluster.FilesApplied, "")
	n1.until("/connectors/shop/config", `"name":"shop","topics":"orders"}`)
	n1.wantConfig("items", "items")

	// The confirmation was for that one time.
	setAll("shop.yaml", maskedFile)
	n1.until("/connectors/shop/config", "email")
	setAll(rollback...)
	n1.awaitFiles(cluster.FilesUnconfirmed, "email")
}

// startWithFiles starts a cluster of one with connectors.dir.
func startWithFiles(t *testing.T) (*hosts, volume, *testNode) {
	h := newHosts(t, "n1")
	v := h.volume()
	n := h.start("n1", "connectors.dir", v.dir)
	n.awaitReadiness(http.StatusOK, "ok")
	return h, v, n
}

func TestFilesAndREST(t *testing.T) {
	t.Parallel()
	h, v, n := startWithFiles(t)
	n.createSink("shop", "orders")
	n.createSink("other", "items")
	h.flows(n)
	before, _ := n.coord.Connector("shop")
	v.set("lake.yaml", "name: shop\n"+shopFile)
	n.until(filesPath, `"connectors":{"shop":"lake.yaml"}`)
	if after, _ := n.coord.Connector("shop"); after.Version != before.Version || !maps.Equal(after.Config, before.Config) {
		t.Fatalf("the adoption has changed %+v to %+v", before, after)
	}

	for _, r := range [][3]string{
		{"PUT", "/connectors/shop/config", object("connector.class", "LakehouseSink", "topics", "orders")},
		{"PATCH", "/connectors/shop/config", object("tasks.max", "1")},
		{"DELETE", "/connectors/shop", ""},
		{"POST", "/sluice/v1/tables/silver%2Forders/rebuild", `{"settings":{"silver.delete.mode":"soft"}}`},
	} {
		if answer := n.call(r[0], r[1], r[2], http.StatusBadRequest); !strings.Contains(answer, "lake.yaml") {
			t.Errorf("%v: %s", r, answer)
		}
	}

	n.call("PUT", "/connectors/shop/config", n.call("GET", "/connectors/shop/config", "", http.StatusOK), http.StatusOK)
	n.call("PATCH", "/connectors/other/config", object("tasks.max", "1"), http.StatusOK)
	n.call("POST", "/sluice/v1/tables/silver%2Forders/rebuild", "", http.StatusAccepted)
	n.call("POST", "/connectors/shop/restart", "", http.StatusNoContent)
	n.call("PUT", "/connectors/shop/stop", "", http.StatusNoContent)
	n.until("/connectors/shop/status", `"tasks":[]`)
	n.call("PATCH", "/connectors/shop/offsets",
		`{"offsets":[{"partition":{"kafka_topic":"orders","kafka_partition":0},"offset":{"kafka_offset":1}}]}`, http.StatusOK)

	// A node without the setting would let a change through.
	_, err := n.coord.Patch(t.Context(), "shop", map[string]*string{"commit.interval.ms": new("77")})
	h.must(err)
	n.until("/connectors/shop/config", `"commit.interval.ms":"50"`)
	n.wantTarget("shop", cluster.TargetStopped)

	// Without the setting, the connector can be changed again.
	n = h.start("n1")
	n.awaitReadiness(http.StatusOK, "ok")
	n.call("PATCH", "/connectors/shop/config", object("tasks.max", "1"), http.StatusOK)
	n.call("GET", filesPath, "", http.StatusNotFound)
}

func TestStatesOfFiles(t *testing.T) {
	t.Parallel()
	_, v, n := startWithFiles(t)
	serial := 0
	apply := func(state string, want cluster.TargetState) {
		t.Helper()
		serial++
		v.set("shop.yaml", fmt.Sprintf("%sconfig: {topics: orders, note: change%d}", state, serial))
		n.until("/connectors/shop/config", fmt.Sprint("change", serial))
		n.wantTarget("shop", want)
	}

	apply("state: paused\n", cluster.TargetPaused)
	n.call("PUT", "/connectors/shop/resume", "", http.StatusAccepted)
	apply("state: paused\n", cluster.TargetRunning)
	apply("state: stopped\n", cluster.TargetStopped)
	apply("", cluster.TargetRunning)
	n.call("PUT", "/connectors/shop/pause", "", http.StatusAccepted)
	apply("", cluster.TargetPaused)
	apply("state: running\n", cluster.TargetRunning)
	n.call("PUT", "/connectors/shop/pause", "", http.StatusAccepted)
	apply("", cluster.TargetPaused)
}

func TestFilesThatAreNotApplied(t *testing.T) {
	t.Parallel()
	_, v, n := startWithFiles(t)
	n.createSink("other", "items")
	v.set("shop.yaml", maskedFile)
	n.awaitFiles(cluster.FilesApplied, "")

	for _, c := range []struct {
		files  []string
		state  cluster.FilesState
		detail string
	}{
		{[]string{"a.yaml", "topics: a", "b.yaml", "topics: b\nsilver.scd.type: 7"}, cluster.FilesInvalid, "b.yaml: connector b"},
		{[]string{"a.yaml", "topics: a", "b.yaml", "topics: a"}, cluster.FilesInvalid, "one writer"},
		{[]string{"a.yaml", "topics: a", "shop.yaml", "topcs: orders"}, cluster.FilesInvalid, "shop.yaml has neither"},
		{[]string{"renamed.yaml", shopFile}, cluster.FilesUnconfirmed, "connector renamed removes email"},
		{[]string{"renamed.yaml", "topics.regex: orders"}, cluster.FilesUnconfirmed, "connector renamed removes email"},
		{nil, cluster.FilesEmpty, "keep running"},
	} {
		before := n.files.Load().Status()
		v.set(c.files...)
		proc.Eventually(t, time.Minute, "the status changes", func() (bool, string) { return n.files.Load().Status() != before, before.Detail })
		n.awaitFiles(c.state, c.detail)
		n.until("/sluice/v1/cluster", c.detail)
		n.until("/metrics", "sluice_connector_files_blocked 1")
		if got := n.call("GET", "/connectors", "", http.StatusOK); got != `["other","shop"]` {
			t.Fatalf("%v: the connectors are %s", c.files, got)
		}
	}

	v.set("renamed.yaml", maskedFile)
	n.until("/connectors", `["other","renamed"]`)
	v.set("none.yaml", "[]")
	n.until("/connectors", `["other"]`)
	n.until("/metrics", "sluice_connector_files_blocked 0")
}

func TestADeletedConnectorDoesNotReturnWithoutItsMask(t *testing.T) {
	t.Parallel()
	_, v, n := startWithFiles(t)
	v.set("shop.yaml", maskedFile)
	n.until("/connectors", `["shop"]`)
	v.set("none.yaml", "[]")
	n.until("/connectors", "[]")
	if kept := fmt.Sprint(n.coord.DeletedConnectors()); strings.Contains(kept, "a-literal-salt") {
		t.Errorf("a secret was kept: %s", kept)
	}

	v.set("shop.yaml", shopFile)
	n.awaitFiles(cluster.FilesUnconfirmed, "connector shop removes email")
	v.set("renamed.yaml", "topics.regex: orders")
	version := n.awaitFiles(cluster.FilesUnconfirmed, "connector renamed removes email")
	n.call("POST", filesPath+"/confirm?version="+version, "", http.StatusAccepted)
	n.until("/connectors", `["renamed"]`)

	// Later changes of the successor need no further confirmation.
	v.set("renamed.yaml", "topics.regex: orders\nnote: changed")
	n.until("/connectors/renamed/config", "changed")
}

// A new cluster gets a gold table together with the table that it reads.
func TestGoldTableFromAFile(t *testing.T) {
	t.Parallel()
	h, v, n := startWithFiles(t)
	v.set("shop.yaml", shopFile, "total.sql", "SELECT count(*) AS n FROM orders",
		"total.yaml", "connector.class: LakehouseGold\ngold.query: '@total.sql'")
	n.awaitFiles(cluster.FilesApplied, "")
	h.flows(n)
	n.until("/rest/v1/total", `"n":1`)
}

func TestOriginsSurviveRestores(t *testing.T) {
	t.Parallel()
	h, v, n := startWithFiles(t)
	v.set("lake.yaml", "name: shop\nstate: paused\nconfig: {topics: orders}")
	n.awaitFiles(cluster.FilesApplied, "")
	want, _ := n.coord.Connector("shop")
	snapshot := n.call("GET", "/sluice/v1/cluster/snapshot", "", http.StatusOK)
	proc.Eventually(t, time.Minute, "the record has the origin", func() (bool, string) {
		saved, _ := os.ReadFile(filepath.Join(h.lake, "_sluice/clusters", n.coord.ClusterID()+".json"))
		return strings.Contains(string(saved), "lake.yaml"), string(saved)
	})

	check := func() {
		t.Helper()
		got, _ := n.coord.Connector("shop")
		if got.Origin != (cluster.Origin{File: "lake.yaml", State: cluster.TargetPaused}) || !maps.Equal(got.Config, want.Config) {
			t.Fatalf("%+v, want %+v", got, want)
		}
	}

	v.set()
	h.wipe("n1")
	n = h.start("n1", "connectors.dir", v.dir)
	n.until("/sluice/v1/cluster", "(shop)")
	n.call("POST", "/sluice/v1/cluster/restore", "", http.StatusOK)
	check()

	v.set("none.yaml", "[]")
	n.until("/connectors", "[]")
	v.set()
	n.awaitFiles(cluster.FilesEmpty, "")
	n.call("PUT", "/sluice/v1/cluster/snapshot", snapshot, http.StatusNoContent)
	check()
}

func TestUnknownProviders(t *testing.T) {
	t.Parallel()
	const salt, reference = "silver.columns.mask.salt", "${secrets:shop/lake:salt}"
	h := newHosts(t, "n1")
	n := h.start("n1")
	n.awaitReadiness(http.StatusOK, "ok")
	props := map[string]string{"name": "shop", "connector.class": "LakehouseSink", "topics": "orders", salt: reference}
	body, err := json.Marshal(props)
	h.must(err)
	n.call("PUT", "/connectors/shop/config", string(body), http.StatusBadRequest)

	_, err = n.coord.Create(t.Context(), "shop", props, cluster.TargetRunning) // as an earlier release has stored it
	h.must(err)
	n.until("/sluice/v1/connectors/shop/health", "no such provider")
	n.call("PATCH", "/connectors/shop/config", object("commit.interval.ms", "50"), http.StatusOK)
	h.flows(n)
	n.until("/sluice/v1/connectors/shop/health", "no such provider")
	n.call("PATCH", "/connectors/shop/config", object(salt, "${secrets:shop/lake:other}"), http.StatusBadRequest)
	n.call("PATCH", "/connectors/shop/config", object("config.literal.providers", "secrets"), http.StatusOK)
	n.until("/sluice/v1/connectors/shop/health", `"ok"`)
}

func TestAFailedTaskRestartsByItself(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	n := h.start("n1")
	n.awaitReadiness(http.StatusOK, "ok")
	h.broker.Put(broker.Rec("orders", 0, `{"id":0}`, "not JSON"))
	n.createSink("shop", "orders", "errors.tolerance", "none", "errors.restart.enable", "true")
	n.until("/connectors/shop/status", "FAILED")
	failed := n.coord.Assignments()
	proc.Eventually(t, time.Minute, "the task runs again", func() (bool, string) {
		now := n.coord.Assignments()
		return len(now) > 0 && now[0].Epoch > failed[0].Epoch, fmt.Sprint(now)
	})
}
