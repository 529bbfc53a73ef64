package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestACustomerIsForgotten checks that personal data can be read through all APIs as long as its key exists. After the
// erasure it is in no answer, in no table, and in no record that was ever written.
func TestACustomerIsForgotten(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	const model = `
customer:
  personal: [name, old_name]
  commands:
    Create: {rules: [{check: "!exists", message: "there already"}], events: "[{'type': 'Created', 'data': data}]"}
    Rename: {events: "[{'type': 'Renamed', 'data': {'old_name': state.name, 'name': data.name}}]"}
  events:
    Created: {set: "{'name': data.name, 'city': data.city}"}
    Renamed: {set: "{'name': data.name}"}
`

	store := []string{"name", "crm", "connector.class", "EventStore", "events.partitions", "2", "events.history", "true",
		"events.model", model}
	if text := n.call("PUT", "/connectors/crm/config", object(store...), 400); !strings.Contains(text, "openssl rand") {
		t.Errorf("a store with personal data and no master key: %s", text)
	}

	store = append(store, "events.personal.secret", "the master key of this test and of no other")
	b.Topic("events.loses.keys", 1)
	other := slices.Clone(store)
	other[1] = "loses"
	if text := n.call("PUT", "/connectors/loses/config", object(other...), 400); !strings.Contains(text,
		"events.loses.keys has cleanup.policy") {
		t.Errorf("keys in a topic that deletes old records: %s", text)
	}

	n.call("PUT", "/connectors/crm/config", object(store...), 201)
	const at = "/sluice/v1/events/crm/customer/C1"
	send := func(id, command, data string) {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; {
			status, text := n.try("POST", "/sluice/v1/events/crm/customer/"+id+"/commands/"+command, data)
			if status == 200 {
				return
			}
			if status != 503 || time.Now().After(end) {
				t.Fatalf("%s: %d %s", command, status, text)
			}
		}
	}

	send("C1", "Create", `{"name": "Marietta", "city": "Ghent"}`)
	send("C2", "Create", `{"name": "Bo", "city": "Oslo"}`)
	send("C1", "Rename", `{"name": "Marietta Zorn"}`)
	endpoints := []string{at, at + "?version=1", at + "/events", "/sluice/v1/events/crm/events", "/rest/v1/crm.customer?aggregate_id=eq.C1"}
	for _, endpoint := range endpoints {
		n.until(endpoint, "Marietta")
	}

	n.call("PUT", "/connectors/names/config", object("connector.class", "LakehouseGold", "gold.interval.ms", "50",
		"gold.query", `SELECT name, count(*) AS n FROM silver."crm.customer" GROUP BY name`), 201)
	n.answers("SELECT name FROM gold.names", "Marietta Zorn")
	n.answers(`SELECT name FROM history."crm.customer"`, "Marietta Zorn")
	if text := n.call("DELETE", at+"/personal", "", 200); !strings.Contains(text, `"version":3`) ||
		!strings.Contains(text, "erased_at") {
		t.Error(text)
	}
	if text := n.call("DELETE", at+"/personal", "", 200); !strings.Contains(text, `"repeated":true`) {
		t.Errorf("once more: %s", text)
	}

	proc.Eventually(t, time.Minute, "the read model and its history are tidied", func() (bool, string) {
		text := n.call("GET", "/sluice/v1/erasures", "", 200)
		return strings.Count(text, `"state":"done"`) == 2, text
	})

	n.wantNoFileWith("Marietta")
	n.answers("SELECT name FROM gold.names", "Bo")
	if text := n.call("POST", "/sluice/v1/tables/silver%2Fcrm.customer/erase", `{"keys":[{"aggregate_id":"C2"}]}`,
		400); !strings.Contains(text, "sluice events erase crm") {
		t.Error(text)
	}

	n.until("/rest/v1/crm.customer?aggregate_id=eq.C1", `"name":null`)
	for _, endpoint := range endpoints {
		if text := n.call("GET", endpoint, "", 200); strings.Contains(text, "Marietta") || (!strings.Contains(text, "Ghent") &&
			!strings.Contains(text, "version=1")) {
			t.Errorf("%s: %s", endpoint, text)
		}
	}

	n.until("/rest/v1/crm.customer?aggregate_id=eq.C2", `"name":"Bo"`)
	n.call("DELETE", "/sluice/v1/events/crm/customer/C3/personal", "", 404)
	for _, table := range []string{"silver", "history"} { // the decoders of change events would take the events for dead letters
		text := n.call("GET", "/sluice/v1/tables/"+table+"%2Fcrm.customer/why?key=aggregate_id%3DC1", "", 400)
		if !strings.Contains(text, "read model of the event store crm") {
			t.Errorf("why a row of %s is as it is: %s", table, text)
		}
	}
	n.call("POST", at+"/commands/Rename", `{"name": "Marietta"}`, 422)

	const history = "history/crm.customer"
	for _, table := range []string{"bronze/events.crm", "events/crm", "silver/crm.customer", history} {
		var text string
		proc.Eventually(t, time.Minute, table+" has both customers", func() (bool, string) { // the event table follows at its own pace
			text = n.rowsOf(table)
			return strings.Contains(text, "Ghent") && strings.Contains(text, "Oslo"), text
		})
		if strings.Contains(text, "Marietta") {
			t.Errorf("%s has %.2000s", table, text)
		}
	}

	cl, err := kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": b.Servers()}, kafka.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()

	topics, err := cl.MatchingTopics(t.Context(), ".*")
	if err != nil || len(topics) < 2 {
		t.Fatalf("%+v, %v", topics, err)
	}

	for _, topic := range topics {
		for p := range topic.Partitions {
			ends, err := cl.Offsets(t.Context(), topic.Name, p)
			if err != nil {
				t.Fatal(err)
			}

			err = cl.Scan(t.Context(), topic.Name, p, ends[p].Start, ends[p].End, func(rs []connectors.Record) error {
				for i := range rs {
					if text := fmt.Sprintf("%s %s %s", rs[i].Key, rs[i].Value, rs[i].Headers); strings.Contains(text, "Marietta") {
						t.Errorf("%s-%d has %s", topic.Name, p, text)
					}
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

// rowsOf returns all rows of a table as text.
func (n *testNode) rowsOf(path string) string {
	n.tb.Helper()
	lake, err := n.lakes.get(n.tb.Context(), "file://"+n.lake)
	if err != nil {
		n.tb.Fatal(err)
	}
	s, err := delta.Open(n.tb.Context(), lake, path)
	if err != nil {
		n.tb.Fatal(err)
	}

	var out strings.Builder
	for batch, err := range rows.Scan(n.tb.Context(), s.Cached(), rows.Options{}) {
		if err != nil {
			n.tb.Fatal(err)
		}
		fmt.Fprintln(&out, batch.Record)
	}

	return out.String()
}
