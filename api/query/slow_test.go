package query

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/sql"
)

// TestSlowReaders checks that a client that reads a long answer slowly blocks others only for a limited time, and with
// an error that explains it. Short answers do not take up a place while they wait for their client.
func TestSlowReaders(t *testing.T) {
	t.Parallel()
	h := New(Options{Catalog: sql.Lake{Bucket: lake(t, 300_000)}, May: open, AtOnce: 1, Patience: 50 * time.Millisecond})
	srv := httptest.NewServer(h)
	defer srv.Close()

	ask := func(query string) string {
		return "GET /sluice/v1/sql?sql=" + url.QueryEscape(query) + " HTTP/1.1\r\nHost: localhost\r\n\r\n"
	}
	slow, err := net.Dial("tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()

	if err := slow.(*net.TCPConn).SetReadBuffer(4096); err != nil {
		t.Fatal(err)
	}
	long := "SELECT a.id, 'a text that makes the answer long' AS t, " +
		"'and one more of them, so that no buffer takes it all' AS u FROM silver.\"a.b\" a"
	if _, err := slow.Write([]byte(ask(long))); err != nil {
		t.Fatal(err)
	}

	get := func(query string) (int, string, http.Header) {
		r, err := http.Get(srv.URL + "/sluice/v1/sql?sql=" + url.QueryEscape(query))
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		return r.StatusCode, text(t, r), r.Header
	}

	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) { // until the long one runs
		status, body, header := get("SELECT 1 AS one")
		if status == http.StatusServiceUnavailable {
			if !strings.Contains(body, "1 queries are running") || header.Get("Retry-After") == "" {
				t.Errorf("%s %v", body, header)
			}
			break
		}

		if time.Now().After(deadline) {
			t.Fatal("a client that reads nothing blocks no other client")
		}
	}

	slow.Close()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		if status, _, _ := get("SELECT 1 AS one"); status == http.StatusOK {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the place of a client that is gone is not free")
		}
	}
}

// TestLiveAnswersAreShared checks that clients that watch the same rows cause one query for each version.
func TestLiveAnswersAreShared(t *testing.T) {
	t.Parallel()
	b := lake(t, 3)
	var scans atomic.Int64
	h := New(Options{Catalog: sql.Lake{Bucket: b}, May: open})
	run := func(data string) func() ([]byte, error) {
		return func() ([]byte, error) { scans.Add(1); return []byte(data), nil }
	}

	for range 5 {
		if got, err := h.shared.get(t.Context(), "a", run("rows")); err != nil || string(got) != "rows" {
			t.Errorf("%s, %v", got, err)
		}
	}

	if n := scans.Load(); n != 1 {
		t.Errorf("the query ran %d times", n)
	}
	for i := range 5 {
		if _, err := h.shared.get(t.Context(), strings.Repeat("b", i+1), run(strings.Repeat("x", maxEvent))); err != nil {
			t.Fatal(err)
		}
	}

	for i := range 2 * maxLive {
		if _, err := h.shared.get(t.Context(), strings.Repeat("c", i+1), run("x")); err != nil {
			t.Fatal(err)
		}
	}
	if h.shared.bytes > maxShared || len(h.shared.by) != len(h.shared.order) || len(h.shared.order) > maxLive {
		t.Errorf("%d bytes are kept, of %d", h.shared.bytes, len(h.shared.by))
	}
}

// TestShowOverHTTP: the tables that the caller may read, and the columns of one.
func TestShowOverHTTP(t *testing.T) {
	t.Parallel()
	h := New(Options{
		Catalog: sql.Lake{Bucket: shop(t)},
		Tables: func(context.Context) ([]string, error) {
			return []string{"gold/revenue", "silver/orders", "silver/shop.public.orders"}, nil
		},
		May: func(_ *http.Request, table string) error {
			if table == "silver/orders" {
				return errClosed
			}
			return nil
		},
	})

	for query, want := range map[string]string{
		"SHOW TABLES":              `[{"table":"gold.revenue"},` + "\n" + `{"table":"silver.shop.public.orders"}]`,
		"DESCRIBE gold.revenue":    `{"column":"total","type":"decimal(10,2)","key":""}`,
		"DESCRIBE silver.orders":   "authentication is not configured",
		"DESCRIBE silver.nothing":  "the lake has no table",
		"SHOW TABLES IN 'a table'": "a folder of the lake expected",
	} {
		if got := text(t, ask(t, h, "GET", "/sluice/v1/sql?sql="+url.QueryEscape(query), "")); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
}
