package node

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

// listen opens the stream of a store.
func (n *testNode) listen(query string) (lines *bufio.Scanner, positions string, hangUp func()) {
	n.tb.Helper()
	ctx, cancel := context.WithCancel(n.tb.Context())
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+"/sluice/v1/events/crm/events?"+query, nil)
	if err != nil {
		n.tb.Fatal(err)
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		n.tb.Fatal(err)
	}

	hangUp = func() { cancel(); _ = resp.Body.Close() }
	n.tb.Cleanup(hangUp)
	if resp.StatusCode != http.StatusOK {
		n.tb.Fatalf("%s: %s", query, resp.Status)
	}
	lines = bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 4<<20)
	return lines, resp.Header.Get("Sluice-Position"), hangUp
}

// TestFollowResumes checks that a client that reconnects with its last position in each partition gets every
// event exactly once, and that a client that does not read does not delay others.
func TestFollowResumes(t *testing.T) {
	t.Parallel()
	n := startNode(t, broker.Start(t).Servers(), nil)
	n.call("PUT", "/connectors/crm/config", object("name", "crm", "connector.class", "EventStore", "events.partitions", "3"), 201)
	sent := 0
	send := func(times int, data string) {
		t.Helper()
		for range times {
			sent++
			path := fmt.Sprintf("/sluice/v1/events/crm/customer/C%d/events", sent%7)
			if status, text, _, _ := n.send("POST", path, fmt.Sprintf(`{"event_type": "Noted", "event_data": {"n": %d, "text": %q}}`, sent,
				data)); status != 200 {
				t.Fatalf("%d %s", status, text)
			}
		}
	}

	seen := map[int]bool{}
	last := map[string]string{} // position by store and partition
	take := func(lines *bufio.Scanner, count int) {
		t.Helper()
		for range count {
			if !lines.Scan() {
				t.Fatalf("the stream ends after %d events: %v", len(seen), lines.Err())
			}

			var e struct {
				Position string
				Data     struct{ N int } `json:"event_data"`
			}
			if err := json.Unmarshal(lines.Bytes(), &e); err != nil || seen[e.Data.N] {
				t.Fatalf("%.200s is repeated, or is not an event: %v", lines.Text(), err)
			}

			seen[e.Data.N] = true
			part, _, _ := strings.Cut(e.Position, "@")
			last[part] = e.Position
		}
	}

	send(5, "") // before anybody listens
	lines, from, hangUp := n.listen("follow=true&after=now")
	for p := range strings.SplitSeq(from, ", ") {
		part, _, _ := strings.Cut(p, "@")
		last[part] = p
	}

	send(10, "")
	take(lines, 10)
	n.call("POST", "/connectors/crm/restart?includeTasks=true", "", 202) // partitions get new owners
	send(3, "")
	take(lines, 3)
	if seen[5] {
		t.Error("after=now returns an earlier event")
	}

	hangUp()
	_, _, _ = n.listen("follow=true") // and does not read
	send(20, strings.Repeat("a", 600<<10))
	query := url.Values{"follow": {"true"}}
	for _, p := range last {
		query.Add("after", p)
	}
	lines, _, _ = n.listen(query.Encode())
	take(lines, 20)
}

// TestSeveralCommands checks that changes to several aggregates in one partition are stored all together or not at all.
func TestSeveralCommands(t *testing.T) {
	n := startNode(t, broker.Start(t).Servers(), nil)
	const model = `
order:
  commands:
    Place: {rules: [{check: "!exists", message: "it is placed"}], events: "[{'type': 'Placed', 'data': data}]"}
  events:
    Placed: {set: "{'item': data.item}"}
`

	n.call("PUT", "/connectors/crm/config", object("name", "crm", "connector.class", "EventStore", "events.partitions", "8", "events.model",
		model, "events.route", "id.split('/')[0]"), 201)
	place := func(ids ...string) string {
		var all []string
		for _, id := range ids {
			all = append(all, fmt.Sprintf(`{"aggregate_type": "order", "aggregate_id": %q, "command": "Place", "data": {"item": "pen"}}`, id))
		}
		return "[" + strings.Join(all, ", ") + "]"
	}

	for i, step := range []struct {
		body   string
		status int
		want   string
	}{
		{place("acme/1", "acme/2"), 200, `{"aggregate_type":"order","aggregate_id":"acme/2","version":1,"events":[{`},
		{place("acme/3", "acme/1"), 422, "number 2, Place of order acme/1: it is placed"},
		{place("acme/3", "acme/4"), 200, `"acme/3"`}, // so nothing of the previous one was stored
		{place("acme/5", "b/1", "c/1", "d/1", "e/1"), 422, "events.route"},
		{`[]`, 400, "from 1 to 500 commands"},
		{`[{"aggregate_type": "order", "aggregate_id": "acme/9"}]`, 400, "neither a command nor events"},
		{`{"command": "Place"}`, 400, "a list of commands"},
	} {
		status, text, _, position := n.send("POST", "/sluice/v1/events/crm/commands", step.body, "Idempotency-Key: k"+fmt.Sprint(i))
		if status != step.status || !strings.Contains(text, step.want) || status == 200 != strings.HasPrefix(position, "crm-") {
			t.Errorf("%s: %d %s, at %s; want %d, %s", step.body, status, text, position, step.status, step.want)
		}
	}

	if status, text, _, _ := n.send("POST", "/sluice/v1/events/crm/commands", place("acme/1", "acme/2"),
		"Idempotency-Key: k0"); status != 200 || strings.Count(text, `"repeated":true`) != 2 {
		t.Errorf("a repeat: %d %s", status, text)
	}
	text := n.call("GET", "/sluice/v1/events/crm", "", 200)
	if !strings.Contains(text, `"/order/{id}/commands/Place"`) || (!strings.Contains(text, `"item":{"type"`) && !strings.Contains(text,
		`"item":{}`)) {
		t.Errorf("the description lacks the command or the column: %s", text)
	}
}
