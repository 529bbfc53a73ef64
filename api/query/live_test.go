package query

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
)

// events opens a live answer. Each call of the result returns the next event.
func events(t *testing.T, srv *httptest.Server, path string, header ...string) func() map[string]string {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	r, err := http.NewRequestWithContext(ctx, "GET", srv.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "text/event-stream")

	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { cancel(); resp.Body.Close() })
	lines := bufio.NewScanner(resp.Body)
	return func() map[string]string {
		e := map[string]string{}
		for lines.Scan() {
			k, v, ok := strings.Cut(lines.Text(), ": ")
			if ok {
				e[k] += v
			} else if e["event"] != "" {
				return e
			}
		}

		t.Fatal(lines.Err())
		return nil
	}
}

// TestLive checks that rows are sent again when they have changed, and that a client that reconnects gets only what is
// new to it.
func TestLive(t *testing.T) {
	t.Parallel()
	b := lake(t, 3)
	h := New(Options{Catalog: sql.Lake{Bucket: b}, May: open})
	mux := http.NewServeMux()
	mux.Handle("/sluice/v1/sql", h)
	mux.Handle(Prefix, h.REST())
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	tab, err := delta.Open(context.Background(), b, "silver/a.b")
	if err != nil {
		t.Fatal(err)
	}

	bySQL := events(t, srv, "/sluice/v1/sql?sql="+url.QueryEscape(countQuery))
	byREST := events(t, srv, "/rest/v1/a.b?select=id&id=gt.3")
	if e := bySQL(); e["event"] != "rows" || e["data"] != `[{"n":3,"s":6}]` {
		t.Errorf("%v", e)
	}
	if e := byREST(); e["data"] != `[]` {
		t.Errorf("%v", e)
	}

	addNumbers(t, tab, 4, 5)
	e := bySQL()
	if e["data"] != `[{"n":5,"s":15}]` || e["id"] == "" {
		t.Errorf("%v", e)
	}
	if e := byREST(); e["data"] != `[{"id":4},{"id":5}]` {
		t.Errorf("%v", e)
	}

	back := events(t, srv, "/sluice/v1/sql?sql="+url.QueryEscape(countQuery), "Last-Event-ID", e["id"])
	addNumbers(t, tab, 6, 6)
	if e := back(); e["data"] != `[{"n":6,"s":21}]` {
		t.Errorf("after a return: %v", e)
	}
}

// TestLiveFaults checks that errors of live answers have a status, so that clients do not reconnect forever.
func TestLiveFaults(t *testing.T) {
	t.Parallel()
	h := New(Options{Catalog: sql.Lake{Bucket: lake(t, 300_000)}, May: open})
	for query, want := range map[string]int{
		"SELECT id * 9223372036854775807 FROM silver.\"a.b\"": http.StatusBadRequest,
		"SELECT id FROM silver.\"a.b\"":                       http.StatusUnprocessableEntity, // it is too long
	} {
		r := ask(t, h, "GET", "/sluice/v1/sql?sql="+url.QueryEscape(query), "", "Accept", "text/event-stream")
		if r.StatusCode != want {
			t.Errorf("%s: %d %s, want %d", query, r.StatusCode, text(t, r), want)
		}
	}
}

// TestOpenAPI: the tables that the caller may read, and no others.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	h := New(Options{
		Catalog: sql.Lake{Bucket: shop(t)},
		Tables: func(context.Context) ([]string, error) {
			return []string{"gold/revenue", "silver/orders", "silver/shop.public.orders", "silver/gone"}, nil
		},
		May: func(_ *http.Request, table string) error {
			if table == "silver/orders" {
				return errClosed
			}
			return nil
		},
	}).REST()

	var doc struct {
		Swagger     string
		Paths       map[string]any
		Definitions map[string]struct {
			Properties map[string]struct{ Type, Format string }
		}
	}

	r := ask(t, h, "GET", "/rest/v1/", "", "Accept-Profile", "silver")
	if err := json.Unmarshal([]byte(text(t, r)), &doc); err != nil {
		t.Fatal(err)
	}
	if p := doc.Definitions["shop.public.orders"].Properties["total"]; doc.Swagger != "2.0" || len(doc.Paths) != 1 ||
		p.Type != "number" || p.Format != "decimal(10,2)" {
		t.Errorf("%+v", doc)
	}
}
