package handler

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

const model = `
account:
  events: {Merged: {set: "{'from': data.from}"}, Noted: }
  commands: {Merge: {handler: "http://unused/", schema: {required: [from]}}}
`

// memory is a store of one aggregate.
type memory struct {
	m       *eventmodel.Model
	a       eventmodel.Aggregate
	log     []eventmodel.Event
	between func() // runs before the next append
}

func (s *memory) do(_ context.Context, q *ask.Request) (*ask.Answer, error) {
	if q.Writes() {
		if f := s.between; f != nil {
			s.between = nil
			f()
		}
		if !q.Fits(s.a.Version) {
			return nil, &ask.Fault{Reason: ask.Version, Version: s.a.Version}
		}

		list, after, err := s.m.Append(s.a, &eventmodel.Command{
			ID:       eventmodel.NewCommandID(q.Type, q.ID, q.Key),
			Now:      time.Now(),
			Metadata: q.Metadata,
		}, q.Events)
		if err != nil {
			return nil, err
		}

		s.a, s.log = after, append(s.log, list...)
		return &ask.Answer{Version: after.Version, Events: list}, nil
	}

	out := &ask.Answer{Version: s.a.Version}
	if q.Limit > 0 {
		out.Events = s.log[q.From-1:]
	} else if s.a.Exists() {
		out.State, _ = json.Marshal(s.a.State())
	}
	return out, nil
}

// start runs a handler, and returns a function that sends a command to it.
func start(t *testing.T, decide http.HandlerFunc) (*memory, func(key string) (*ask.Answer, error)) {
	t.Helper()
	m, err := eventmodel.Parse([]byte(model))
	if err != nil {
		t.Fatal(err)
	}

	s := &memory{m: m, a: eventmodel.Aggregate{Type: "account", ID: "7"}}
	srv := httptest.NewServer(decide)
	t.Cleanup(srv.Close)
	u, err := url.Parse(srv.URL)
	if err != nil {
		t.Fatal(err)
	}

	h := New([]string{u.Host})
	h.client.Timeout = 200 * time.Millisecond
	return s, func(key string) (*ask.Answer, error) {
		return h.Do(t.Context(), m, srv.URL,
			&ask.Request{Store: "bank", Type: "account", ID: "7", Command: "Merge", Data: json.RawMessage(`{"from":"8"}`), Key: key}, s.do)
	}
}

// TestDecision checks that a handler gets the state and its version, that it is asked again if another command was
// faster, and that a repeated command gets the first answer even if the handler would now refuse it.
func TestDecision(t *testing.T) {
	var asked []string
	s, send := start(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		asked = append(asked, string(body))
		if strings.Contains(string(body), `"from":"8"},"data"`) {
			fmt.Fprint(w, `{"refused": "merged already"}`)
			return
		}
		fmt.Fprint(w, `{"events": [{"event_type": "Merged", "event_data": {"from": "8"}}, {"event_type": "Noted"}]}`)
	})

	s.between = func() {
		_, s.a, _ = s.m.Append(s.a, &eventmodel.Command{Now: time.Now()}, []eventmodel.Event{{Type: "Noted"}})
		s.log = append(s.log, eventmodel.Event{ID: "other", Version: 1})
	}

	a, err := send("k1")
	if err != nil || a.Version != 3 || len(a.Events) != 2 || len(asked) != 2 {
		t.Fatalf("%+v, %v after %d questions", a, err, len(asked))
	}
	const first = `{"command":"Merge","aggregate_type":"account","aggregate_id":"7","version":0,"state":null,` +
		`"data":{"from":"8"},"metadata":null}`
	if asked[0] != first || !strings.Contains(asked[1], `"version":1,"state":{"from":null}`) {
		t.Errorf("asked %s", asked)
	}

	again, err := send("k1")
	if err != nil || !again.Repeated || again.Version != 3 || len(again.Events) != 2 || again.Events[0].ID != a.Events[0].ID ||
		len(asked) != 2 {
		t.Errorf("repeated: %+v, %v", again, err)
	}
	var no *ask.Fault
	if _, err := send("k2"); !errors.As(err, &no) || no.Reason != ask.Rule || no.Text != "merged already" {
		t.Errorf("refused: %v", err)
	}
}

// TestFaults checks that after any failure of a handler nothing is written, and that the client is told so.
func TestFaults(t *testing.T) {
	for _, test := range []struct {
		name, want string
		reason     ask.Reason
		decide     http.HandlerFunc
	}{
		{"hangs", "did not decide on Merge in time; nothing was written", ask.Doubt, func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}},
		{"fails", "it answered 500", ask.Unavailable, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) }},
		{"sends elsewhere", "it answered 302", ask.Unavailable, func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		}},
		{"no JSON", "can't be read", ask.Unavailable, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }},
		{"says nothing", `neither "events" nor "refused"`, ask.Unavailable, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }},
		{"says both", `"events" and "refused"`, ask.Unavailable, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{"refused":"no","events":[{"event_type":"Noted"}]}`)
		}},
		{"breaks off", "cannot be called", ask.Unavailable, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
	} {
		t.Run(test.name, func(t *testing.T) {
			s, send := start(t, test.decide)
			_, err := send("")
			if no, ok := errors.AsType[*ask.Fault](err); !ok || no.Reason != test.reason || !strings.Contains(no.Text, test.want) ||
				s.a.Version != 0 {
				t.Errorf("got %v, want %s", err, test.want)
			}
		})
	}
}

// TestHosts checks that a node connects only to the hosts in its settings, whatever the model of a connector says.
func TestHosts(t *testing.T) {
	s, _ := start(t, func(http.ResponseWriter, *http.Request) { t.Error("the handler was asked") })
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the handler was asked") }))
	defer srv.Close()

	for _, hosts := range [][]string{nil, {"127.0.0.1:1"}, {"127.0.0"}} {
		_, err := New(hosts).Do(t.Context(), s.m, srv.URL,
			&ask.Request{Type: "account", ID: "7", Command: "Merge", Data: json.RawMessage(`{"from":"8"}`)}, s.do)
		if err == nil || !strings.Contains(err.Error(), "events.handler.hosts") {
			t.Errorf("%v: %v", hosts, err)
		}
	}
}
