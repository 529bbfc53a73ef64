package node

import (
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// send makes a request with headers ("Name: value"). It returns the answer, and the headers that event stores set.
func (n *testNode) send(method, path, body string, headers ...string) (status int, text, tag, position string) {
	n.tb.Helper()
	req, err := http.NewRequestWithContext(n.tb.Context(), method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		n.tb.Fatal(err)
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}

	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		n.tb.Fatal(err)
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		n.tb.Fatal(err)
	}
	return resp.StatusCode, string(b), resp.Header.Get("ETag"), resp.Header.Get("Sluice-Position")
}

// TestEventsOverREST: the life of an aggregate as a service of any language sees it.
func TestEventsOverREST(t *testing.T) {
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	n.call("PUT", "/connectors/crm/config", object("name", "crm", "connector.class", "EventStore", "events.partitions", "2"), 201)
	const c1 = "/sluice/v1/events/crm/customer/C1"
	created := `[{"event_type": "CustomerCreated", "event_data": {"name": "Ana"}, "metadata": {"user": "u7"}}, {"event_type": ` +
		`"CustomerEmailUpdated", "event_data": {"new_email": "a@example.org"}}]`

	moved := `{"event_type": "CustomerAddressChanged", "event_data": {"new_city": "Porto"}}`
	for i, step := range []struct {
		method, path, body string
		headers            []string
		status             int
		want, tag          string
	}{
		{"GET", c1, "", nil, 404, "customer C1 has no events", ""}, // and waits until the store has begun
		{"POST", c1 + "/events", created, []string{"If-None-Match: *", "Idempotency-Key: k1"}, 200,
			`"event_type":"CustomerEmailUpdated","event_version":2}]`, `"2"`},
		{"POST", c1 + "/events", created, []string{"If-None-Match: *", "Idempotency-Key: k1"}, 200, `"repeated":true`, `"2"`},
		{"POST", c1 + "/events", created, []string{"If-None-Match: *"}, 412, "customer C1 already exists at version 2", `"2"`},
		{"POST", c1 + "/events", moved, []string{`If-Match: "1"`}, 412, "customer C1 is at version 2, not 1", `"2"`},
		{"POST", c1 + "/events", moved, []string{`If-Match: "2"`, `Sluice-Metadata: u7`}, 400, `Sluice-Metadata`, ""},
		{"POST", c1 + "/events", moved, []string{`If-Match: "2"`, `Sluice-Metadata: {"user": "u8"}`}, 200, `"version":3`, `"3"`},
		{"GET", c1 + "/events?from=3", "", nil, 200, `"metadata":{"user":"u8"}`, `"3"`},
		{"POST", "/sluice/v1/events/crm/customer/a%2Fb/events", moved, nil, 200, `"version":1`, `"1"`},
		{"POST", c1 + "/events", `[{"event_type": "X", "data": {}}]`, nil, 400, `unknown field`, ""},
		{"POST", c1 + "/events", `[]`, nil, 400, `no event`, ""},
		{"POST", c1 + "/events", moved, []string{"Content-Type: text/plain"}, 415, `application/json`, ""},
		{"POST", "/sluice/v1/events/none/customer/C1/events", moved, nil, 404, "there is no event store none", ""},
		{"GET", c1, "", nil, 200, `"version":3`, `"3"`},
		{"GET", c1, "", []string{`If-None-Match: "3"`}, 304, "", `"3"`},
		{"GET", c1 + "?version=2", "", nil, 200, `"version":2`, `"2"`},
		{"GET", c1 + "/events?from=2&limit=1", "", nil, 200, `"event_data":{"new_email":"a@example.org"}`, `"3"`},
		{"GET", "/sluice/v1/events/crm/events?type=CustomerAddressChanged", "", nil, 200, `"aggregate_id":"a/b"`, ""},
		{"GET", "/sluice/v1/events/crm", "", nil, 200, `"openapi":"3.1.0"`, ""},
		{"GET", "/sluice/v1/events/crm/customer", "", nil, 404, "this resource does not exist", ""},
		{"GET", c1 + "?version=9", "", nil, 404, "customer C1 is at version 3, and has not reached version 9 yet", ""},
		{"GET", c1 + "?at=2001-01-01T02:00:00+01:00", "", nil, 404, "customer C1 had no events at 2001-01-01T", ""},
		{"GET", c1 + "?at=2001-01-01T00:00:00Z", "", nil, 404, "customer C1 had no events at 2001-01-01T00:00:00Z", ""},
		{"GET", "/sluice/v1/events/crm/customer/%FF", "", nil, 400, "UTF-8", ""},
		{"GET", "/sluice/v1/events/crm/events?after=crm-0@99999", "", nil, 400, "beyond the last event", ""},
		{"GET", "/sluice/v1/events/crm/events?after=crm-1@99999", "", nil, 400, "printed, or to crm-1@-1", ""},
		{"GET", "/sluice/v1/events/crm/events?after=8812", "", nil, 400, "not an event position", ""},
		{"GET", "/sluice/v1/events/crm/events?after=crm-7@0", "", nil, 400, "does not have: it has 2", ""},
		{"POST", c1 + "/events", `[{"event_type": 5}]`, nil, 400, "event_type is a JSON number, but must be a string", ""},
		{"POST", c1 + "/events", `"x"`, nil, 400, "must be a list", ""},
	} {
		status, text, tag, position := n.send(step.method, step.path, step.body, step.headers...)
		if status != step.status || !strings.Contains(text, step.want) || tag != step.tag {
			t.Errorf("step %d, %s %s: %d %s, ETag %s; want %d, %q, %s", i, step.method, step.path, status, text, tag, step.status, step.want,
				step.tag)
		}
		if status == 200 && tag != "" && !strings.HasPrefix(position, "crm-") {
			t.Errorf("step %d: Sluice-Position is %q", i, position)
		}
	}

	if err := b.CreateTopic("taken", 1, map[string]string{"cleanup.policy": "compact"}); err != nil {
		t.Fatal(err)
	}
	bad := object("name", "bad", "connector.class", "EventStore", "events.topic", "taken", "events.partitions", "1")
	if text := n.call("PUT", "/connector-plugins/EventStore/config/validate", bad, 200); !strings.Contains(text, "cleanup.policy=compact") {
		t.Errorf("a compacted topic is accepted: %s", text)
	}

	same := object("name", "same", "connector.class", "EventStore", "events.topic", "events.crm")
	if text := n.call("PUT", "/connectors/same/config", same, 400); !strings.Contains(text,
		"event store crm already writes to topic events.crm") {
		t.Errorf("two stores on one topic: %s", text)
	}

	same = object("name", "same", "connector.class", "EventStore", "events.path", "/events/crm/")
	if text := n.call("PUT", "/connectors/same/config", same, 400); !strings.Contains(text,
		"event store crm already keeps its events in events/crm") {
		t.Errorf("two stores with one event table: %s", text)
	}

	raw := object("name", "raw", "connector.class", "LakehouseSink", "topics.regex", `events\..*`)
	if text := n.call("PUT", "/connectors/raw/config", raw, 400); !strings.Contains(text,
		"connector crm already writes the table bronze/events.crm") {
		t.Errorf("a sink that writes the store's bronze table, too: %s", text)
	}

	raw = object("name", "raw", "connector.class", "LakehouseSink", "topics", "events.late", "bronze.path", "raw/${topic}")
	n.call("PUT", "/connectors/raw/config", raw, 201)
	raw = object("name", "raw", "connector.class", "LakehouseSink", "topics", "events.late")
	n.call("PUT", "/connectors/raw/config", raw, 200)
	late := object("name", "late", "connector.class", "EventStore")
	if text := n.call("PUT", "/connectors/late/config", late, 400); !strings.Contains(text, "leave topic events.late out of its topics") {
		t.Errorf("a store whose bronze table a sink writes: %s", text)
	}
}

