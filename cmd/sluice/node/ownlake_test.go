package node

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/backup"
)

const acceptLakeRoute = "/sluice/v1/cluster/accept-lake"

func (h *hosts) stopAll() {
	var stopping sync.WaitGroup
	for _, stop := range h.stops {
		stopping.Go(stop)
	}
	stopping.Wait()
}

// startAll starts the nodes, waits until they are ready, and returns one of them.
func (h *hosts) startAll(more ...string) *testNode {
	var nodes []*testNode
	for id := range h.peers {
		nodes = append(nodes, h.start(id, more...))
	}
	for _, n := range nodes {
		n.awaitReadiness(http.StatusOK, "ok")
	}
	return nodes[0]
}

// startWithErasure starts a cluster with the sink shop, whose first row has been erased.
func (h *hosts) startWithErasure(more ...string) *testNode {
	n := h.startAll(more...)
	n.createSink("shop", "orders")
	h.flows(n)
	h.flows(n)
	n.receipt(n.erase("silver/orders", `[{"id":1}]`), "done")
	return n
}

// goesOnWithErasure checks that the cluster of startWithErasure is healthy, and has all rows but the erased one.
func (h *hosts) goesOnWithErasure(n *testNode) {
	h.t.Helper()
	h.flows(n)
	n.answers("SELECT min(id) AS lowest, count(*) AS n FROM silver.orders", fmt.Sprintf(`{"lowest":2,"n":%d}`, h.rows-1))
	n.until("/sluice/v1/connectors/shop/health", `"health":"ok"`)
	n.until("/metrics", "sluice_cluster_problems 0")
}

func (h *hosts) wantAbsent(path string) {
	h.t.Helper()
	_, err := os.Stat(path)
	expect.ErrorIs(h.t, err, fs.ErrNotExist, path)
}

// awaitLog waits until a commit of a table contains a text.
func awaitLog(t *testing.T, lake objstore.Bucket, table, text string) {
	t.Helper()
	proc.Eventually(t, time.Minute, table+" has a commit with "+text, func() (bool, string) {
		var log strings.Builder
		for info, err := range lake.List(t.Context(), table+"/_delta_log/", "") {
			expect.NoError(t, err)
			log.Write(expect.Must(lake.Get(t.Context(), info.Key)))
		}
		return strings.Contains(log.String(), text), log.String()
	})
}

func TestAllNodesStartOnAMistypedLake(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	separate := expect.Must(file.Open(t.TempDir()))
	n := h.startWithErasure("lake.allowed", "file://"+filepath.Dir(h.lake)+"/")
	n.createSink("items", "items", "lake.url", separate.URL())
	h.stopAll()

	mistyped := h.lake + "x"
	n = h.startAll("lake.url", "file://"+mistyped)
	both := "its tables were in file://" + h.lake + ", but lake.url file://" + mistyped
	for _, route := range []string{"cluster", "doctor", "connectors/shop/notices"} {
		n.until("/sluice/v1/"+route, both)
	}

	h.broker.Put(broker.Rec("items", 0, cdctest.ID(1), cdctest.Event{After: cdctest.ID(1), LSN: 1}.String()))
	awaitLog(t, separate, "silver/items", `"add"`)
	n.until("/sluice/v1/connectors/items/health", `"health":"ok"`)
	_, refusal := n.try("POST", "/sluice/v1/tables/silver%2Forders/erase", `{"keys":[{"id":2}]}`)
	expect.Contains(t, refusal, both)
	_, refusal = n.try("GET", "/sluice/v1/erasures", "")
	expect.Contains(t, refusal, both)

	h.stopAll()
	expect.Contains(t, fmt.Sprint(Diagnose(t.Context(), n.o.Settings)), both)
	h.wantAbsent(mistyped)
	h.goesOnWithErasure(h.startAll())
}

func TestAFreshNodeWritesNothingIntoAMistypedLake(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	n := h.startAll()
	n.createSink("shop", "orders")
	h.flows(n)
	proc.Eventually(t, time.Minute, "n1 remembers the lake", func() (bool, string) {
		text, _ := os.ReadFile(filepath.Join(h.dir, "n1/raft/lake.json"))
		return strings.Contains(string(text), h.lake), string(text)
	})

	h.wipe("n3")
	mistyped := h.lake + "x"
	h.start("n3", "lake.url", "file://"+mistyped).until("/sluice/v1/cluster", "its tables were in file://"+h.lake)
	h.stopAll()
	h.wantAbsent(mistyped)
}

func TestFreshNodesAreNotReadyUntilTheyCanWriteToTheLake(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2")
	target := filepath.Join(h.lake, "target")
	h.lake = filepath.Join(h.lake, "link")
	h.must(os.Symlink(target, h.lake)) // It is listed as empty, and not even root can write to it.

	nodes := []*testNode{h.start("n1"), h.start("n2")}
	for _, n := range nodes {
		n.awaitReadiness(http.StatusServiceUnavailable, "cannot create the directory")
	}

	h.must(os.MkdirAll(target, 0o755))
	for _, n := range nodes {
		n.awaitReadiness(http.StatusOK, "ok")
	}
	h.stopAll()
}

