package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice.io/sluice/internal/testkit/broker"
)

// TestChangesMeetStoredEvents checks that a configuration that contradicts the stored events is refused, whether the store is changed
// or created again, and that the way out of each refusal is accepted.
func TestChangesMeetStoredEvents(t *testing.T) {
	t.Parallel()
	n := startNode(t, broker.Start(t).Servers(), nil)
	const model = `{shelf: {events: {Filled: {set: "{'jars': data.jars}"}, Dusted: }}}`
	put := func(status int, want string, changed ...string) {
		t.Helper()
		props := map[string]string{"connector.class": "EventStore", "events.partitions": "3", "events.model": model}
		for i := 0; i < len(changed); i += 2 {
			props[changed[i]] = changed[i+1]
		}

		var pairs []string
		for k, v := range props {
			pairs = append(pairs, k, v)
		}
		if text := n.call("PUT", "/connectors/pantry/config", object(pairs...), status); !strings.Contains(text, want) {
			t.Errorf("%q: %s, want %q", changed, text, want)
		}
	}

	with := func(old, text string) string { return strings.Replace(model, old, text, 1) }
	put(201, "", "events.route", "type")
	put(200, "") // there is no event yet
	for i := range 12 {
		path := fmt.Sprintf("/sluice/v1/events/pantry/shelf/s%d/events", i)
		if status, text, _, _ := n.send("POST", path, `{"event_type": "Filled", "event_data": {"jars": 4}}`); status != 200 {
			t.Fatal(text)
		}
	}

	put(400, "keep events.partitions=3 and no events.route", "events.partitions", "2")
	put(400, "keep events.partitions=3 and no events.route", "events.partitions", "4")
	put(400, "keep events.partitions=3 and no events.route", "events.route", "id")
	put(400, "keep Filled under shelf.events", "events.model", with("Filled", "Stocked"))
	put(400, "keep Filled under shelf.events", "events.model", with("shelf", "rack"))
	put(400, "count is missing", "events.model", with("data.jars", "data.count"))
	put(200, "", "events.model", with("data.jars", "has(data.count) ? data.count : data.jars"))
	put(200, "", "events.model", with("data.jars", "data.jars, 'lids': data.lids"))
	put(200, "", "events.model", with("Dusted", "Wiped")) // of which none is stored
	put(400, "list contact under personal", "events.personal.secret", strings.Repeat("k", 32), "events.model", with("{events:",
		`{personal: [owner], commands: {Fill: {events: "[{'type': 'Filled', 'data': {'contact': data.owner}}]"}}, events:`))

	n.call("DELETE", "/connectors/pantry", "", 204)
	put(400, "set events.partitions=3 and no events.route", "events.partitions", "2")
	put(400, "set events.partitions=3 and no events.route", "events.route", "type")
	put(400, "keep Filled under shelf.events", "events.model", with("Filled", "Stocked"))
	put(201, "")
	n.until("/sluice/v1/events/pantry/shelf/s7", `"jars":4`)
}

// TestStreamOverLostEvents checks that a stream is refused if the topic has lost events of it, and that the answer says how to go on.
func TestStreamOverLostEvents(t *testing.T) {
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	n.call("PUT", "/connectors/log/config", object("connector.class", "EventStore", "events.partitions", "1"), 201)
	var last string
	for range 4 {
		_, _, _, last = n.send("POST", "/sluice/v1/events/log/line/1/events", `{"event_type": "Noted"}`)
	}

	var cut kadm.Offsets
	var offset int64
	if _, err := fmt.Sscanf(last, "log-0@%d", &offset); err != nil {
		t.Fatal(last, err)
	}

	cut.AddOffset("events.log", 0, offset, -1)
	if _, err := kadm.NewClient(b.Client()).DeleteRecords(t.Context(), cut); err != nil {
		t.Fatal(err)
	}

	const path = "/sluice/v1/events/log/events?"
	n.call("GET", path+fmt.Sprintf("after=log-0@%d", offset-2), "", 410)
	n.call("GET", path+"after=now", "", 200)
	_, wayOut, _ := strings.Cut(n.call("GET", path, "", 410), "send ")
	wayOut, _, _ = strings.Cut(wayOut, `"`)
	if text := n.call("GET", path+wayOut, "", 200); strings.Count(text, "\n") != 1 || !strings.Contains(text, `"event_version":4`) {
		t.Errorf("with %s: %s", wayOut, text)
	}
}

// TestKeyOfHandledCommand checks that for a handler it is the command that must be the same in a repeat, not the handler's events.
func TestKeyOfHandledCommand(t *testing.T) {
	var calls atomic.Int64
	handler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"events": [{"event_type": "Rolled", "event_data": {"call": %d}}]}`, calls.Add(1))
	}))
	defer handler.Close()

	n := startNode(t, broker.Start(t).Servers(), nil, "events.handler.hosts", "127.0.0.1")
	n.call("PUT", "/connectors/game/config", object("connector.class", "EventStore", "events.partitions", "1", "events.model",
		`{die: {commands: {Roll: {handler: "`+handler.URL+`"}}, events: {Rolled: }}}`), 201)

	for _, step := range []struct {
		body   string
		status int
		want   string
	}{{`{"sides": 6}`, 200, `"version":1`}, {`{"sides":6}`, 200, `"repeated":true`}, {`{"sides": 20}`, 422, "new key"}} {
		status, text, _, _ := n.send("POST", "/sluice/v1/events/game/die/1/commands/Roll", step.body, "Idempotency-Key: turn-1")
		if status != step.status || !strings.Contains(text, step.want) || calls.Load() != 1 {
			t.Errorf("%s: %d %s after %d calls of the handler", step.body, status, text, calls.Load())
		}
	}
}
