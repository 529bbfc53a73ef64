package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

func writeSalt(t *testing.T, path string) {
	t.Helper()
	expect.NoError(t, os.WriteFile(path, []byte("salt=a-secret-of-sufficient-length\n"), 0o600))
}

func (n *testNode) awaitRunningWithout(connector, node string) {
	n.tb.Helper()
	proc.Eventually(n.tb, 2*time.Minute, connector+" runs without "+node, func() (bool, string) {
		status, _ := n.coord.Status(connector)
		isWrong := func(task cluster.TaskStatus) bool { return task.Node == node || task.State != cluster.Running }
		health, _ := status.Health()
		return health == cluster.HealthOK && status.Node != node && !slices.ContainsFunc(status.Tasks, isWrong), fmt.Sprint(status)
	})
}

func TestANodeWithoutASecretGetsNoTasksAndStopsARollingRestart(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2", "n3")
	h.broker.Topic("users", 3)
	secret := filepath.Join(t.TempDir(), "secret")
	writeSalt(t, secret)

	// The nodes share a file system, so n3 may read the secret only once it is mounted at this path.
	mount := filepath.Join(t.TempDir(), "mount")
	n1, n2, n3 := h.start("n1"), h.start("n2"), h.start("n3")
	for _, n := range []*testNode{n1, n2, n3} {
		n.awaitReadiness(http.StatusOK, "ok")
	}
	n1.createSink("shop", "orders,items,users", "silver.columns.mask.salt", "${file:"+secret+":salt}")
	h.flows(n1)

	n3 = h.start("n3", "config.providers.file.paths", mount)
	n3.awaitReadiness(http.StatusServiceUnavailable, secret)
	expect.Contains(t, n1.until("/sluice/v1/cluster", "cannot load connector shop"), secret)

	// A drain would give the tasks to the idle n3.
	h.must(n1.coord.Drain(t.Context(), "n2"))
	n1.awaitNoTasksOn("n2")
	n1.awaitRunningWithout("shop", "n3")
	h.flows(n1)

	n1.call("PUT", "/connectors/shop/stop", "", http.StatusNoContent)
	n3.awaitReadiness(http.StatusOK, "ok")
	n1.call("PUT", "/connectors/shop/resume", "", http.StatusAccepted)
	n1.until("/sluice/v1/cluster", "cannot load connector shop")
	n1.awaitRunningWithout("shop", "n3")
	n3.awaitReadiness(http.StatusOK, "ok")

	// With no other node left, the tasks fail on n3. They leave when one is back, and so does the leadership.
	h.must(n1.coord.Drain(t.Context(), "n1"))
	n1.awaitNoTasksOn("n1")
	n1.until("/connectors/shop/status", "FAILED")
	proc.Eventually(t, time.Minute, "n3 leads", func() (bool, string) {
		err := n1.coord.TransferLeader(t.Context(), "n3")
		return n3.coord.LeaderInfo().Self, fmt.Sprint(err)
	})
	expect.Contains(t, n1.until("/connectors/shop/status", "the leader, node n3, cannot load"), `"connector":{"state":"RUNNING"`)

	h.must(n1.coord.Undrain(t.Context(), "n1"))
	n1.awaitRunningWithout("shop", "n3")
	h.flows(n1)

	n3 = h.start("n3", "config.providers.file.paths", mount)
	n3.awaitReadiness(http.StatusServiceUnavailable, secret)
	h.must(os.Symlink(filepath.Dir(secret), mount))
	n3.awaitReadiness(http.StatusOK, "ok")
}

func TestAConnectorContinuesWhenItsSecretIsBack(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	secret := filepath.Join(t.TempDir(), "secret")
	writeSalt(t, secret)
	n := h.start("n1")
	n.createSink("shop", "orders,items", "silver.columns.mask.salt", "${file:"+secret+":salt}")
	h.flows(n)

	h.must(os.Remove(secret))
	n = h.start("n1")
	expect.Contains(t, n.until("/connectors/shop/status", `"connector":{"state":"FAILED"`), secret)
	n.until("/connectors/shop/status", `"id":0,"state":"FAILED"`)
	n.awaitReadiness(http.StatusOK, "ok")

	writeSalt(t, secret)
	h.flows(n)
	n.until("/sluice/v1/connectors/shop/health", `"ok"`)
}

func TestANodeWithAnotherSaltStopsARollingRestart(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2")
	secret := filepath.Join(t.TempDir(), "secret")
	writeSalt(t, secret)
	n1, n2 := h.start("n1"), h.start("n2")
	n1.awaitReadiness(http.StatusOK, "ok")
	n2.awaitReadiness(http.StatusOK, "ok")

	n1.createSink("shop", "orders", "silver.columns.mask", "who", "silver.columns.mask.salt", "${file:"+secret+":salt}")
	h.broker.Put(broker.Rec("orders", 0, cdctest.ID(0), cdctest.Event{After: `{"id":0,"who":"Ana"}`}.String()))
	h.flows(n1)
	h.stops["n2"]()
	n1.awaitRunningWithout("shop", "n2")
	h.flows(n1)

	// The nodes share the file, but the tasks on n1 keep the salt with which they have started.
	h.must(os.WriteFile(secret, []byte("salt=another-secret-of-sufficient-length\n"), 0o600))
	n2 = h.start("n2")
	n2.awaitReadiness(http.StatusServiceUnavailable, "than node n1 uses for connector shop")
	expect.Contains(t, n1.until("/sluice/v1/cluster", "another salt"), "node n2", "pause the connector")
	h.flows(n1)

	n1.call("PUT", "/connectors/shop/pause", "", http.StatusAccepted)
	n2.awaitReadiness(http.StatusOK, "ok")
}

func TestTheLeaderThatRefusesAReferenceNamesItself(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1", "n2")
	secret := filepath.Join(t.TempDir(), "secret")
	writeSalt(t, secret)
	n1, n2 := h.start("n1", "config.providers.file.paths", t.TempDir()), h.start("n2")
	n2.awaitReadiness(http.StatusOK, "ok")
	proc.Eventually(t, time.Minute, "n1 leads", func() (bool, string) {
		err := n2.coord.TransferLeader(t.Context(), "n1")
		return n1.coord.LeaderInfo().Self, fmt.Sprint(err)
	})

	config := object("connector.class", "LakehouseSink", "topics", "orders", "silver.columns.mask.salt", "${file:"+secret+":salt}")
	expect.Contains(t, n2.call("PUT", "/connectors/shop/config", config, http.StatusBadRequest), "the leader, node n1", "pause the connector")

	h.must(os.Remove(secret))
	expect.Contains(t, n2.call("PUT", "/connectors/shop/config", config, http.StatusBadRequest), "cannot be read on node n2")
}
