package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// post sends a request to an event store, expects a status, and returns the position.
func (n *testNode) post(path, body string, status int) string {
	n.tb.Helper()
	got, text, _, position := n.send("POST", "/sluice/v1/events/"+path, body)
	if got != status {
		n.tb.Fatalf("%s: %d %s, want %d", path, got, text, status)
	}
	return position
}

func TestABlockedCardDoesNotPayAfterAChangeOfTheModel(t *testing.T) {
	t.Parallel()
	handler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"events": [{"event_type": "Paid"}]}`)
	}))
	defer handler.Close()

	lake := t.TempDir()
	n := startNode(t, broker.Start(t).Servers(), nil, "events.handler.hosts", "127.0.0.1", "lake.url", "file://"+lake)
	const model = `card:
  personal: [name, holder]
  commands:
    Pay: {rules: [{check: "state.blocked != true", message: "it is blocked"}], events: "[{'type': 'Paid'}]"}
    Ask: {handler: %q}
  events: {Paid: , Blocked: {set: "{'blocked': %s}"}, Named: {set: "{'name': %s}"}}`

	const both, bothNames = "has(data.new) ? data.new : data.old", "has(data.name) ? data.name : data.holder"
	put := func(blocked, name string, status int) string {
		return n.call("PUT", "/connectors/bank/config", object("connector.class", "EventStore", "events.partitions", "2", "events.route", "type",
			"events.personal.secret", strings.Repeat("k", 32), "events.model", fmt.Sprintf(model, handler.URL, blocked, name)), status)
	}

	put(both, bothNames, 201)
	n.post("bank/card/old/events", `{"event_type": "Blocked", "event_data": {"old": true}}`, 200)
	n.post("bank/card/named/events", `{"event_type": "Named", "event_data": {"holder": "Ana"}}`, 200)
	hundred := "[" + strings.Repeat(`,{"event_type": "Blocked", "event_data": {"new": false}}`, 100)[1:] + "]"
	for range 25 {
		n.post("bank/card/new/events", hundred, 200)
	}

	const row, notices = "/rest/v1/bank.card?aggregate_id=eq.old&select=blocked", "/sluice/v1/connectors/bank/notices"
	n.until(row, "true")
	expect.Contains(t, put("data.new", bothNames, 400), "new is missing")

	// Validation has no former model for a store that is created again.
	n.call("DELETE", "/connectors/bank", "", 204)
	put("data.new", bothNames, 201)
	n.until(notices, "`data.new` cannot be computed from some stored events Blocked")
	n.until("/sluice/v1/events/bank/card/old", `"blocked":null`)
	n.until(row, "null")
	for _, command := range []string{"Pay", "Ask"} {
		n.post("bank/card/old/commands/"+command, "{}", 503)
		n.post("bank/card/new/commands/"+command, "{}", 200)
	}

	put(both, bothNames, 200)
	n.until(row, "true")
	n.until("/sluice/v1/events/bank/card/old", `"blocked":true`)
	n.post("bank/card/old/commands/Pay", "{}", 422)
	proc.Eventually(t, time.Minute, "the end of the notice", func() (bool, string) {
		text := n.call("GET", notices, "", 200)
		return !strings.Contains(text, "event-value-missing"), text
	})

	// Nor can it read personal data. The store is like one that has been paused since its upgrade.
	n.call("PUT", "/connectors/bank/pause", "", 202)
	n.until("/sluice/v1/events/bank/card/old", "PAUSED")
	expect.NoError(t, os.Remove(filepath.Join(lake, "events/bank/_sluice/models.json")))
	put(both, "data.name", 200)
	n.call("PUT", "/connectors/bank/resume", "", 202)
	n.until("/sluice/v1/events/bank/card/named", `"name":null`)
	n.until(notices, "`data.name`")

	n.post("bank/card/named/commands/Pay", "{}", 503)
	n.call("DELETE", "/sluice/v1/events/bank/card/named/personal", "", 200)
	n.post("bank/card/named/commands/Pay", "{}", 200)
}
