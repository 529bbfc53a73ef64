package node

import (
	"encoding/json"
	"net/url"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

// Events without a key become dead letters if silver.keys is not set. After setting it, the table can be rebuilt over
// REST, and has their rows.
func TestMendAndRebuildOverREST(t *testing.T) {
	br := broker.Start(t)
	br.Topic("orders", 2)
	n := startNode(t, br.Servers(), nil)
	for _, id := range []string{"1", "2", "2"} {
		br.Put(broker.Rec("orders", 0, "", `{"op":"c","before":null,"after":{"id":`+id+`,"total":5},"source":{"ts_ms":1,"table":"orders"}}`))
	}

	n.call("PUT", "/connectors/a/config", object("connector.class", "LakehouseSink", "topics", "orders", "cdc.format", "debezium",
		"commit.interval.ms", "50", "silver.keys", "nothing"), 201)
	n.until("/sluice/v1/connectors/a/partitions", `{"topic":"orders","partition":0,"next":3,"start":0,"end":3,"lag":0}`)
	n.until("/sluice/v1/connectors", `"dead_letters":3`)
	if text := n.call("GET", "/sluice/v1/tables/"+url.PathEscape("bronze/orders"), "", 200); !strings.Contains(text, `"kind":"bronze"`) ||
		!strings.Contains(text, `"query":"bronze.\"orders\""`) || !strings.Contains(text, `"operation":"`) {
		t.Error(text)
	}

	n.call("GET", "/sluice/v1/tables/"+url.PathEscape("../data"), "", 400)
	n.call("GET", "/sluice/v1/tables/silver%2Fnone", "", 404)
	n.call("GET", "/sluice/v1/tables/silver%2Forders?lake=file:///etc", "", 404)
	n.call("PATCH", "/connectors/a/config", object("silver.keys", "id"), 200)
	n.call("POST", "/sluice/v1/connectors/a/rebuild?table=silver/other", "", 400)
	n.call("POST", "/sluice/v1/connectors/a/rebuild?table=silver/orders", "", 202)
	page := n.until("/sluice/v1/tables/silver%2Forders", `"rows":2`)
	if !strings.Contains(page, `"connector":"a"`) || !strings.Contains(page, `"kind":"silver"`) {
		t.Error(page)
	}

	n.until("/connectors/a/status", `"state":"RUNNING"`)
	var both sync.WaitGroup
	for range 2 { // the stop of the one is not taken for a stop by people
		both.Go(func() {
			status, text := n.try("POST", "/sluice/v1/connectors/a/rebuild?table=silver/orders", "")
			if status != 202 || !strings.Contains(text, "will be rebuilt from all records in bronze. Readers") {
				t.Errorf("two at once: %d %s", status, text)
			}
		})
	}

	both.Wait()
	n.until("/connectors/a/status", `"state":"RUNNING"`)
}

// TestRebuildOfAReadModel checks that commands continue during the rebuild of a read model, and that nothing is stopped
// that somebody would have to resume.
func TestRebuildOfAReadModel(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	n.call("PUT", "/connectors/crm/config", object("name", "crm", "connector.class", "EventStore", "events.partitions", "2",
		"events.model", `{customer: {events: {Created: {set: "{'name': data.name}"}}}}`), 201)
	for status := 0; status != 200; {
		status, _, _, _ = n.send("POST", "/sluice/v1/events/crm/customer/C1/events", `[{"event_type": "Created", "event_data": {"name": "Ana"}}]`)
	}

	const table = "silver%2Fcrm.customer"
	n.until("/sluice/v1/tables/"+table, `"rows":1`)
	epochs := func() map[string]uint64 {
		var tasks []struct {
			Name  string
			Epoch uint64
		}
		if err := json.Unmarshal([]byte(n.call("GET", "/sluice/v1/connectors/crm/tasks", "", 200)), &tasks); err != nil {
			t.Fatal(err)
		}

		out := map[string]uint64{}
		for _, x := range tasks {
			out[x.Name] = x.Epoch
		}
		return out
	}

	before := epochs()
	n.call("POST", "/sluice/v1/connectors/crm/rebuild?table="+table, "", 202)
	n.until("/sluice/v1/tables/"+table, `"REBUILD"`)
	var restarted []string
	for name, epoch := range epochs() {
		if epoch != before[name] {
			restarted = append(restarted, name)
		}
	}

	if len(restarted) != 1 || !strings.Contains(restarted[0], "silver/") {
		t.Errorf("the tasks %q were restarted, want that of the read model alone", restarted)
	}
}
