package node

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestTheMetricsOfADeletedConnectorEnd(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	h.broker.Topic("users", 3)
	n := h.start("n1")
	n.createSink("gone", "orders,users")
	n.createSink("kept", "items")
	n.call("PUT", "/connectors/gone-store/config", object("connector.class", "EventStore", "events.partitions", "2"), http.StatusCreated)
	h.flows(n)

	for _, name := range []string{"gone", "gone-store", "kept"} {
		n.until("/metrics", `sluice_store_requests_total{connector="`+name+`"`)
	}

	n.call("PUT", "/connectors/kept/stop", "", http.StatusNoContent)
	n.call("DELETE", "/connectors/gone", "", http.StatusNoContent)
	n.call("DELETE", "/connectors/gone-store", "", http.StatusNoContent)
	series := regexp.MustCompile(`.*"gone.*`)
	proc.Eventually(t, time.Minute, "their metrics end", func() (bool, string) {
		left := series.FindAllString(n.call("GET", "/metrics", "", http.StatusOK), -1)
		return len(left) == 0, strings.Join(left, "\n")
	})
	expect.Contains(t, n.call("GET", "/metrics", "", http.StatusOK), `sluice_store_requests_total{connector="kept"`)
}
