package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestTheActivityNamesWhoHasChangedAConnector(t *testing.T) {
	t.Parallel()
	const path = "/sluice/v1/connectors/shop/activity"
	h, v, n := startWithFiles(t)
	n.call("GET", path, "", http.StatusNotFound)

	n.createSink("shop", "orders")
	h.flows(n)
	n.call("PATCH", "/connectors/shop/config", object("tasks.max", "many"), http.StatusBadRequest)
	n.call("POST", "/sluice/v1/tables/silver%2Forders/rebuild", `{"dry_run":true}`, http.StatusOK)
	n.call("POST", "/connectors/shop/tasks/0/restart", "", http.StatusNoContent)
	for range 2 { // The second time changes nothing.
		n.call("PATCH", "/connectors/shop/config", object("tasks.max", "7"), http.StatusOK)
		n.call("PUT", "/connectors/shop/stop", "", http.StatusNoContent)
	}

	n.call("DELETE", "/connectors/shop/offsets", "", http.StatusOK)
	n.call("DELETE", "/connectors/shop", "", http.StatusNoContent)
	expect.Contains(t, n.call("GET", path+"?limit=1", "", http.StatusOK), `"more":true`)
	n.call("GET", path+"?limit=all", "", http.StatusBadRequest)

	v.set("lake.yaml", "name: shop\n"+shopFile)
	var list apitypes.Activity
	expect.NoError(t, json.Unmarshal([]byte(n.until(path, "file lake.yaml")), &list))

	var got []string
	for _, e := range slices.Backward(list.Events) {
		if e.By != "" {
			got = append(got, e.By+": "+e.Text)
		}
	}

	expect.Equal(t, got, []string{
		"127.0.0.1: The connector was created.",
		"127.0.0.1: A restart of a task was requested for silver/orders.",
		"127.0.0.1: The configuration was changed.",
		"127.0.0.1: The connector was stopped.",
		"127.0.0.1: The offsets of orders were reset.",
		"127.0.0.1: The connector was deleted.",
		"file lake.yaml: The connector was created.",
	})
}

func TestAQuietTableKeepsItsLastCommitAfterARestart(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	n := h.start("n1")
	n.createSink("shop", "orders")
	h.flows(n)

	n = h.start("n1")
	proc.Eventually(t, time.Minute, "the last commits of bronze and silver", func() (bool, string) {
		figures := n.figures("shop")
		isUnknown := func(f cluster.TaskFigures) bool { return f.LastCommitMs == 0 }
		return len(figures) > 1 && !slices.ContainsFunc(figures, isUnknown), fmt.Sprint(figures)
	})
}
