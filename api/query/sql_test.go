package query

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// lake has a table silver/a.b with the numbers from 1 to n.
func lake(t *testing.T, n int64) objstore.Bucket {
	t.Helper()
	ctx := context.Background()
	b := mem.New("lake")
	sc := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	tab, err := delta.Create(ctx, b, "silver/a.b", delta.CreateOptions{Schema: sc})
	if err != nil {
		t.Fatal(err)
	}

	addNumbers(t, tab, 1, n)
	return b
}

func addNumbers(t *testing.T, tab *delta.Table, from, to int64) {
	t.Helper()
	ctx := context.Background()
	s, err := tab.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}

	rb := columnar.NewBuilder(s.Schema())
	for i := from; i <= to; i++ {
		rb.AppendInt(0, i)
	}

	one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(rb.NewRecord(), nil) })
	a, err := rows.WriteFile(ctx, s, "f"+string(rune('a'+s.Version)), s.Schema(), one, rows.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}

	c := tab.NewCommit(s)
	c.Append(a)
	if out := c.Do(ctx); out.Err != nil {
		t.Fatal(out.Err)
	}
}

// open lets everybody read.
func open(*http.Request, string) error { return nil }

func ask(t *testing.T, h http.Handler, method, path, body string, header ...string) *http.Response {
	t.Helper()
	r := httptest.NewRequest(method, "http://localhost:8083"+path, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result()
}

func text(t *testing.T, r *http.Response) string {
	t.Helper()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

const countQuery = "SELECT count(*) AS n, sum(id) AS s FROM silver.\"a.b\""

func TestSQLOverHTTP(t *testing.T) {
	t.Parallel()
	b := lake(t, 3)
	h := New(Options{Catalog: sql.Lake{Bucket: b}, May: OwnMachine("127.0.0.1:8083")})

	get := "/sluice/v1/sql?sql=" + url.QueryEscape(countQuery)
	for _, c := range []struct {
		name, method, path, body string
		header                   []string
		status                   int
		want                     string
	}{
		{"get", "GET", get, "", nil, 200, `[{"n":3,"s":6}]` + "\n"},
		{"post with parameters", "POST", "/sluice/v1/sql",
			`{"sql": "SELECT id FROM silver.\"a.b\" WHERE id > ? AND id < $2", "params": [1, "3"]}`, []string{"Content-Type", "application/json"},
			200, `[{"id":2}]` + "\n"},
		{"post of the text alone", "POST", "/sluice/v1/sql", countQuery, []string{"Content-Type", "application/sql", "Accept", "text/csv"},
			200, "n,s\n3,6\n"},
		{"lines", "GET", get, "", []string{"Accept", "application/x-ndjson"}, 200, `{"n":3,"s":6}` + "\n"},
		{"no such format", "GET", get, "", []string{"Accept", "image/png"}, 406, "text/csv"},
		{"no such table", "GET", "/sluice/v1/sql?sql=SELECT+1+FROM+silver.x", "", nil, 404, "the lake has no table silver/x"},
		{"no such version", "GET", "/sluice/v1/sql?sql=SELECT+1+FROM+silver.\"a.b\"+AS+OF+99", "", nil, 404, "99"},
		{"no name of a table", "GET", "/sluice/v1/sql?sql=SELECT+1+FROM+silver.\"../x\"", "", nil, 400, "no table of the lake"},
		{"a fault in the query", "GET", "/sluice/v1/sql?sql=SELECT+x+FROM+silver.\"a.b\"", "", nil, 400, `there is no column \"x\"`},
		{"a fault in the values", "GET", "/sluice/v1/sql?sql=SELECT+CAST(id+AS+byte)*9223372036854775807+FROM+silver.\"a.b\"", "", nil, 400,
			"too large"},
		{"no query", "GET", "/sluice/v1/sql", "", nil, 400, "?sql="},
		{"a form", "POST", "/sluice/v1/sql", "sql=x", []string{"Content-Type", "application/x-www-form-urlencoded"}, 415, "application/json"},
		{"an unknown member", "POST", "/sluice/v1/sql", `{"query": "x"}`, []string{"Content-Type", "application/json"}, 400, "query"},
		{"a write", "PUT", "/sluice/v1/sql", "", nil, 405, "GET or POST"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := ask(t, h, c.method, c.path, c.body, c.header...)
			if got := text(t, r); r.StatusCode != c.status || !strings.Contains(got, c.want) || (r.StatusCode == 200 && got != c.want) {
				t.Errorf("%d %s\nwant %d %s", r.StatusCode, got, c.status, c.want)
			}
		})
	}
}

// TestUnchangedAnswers checks that the tag of an answer changes only with its tables, and that queries that depend on
// the time have none.
func TestUnchangedAnswers(t *testing.T) {
	t.Parallel()
	b := lake(t, 3)
	h := New(Options{Catalog: sql.Lake{Bucket: b}, May: open})
	get := "/sluice/v1/sql?sql=" + url.QueryEscape(countQuery)
	first := ask(t, h, "GET", get, "")
	tag := first.Header.Get("ETag")
	if v := first.Header.Get("Sluice-Table-Version"); v != "silver/a.b@v1" || tag == "" {
		t.Errorf("versions %q, tag %q", v, tag)
	}

	if r := ask(t, h, "GET", get, "", "If-None-Match", tag); r.StatusCode != http.StatusNotModified {
		t.Errorf("the same again: %d", r.StatusCode)
	}
	if r := ask(t, h, "GET", get, "", "If-None-Match", tag, "Accept", "text/csv"); r.StatusCode != http.StatusOK {
		t.Errorf("in another format: %d", r.StatusCode)
	}

	tab, err := delta.Open(context.Background(), b, "silver/a.b")
	if err != nil {
		t.Fatal(err)
	}

	addNumbers(t, tab, 4, 4)
	if r := ask(t, h, "GET", get, "", "If-None-Match", tag); r.StatusCode != http.StatusOK || text(t, r) != `[{"n":4,"s":10}]`+"\n" {
		t.Errorf("after a change: %d", r.StatusCode)
	}
	if r := ask(t, h, "GET", "/sluice/v1/sql?sql=SELECT+now()", ""); r.Header.Get("ETag") != "" {
		t.Error("an answer that has the time in it has a tag")
	}
}

// TestDoors checks that by default only requests from the same machine to its own name are accepted, and that single
// tables can be protected.
func TestDoors(t *testing.T) {
	t.Parallel()
	b := lake(t, 1)
	get := "/sluice/v1/sql?sql=" + url.QueryEscape(countQuery)
	for _, c := range []struct {
		name   string
		may    Authorizer
		host   string
		status int
	}{
		{"loopback", OwnMachine("127.0.0.1:8083"), "localhost:8083", 200},
		{"IPv6 loopback", OwnMachine("[::1]:8083"), "[::1]:8083", 200},
		{"all interfaces, from another machine", OwnMachine(":8083"), "localhost:8083", 403},
		{"another name for this machine", OwnMachine("127.0.0.1:8083"), "evil.example:8083", 403},
		{"nobody said", nil, "localhost", 403},
		{"open", open, "lake.example", 200},
		{"a closed table", func(_ *http.Request, table string) error {
			if table == "silver/a.b" {
				return errors.New("not yours")
			}
			return nil
		}, "localhost", 403},
	} {
		h := New(Options{Catalog: sql.Lake{Bucket: b}, May: c.may})
		r := httptest.NewRequest("GET", get, nil)
		r.Host = c.host
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code != c.status {
			t.Errorf("%s: %d %s, want %d", c.name, w.Code, w.Body, c.status)
		}
	}
}

// TestBrokenAnswers checks that an answer that fails halfway cannot be mistaken for a complete one.
func TestBrokenAnswers(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(New(Options{Catalog: sql.Lake{Bucket: lake(t, 300_000)}, May: open}))
	defer srv.Close()

	r, err := http.Get(srv.URL + "/sluice/v1/sql?sql=" + url.QueryEscape("SELECT id, 9223372036854500000 + id AS late FROM silver.\"a.b\""))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if _, err := io.Copy(io.Discard, r.Body); err == nil {
		t.Errorf("status %d, and the body ends as if it were complete", r.StatusCode)
	}
}
