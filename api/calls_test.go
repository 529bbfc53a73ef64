package api

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/api/events/rpc"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

// TestCallsHaveTheRightsOfREST checks that gRPC refuses what REST refuses, with the reason in a form that gRPC clients
// expect.
func TestCallsHaveTheRightsOfREST(t *testing.T) {
	t.Parallel()
	var audit strings.Builder
	s := protected(t, &audit)
	s.Events(events.Options{Store: withTables{tables: map[string]string{"bank": "events/bank"}}})
	call := func(who, name, kind, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, rpc.Prefix+name, strings.NewReader(body))
		r.Header.Set("Content-Type", kind)
		if who != "" {
			r.Header.Set("Authorization", "Bearer "+who)
		}
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		return w
	}

	const greet = `{"aggregateType": "customer", "aggregateId": "C1", "command": "Greet", "store": "`
	for _, c := range []struct {
		who, name, store string
		status           int
	}{
		{"", "Execute", "crm", http.StatusUnauthorized},
		{"", "Subscribe", "crm", http.StatusUnauthorized},
		{"looks", "Execute", "crm", http.StatusForbidden},
		{"webshop", "Execute", "bank", http.StatusForbidden},
		{"webshop", "Execute", "crm", http.StatusOK},
		{"works", "Execute", "bank", http.StatusOK},
		{"stranger", "Nothing", "crm", http.StatusForbidden},
	} {
		if w := call(c.who, c.name, "application/json", greet+c.store+`"}`); w.Code != c.status {
			t.Errorf("%s calls %s of %s: %d %s, want %d", c.who, c.name, c.store, w.Code, w.Body, c.status)
		}
	}

	if text := audit.String(); strings.Count(text, "may not send commands to the event store bank") != 1 {
		t.Errorf("a command that was refused is not noted: %s", text)
	}
	call("webshop", "Get", "application/json", `{"aggregateType": "customer", "aggregateId": "C1", "store": "bank"}`)
	for _, want := range []string{"Execute store=crm status=200", "Execute store=bank needs=", "Get store=bank needs="} {
		if !strings.Contains(audit.String(), want) {
			t.Errorf("the audit log lacks %q:\n%s", want, audit.String())
		}
	}

	if w := call("", "Execute", "application/grpc", ""); w.Result().Header.Get("Grpc-Status") != "16" &&
		w.Result().Trailer.Get("Grpc-Status") != "16" {
		t.Errorf("an unknown caller by gRPC: %d %v %v", w.Code, w.Result().Header, w.Result().Trailer)
	}
}

// TestCrossOriginPagesMaySendHeaders checks that pages of allowed origins can send the headers of commands and gRPC-Web.
// The paths of Kafka Connect are not affected.
func TestCrossOriginPagesMaySendHeaders(t *testing.T) {
	t.Parallel()
	s := New(Options{Metrics: http.NotFoundHandler(), Admin: noAdmin{}, AllowOrigin: "https://shop.example"})

	for path, want := range map[string]string{
		events.Prefix + "crm/customer/C1": "if-match,idempotency-key",
		rpc.Prefix + "Get":                "if-match,idempotency-key",
		"/graphql":                        "if-match,idempotency-key",
		"/connectors":                     "X-Requested-With,Content-Type,Accept,Origin",
	} {
		r := httptest.NewRequest(http.MethodOptions, path, nil)
		r.Header.Set("Origin", "https://shop.example")
		r.Header.Set("Access-Control-Request-Method", http.MethodPost)
		r.Header.Set("Access-Control-Request-Headers", "if-match,idempotency-key")
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if got := w.Header().Get("Access-Control-Allow-Headers"); got != want {
			t.Errorf("%s allows %q, want %q", path, got, want)
		}
	}
}

// withTables has the event stores whose tables it lists.
type withTables struct {
	takes
	tables map[string]string
}

func (s withTables) Table(_ context.Context, store string) (string, error) {
	if table, ok := s.tables[store]; ok {
		return table, nil
	}
	return "", ask.Faultf(ask.Unknown, "there is no event store %s", store)
}

func TestOnlyReadersLearnWhichStoresExist(t *testing.T) {
	t.Parallel()
	answers := func(who, store, table string) (all string) {
		s := protected(t, &strings.Builder{})
		tables := map[string]string{}
		if table != "" {
			tables[store] = table
		}
		s.Events(events.Options{Store: withTables{tables: tables}})

		for _, r := range []*http.Request{
			httptest.NewRequest(http.MethodGet, events.Prefix+store+"/customer/C1", nil),
			httptest.NewRequest(http.MethodGet, events.Prefix+store+"/events", nil),
			httptest.NewRequest(http.MethodPost, rpc.Prefix+"Get",
				strings.NewReader(`{"aggregateType": "customer", "aggregateId": "C1", "store": "`+store+`"}`)),
		} {
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Authorization", "Bearer "+who)
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			all += fmt.Sprintln(w.Code, w.Body)
		}

		return all
	}

	for _, c := range []struct{ store, table, status string }{
		{"bank", "events/bank", "403"}, {"bank", "private/bank", "403"}, {"shop", "private/shop", "404"},
	} {
		existing, missing := answers("webshop", c.store, c.table), answers("webshop", c.store, "")
		if existing != missing || !strings.HasPrefix(missing, c.status) {
			t.Errorf("with the table %s:\n%swithout the store:\n%s", c.table, existing, missing)
		}
	}

	if got := answers("looks", "bank", ""); !strings.HasPrefix(got, "404") {
		t.Errorf("a reader asks for a missing store: %s", got)
	}
}
