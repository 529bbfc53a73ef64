package node

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

// TestQueriesSeeWhatWasWritten: a query that names the position of an answer sees the event there, in the read model and its history.
func TestQueriesSeeWhatWasWritten(t *testing.T) {
	t.Parallel()
	n := startNode(t, broker.Start(t).Servers(), nil)
	const model = `
customer: {events: {Moved: {set: "{'city': data.city}"}}}
order: {events: {Placed: {set: "{'item': data.item}"}}}
`

	n.call("PUT", "/connectors/crm/config", object("name", "crm", "connector.class", "EventStore", "events.partitions", "2", "events.model",
		model,
		"events.history", "true"), 201)
	ask := func(path, position string, status int, want string) {
		t.Helper()
		if got, text, _, _ := n.send("GET", path, "", "Sluice-Position: "+position); got != status || (want != "" &&
			strings.TrimSpace(text) != want) {
			t.Errorf("%s at %s: %d %s; want %d %s", path, position, got, text, status, want)
		}
	}

	last := ""
	for i := range 3 {
		_, _, _, at := n.send("POST", "/sluice/v1/events/crm/customer/C1/events",
			fmt.Sprintf(`{"event_type": "Moved", "event_data": {"city": "c%d"}}`, i))
		if at == "" {
			t.Fatal("the answer has no position")
		}
		last = at
		ask("/sluice/v1/sql?sql="+url.QueryEscape(`SELECT city FROM silver."crm.customer"`), at, 200, fmt.Sprintf(`[{"city":"c%d"}]`, i))
		ask("/sluice/v1/sql?sql="+url.QueryEscape(`SELECT count(*) AS n FROM history."crm.customer"`), at, 200, fmt.Sprintf(`[{"n":%d}]`, i+1))
	}

	// Events of another type are not in this table, so nobody waits for them.
	_, _, _, at := n.send("POST", "/sluice/v1/events/crm/order/O1/events", `{"event_type": "Placed", "event_data": {"item": "pen"}}`)
	ask("/rest/v1/crm.order?select=item", at+", "+last, 200, `[{"item":"pen"}]`)
	ask("/rest/v1/crm.customer?select=city", at, 200, `[{"city":"c2"}]`)
	ask("/rest/v1/crm.customer", "crm-0@999999", 400, "")
	ask("/rest/v1/crm.customer", "yesterday", 400, "")
}
