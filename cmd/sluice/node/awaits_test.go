package node

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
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

	ask("/rest/v1/crm.customer", "crm-77@1", 400, "")

	// Events of another type are not in this table, so nobody waits for them.
	_, _, _, at := n.send("POST", "/sluice/v1/events/crm/order/O1/events", `{"event_type": "Placed", "event_data": {"item": "pen"}}`)
	ask("/rest/v1/crm.order?select=item", at+", "+last, 200, `[{"item":"pen"}]`)
	ask("/rest/v1/crm.customer?select=city", at, 200, `[{"city":"c2"}]`)
	ask("/rest/v1/crm.customer", "crm-0@999999", 400, "")
	ask("/rest/v1/crm.customer", "yesterday", 400, "")
}

func TestAQueryWaitsForEachTableThatItReads(t *testing.T) {
	t.Parallel()
	n := startNode(t, broker.Start(t).Servers(), nil)
	const model = `
cart:
  commands: {Add: {events: "[{'type': 'Added'}]"}}
  events: {Added: , Removed: , Seen: , Dropped: {delete: true}}
  views: {line: {events: {Added: {set: "{'n': version}"}, Removed: {delete: true}}}}
bill: {commands: {Add: {events: "[{'type': 'Added'}]"}}, events: {Added: }}
note: {events: {Added: }}`

	n.call("PUT", "/connectors/shop/config", object("connector.class", "EventStore", "events.partitions", "2", "events.route", "id",
		"events.model", model, "commit.interval.ms", "600"), 201)
	count := func(from, position string, want int) {
		t.Helper()
		_, text, _, _ := n.send("GET", "/sluice/v1/sql?sql="+url.QueryEscape("SELECT count(*) AS n FROM "+from), "", "Sluice-Position: "+position)
		expect.Equal(t, strings.TrimSpace(text), fmt.Sprintf(`[{"n":%d}]`, want), from)
	}

	// None of the tables exists yet.
	count(`line l JOIN events.shop e ON l.aggregate_id = e.aggregate_id`, n.post("shop/cart/1/events", `{"event_type": "Added"}`, 200), 1)
	at := n.post("shop/note/1/events", `{"event_type": "Added"}`, 200)
	_, text, _, _ := n.send("POST", "/graphql", `{"query": "{ shop_note { version } }"}`, "Sluice-Position: "+at)
	expect.Contains(t, text, `"version":1`)

	count("line", n.post("shop/cart/2/events", `[{"event_type": "Added"}, {"event_type": "Seen"}]`, 200), 2)
	for range 2 { // The second time changes no row.
		count("line", n.post("shop/cart/2/events", `{"event_type": "Removed"}`, 200), 1)
		count("cart", n.post("shop/cart/2/events", `{"event_type": "Dropped"}`, 200), 1)
	}

	const add = `{"aggregate_type": %q, "aggregate_id": "3", "command": "Add", "data": {}}`
	at = n.post("shop/commands", "["+fmt.Sprintf(add, "cart")+strings.Repeat(","+fmt.Sprintf(add, "bill"), 20)+"]", 200)
	count("cart", at, 2)
	count("events.shop", at, 29)

	// Gold answers with what it has.
	n.call("PUT", "/connectors/notes/config", object("connector.class", "LakehouseGold", "gold.query",
		`SELECT aggregate_id, count(*) AS n FROM silver."shop.note" GROUP BY aggregate_id`), 201)
	n.until("/sluice/v1/sql?sql=SELECT+n+FROM+gold.notes", `{"n":1}`)
	n.call("DELETE", "/connectors/notes", "", 204)
	count("gold.notes WHERE aggregate_id = '1'", n.post("shop/note/2/events", `{"event_type": "Added"}`, 200), 1)
}