func TestAnUnmountedLakeReturnsOrIsGivenUp(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	n := h.startWithErasure()
	startUnmounted := func() {
		h.stopAll()
		h.must(os.Rename(h.lake, h.lake+".volume"))
		n = h.startAll()
		n.until("/sluice/v1/connectors/shop/notices", "Mount or restore the lake")
		h.wantAbsent(h.lake)
	}

	startUnmounted()
	h.must(os.Rename(h.lake+".volume", h.lake))
	h.goesOnWithErasure(n)
	expect.Contains(t, n.call("POST", acceptLakeRoute, "", http.StatusOK), "nothing has changed")

	startUnmounted()
	expect.Contains(t, n.call("POST", acceptLakeRoute, "", http.StatusOK), "are forgotten")
	h.flows(n)
	n.until("/sluice/v1/connectors/shop/health", `"health":"ok"`)
}

func TestRunningTasksDoNotFillALakeThatWasUnmounted(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	h.startWithErasure()
	n := h.startAll()
	h.flows(n)

	h.must(os.Rename(h.lake, h.lake+".volume"))
	h.broker.Put(broker.Rec("orders", 0, cdctest.ID(h.rows), cdctest.Event{After: cdctest.ID(h.rows), LSN: h.rows}.String()))
	n.until("/sluice/v1/connectors/shop/notices", "lake-missing")
	h.stopAll()
	for _, table := range []string{"bronze/orders", "silver/orders"} {
		h.wantAbsent(filepath.Join(h.lake, table, "_delta_log/00000000000000000000.json"))
	}

	h.must(os.RemoveAll(h.lake))
	h.must(os.Rename(h.lake+".volume", h.lake))
	h.goesOnWithErasure(h.startAll())
}

// This follows deploy/runbooks/move-a-lake.md, including the restarts.
func TestAMovedLakeNeedsNoConfirmation(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	n := h.startWithErasure()
	n.call("PUT", "/connectors/shop/stop", "", http.StatusNoContent)
	n.until("/connectors/shop/status", `"tasks":[]`)

	old := expect.Must(file.Open(h.lake))
	h.lake = t.TempDir()
	moved := expect.Must(file.Open(h.lake))
	for info, err := range old.List(t.Context(), "", "") {
		h.must(err)
		h.must(moved.Put(t.Context(), info.Key, expect.Must(old.Get(t.Context(), info.Key))))
	}

	for id := range h.peers {
		n = h.start(id)
		n.awaitReadiness(http.StatusOK, "ok")
	}
	n.call("PUT", "/connectors/shop/resume", "", http.StatusAccepted)
	h.goesOnWithErasure(n)
}

// This follows docs/backup.md, and then restores the same backup under the cluster that has replaced the first.
func TestARestoredLakeNeedsNoConfirmation(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	n := h.startWithErasure()
	copied := expect.Must(file.Open(t.TempDir()))
	expect.Must(backup.Run(t.Context(), expect.Must(file.Open(h.lake)), copied, nil))
	restore := func() { expect.Must(backup.Run(t.Context(), copied, expect.Must(file.Open(h.lake)), nil)) }
	h.flows(n)

	h.wipe("n1")
	h.lake = t.TempDir()
	restore()
	n = h.startAll()
	h.goesOnWithErasure(n)
	expect.Equal(t, n.defaults().NewLake(), true)

	h.stopAll()
	h.lake = t.TempDir()
	n = h.startAll()
	n.until("/sluice/v1/cluster", "lake is missing")
	restore()
	h.goesOnWithErasure(n)
}

// withLake is a test whose nodes get one bucket for every lake.url.
type withLake struct {
	testing.TB
	lake objstore.Bucket
}

func (w withLake) Context() context.Context {
	return testhook.With(w.TB.Context(), func(context.Context, string) (objstore.Bucket, error) { return w.lake, nil })
}

func TestTheFirstConnectorHasTheDefaultsOfANewLake(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	const limited = `"` + delta.PropVersionsMax + `":"1000"`

	n := h.start("n1")
	<-n.Ready()
	sink := object("name", "shop", "connector.class", "LakehouseSink", "topics", "orders")
	expect.Contains(t, n.call("PUT", "/connector-plugins/LakehouseSink/config/validate?warnings=true", sink, 200), "Time travel and undo")
	n.createSink("shop", "orders")
	h.flows(n)
	awaitLog(t, expect.Must(file.Open(h.lake)), "silver/orders", limited)

	failing := storetest.Wrap(mem.New("lake")).WithURL("file:///lake").Fail(storetest.Get, lakeformat.Defaults, os.ErrDeadlineExceeded)
	n = startNode(withLake{t, failing}, h.broker.Servers(), nil)
	n.createSink("shop", "orders")
	n.until("/sluice/v1/connectors/shop/health", "the defaults of the lake")
	failing.Unhook()
	awaitLog(t, failing, "silver/orders", limited)
}
