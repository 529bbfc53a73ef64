package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

// takes is an event store that accepts every command.
type takes struct{ events.Store }

func (takes) Do(context.Context, *ask.Request) (*ask.Answer, error) {
	return &ask.Answer{Version: 1}, nil
}

func TestWhoMaySendCommands(t *testing.T) {
	t.Parallel()
	var audit strings.Builder
	s := protected(t, &audit)
	s.Events(events.Options{Store: takes{}})

	for _, c := range []struct {
		who, store string
		status     int
	}{
		{"webshop", "crm", http.StatusOK},
		{"webshop", "c%72m", http.StatusOK},
		{"webshop", "bank", http.StatusForbidden},
		{"works", "bank", http.StatusOK},
		{"looks", "crm", http.StatusForbidden},
		{"", "crm", http.StatusUnauthorized},
	} {
		r := httptest.NewRequest(http.MethodPost, events.Prefix+c.store+"/customer/C1/commands/Greet", strings.NewReader("{}"))
		r.Header.Set("Content-Type", "application/json")
		if c.who != "" {
			r.Header.Set("Authorization", "Bearer "+c.who)
		}

		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != c.status {
			t.Errorf("%s commands %s: %d %s, want %d", c.who, c.store, w.Code, w.Body, c.status)
		}
	}

	want := "needs=commands status=403 reason=\"webshop may not send commands to the event store bank\""
	if !strings.Contains(audit.String(), want) {
		t.Errorf("the audit log lacks %q:\n%s", want, audit.String())
	}
}

// BenchmarkCommand measures the cost of a command without the decision.
func BenchmarkCommand(b *testing.B) {
	s := New(Options{Version: "1.0.0"})
	s.Events(events.Options{Store: takes{}})
	b.ReportAllocs()

	for b.Loop() {
		r := httptest.NewRequest(http.MethodPost, events.Prefix+"crm/customer/C1/events",
			strings.NewReader(`{"event_type": "Changed", "event_data": {"name": "Ana", "email": "ana@example.org", "n": 7}}`))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("If-Match", `"7"`)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			b.Fatalf("%d %s", w.Code, w.Body)
		}
	}
}