// TestCommandsOnAnyNode checks that rules apply on every node, even if the node that has decided so far disappears.
func TestCommandsOnAnyNode(t *testing.T) {
	t.Parallel()
	servers := broker.Start(t).Servers()
	first, second := ports.Address(t), ports.Address(t)
	lake := "file://" + filepath.ToSlash(t.TempDir())
	one := startNode(t, servers, nil, "lake.url", lake, "peer.listen", first)
	two := startNode(t, servers, nil, "lake.url", lake, "node.id", "n2", "peer.listen", second, "cluster.join", first)
	const model = `
account:
  commands:
    Open: {rules: [{check: "!exists", message: "it is open"}], events: "[{'type': 'Opened', 'data': {'owner': data.owner}}]"}
    Pay: {rules: [{check: "int(data.amount) <= int(state.balance)", message: "there is not enough"}],
	events: "[{'type': 'Paid', 'data': {'left': int(state.balance) - int(data.amount)}}]"}
  events:
    Opened: {set: "{'owner': data.owner, 'balance': 10}"}
    Paid: {set: "{'balance': data.left}"}
`

	one.call("PUT", "/connectors/bank/config", object("name", "bank", "connector.class", "EventStore", "events.partitions", "4",
		"events.model", model), 201)
	const path = "/sluice/v1/events/bank/account/"
	expect := func(n *testNode, method, at, body string, status int, want string) {
		t.Helper()
		got, text, _, _ := n.send(method, path+at, body)
		// Partitions move to the second node meanwhile. A request that has found no owner had no effect, so clients repeat it.
		for retries := 0; retries < 5 && strings.Contains(text, "has no owner yet"); retries++ {
			got, text, _, _ = n.send(method, path+at, body)
		}
		if got != status || !strings.Contains(text, want) {
			t.Errorf("node %s, %s %s: %d %s; want %d, %s", n.o.Settings.NodeID, method, at, got, text, status, want)
		}
	}

	accounts := []string{"a", "b", "c", "d", "e", "f"} // in several partitions, and so on both nodes
	for _, id := range accounts {
		expect(two, "POST", id+"/commands/Open", `{"owner": "Ana"}`, 200, `"event_type":"Opened"`)
		expect(one, "POST", id+"/commands/Open", `{"owner": "Ana"}`, 422, "it is open")
		expect(two, "POST", id+"/commands/Pay", `{"amount": 11}`, 422, "there is not enough")
		expect(one, "POST", id+"/commands/Pay", `{"amount": 4}`, 200, `"version":2`)
		expect(two, "GET", id, "", 200, `"state":{"balance":6,"owner":"Ana"}`)
		expect(one, "GET", id+"?version=1", "", 200, `"balance":10`)
		expect(one, "POST", id+"/commands/Close", `{}`, 404, "Close")

		for i, n := range []*testNode{one, two} { // one of them asks the other
			expect(n, "POST", id+strconv.Itoa(i)+"/events", `{"event_type": "Opened", "event_data": {"owner": "Bo"}}`, 200, `"version":1`)
			expect(n, "POST", id+strconv.Itoa(i)+"/events", `{"event_type": "Opened", "event_data": {"owner": "Bo"}, "metadata": null}`, 200,
				`"version":2`)
			expect(n, "GET", id+strconv.Itoa(i)+"/events", "", 200, `"metadata":{}`)
		}
	}

	one.until("/sluice/v1/sql?sql="+url.QueryEscape(`SELECT version, balance FROM silver."bank.account" WHERE aggregate_id = 'a'`),
		`[{"version":2,"balance":6}]`)
	one.until("/sluice/v1/sql?sql="+url.QueryEscape(`SELECT count(*) AS n FROM events.bank`), `[{"n":36}]`)
	one.call("PUT", "/sluice/v1/cluster/members/n2/drain", "", 202)
	for _, id := range accounts {
		expect(two, "POST", id+"/commands/Pay", `{"amount": 7}`, 422, "there is not enough")
		expect(two, "POST", id+"/commands/Pay", `{"amount": 6}`, 200, `"version":3`)
	}

	one.call("PUT", "/connectors/bank/pause", "", 202)
	proc.Eventually(t, time.Minute, "all tasks are paused", func() (bool, string) {
		status := one.call("GET", "/connectors/bank/status", "", 200)
		return strings.Contains(status, "PAUSED") && !strings.Contains(status, "RUNNING"), status
	})
	expect(one, "GET", "a", "", 503, "event store bank is PAUSED")
}
