package graphql

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"go.uber.org/goleak"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// finds counts the index lookups.
var finds atomic.Int64

// shop serves a lake with orders, where a customer has one order of each status. The function add appends to the table.
func shop(t *testing.T) (*httptest.Server, func(id int64, status string)) {
	t.Helper()
	return shopOf(t, schema.Field{Name: "status", Type: schema.Of(schema.String), Nullable: true})
}

// shopOf is shop with a certain column for the status.
func shopOf(t *testing.T, status schema.Field) (*httptest.Server, func(id int64, status string)) {
	t.Helper()
	ctx := context.Background()
	b := mem.New("lake")
	sc := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}, status,
		{Name: "net.total", Type: schema.DecimalOf(12, 2), Nullable: true}}}
	tab, err := delta.Create(ctx, b, "silver/shop.public.orders", delta.CreateOptions{
		Schema: sc,
		Configuration: map[string]string{
			"sluice.keys": `["id"]`},
	})
	if err != nil {
		t.Fatal(err)
	}

	add := func(id int64, status string) {
		t.Helper()
		s, err := tab.Snapshot(ctx)
		if err != nil {
			t.Fatal(err)
		}

		rb := columnar.NewBuilder(s.Schema())
		rb.AppendInt(0, id)
		rb.AppendNull(2)
		if status == "" {
			rb.AppendNull(1)
		} else {
			rb.AppendString(1, status)
		}

		one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(rb.NewRecord(), nil) })
		f, err := rows.WriteFile(ctx, s, fmt.Sprint("f", s.Version), s.Schema(), one, rows.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}

		c := tab.NewCommit(s)
		c.Append(f)
		if out := c.Do(ctx); out.Err != nil {
			t.Fatal(out.Err)
		}
	}

	add(1, "PAID")
	add(9007199254740993, "NEW")
	add(3, "")
	find := func(context.Context, *delta.Snapshot, []connectors.Value) (rows.Place, error) {
		finds.Add(1)
		return rows.Place{}, errors.New("unknown")
	}

	h := New(Options{
		Catalog: sql.Lake{Bucket: b},
		Find:    find,
		May: func(_ *http.Request, table string) error {
			if strings.HasPrefix(table, "gold/") {
				return errors.New("ana may not read the table " + table)
			}
			return nil
		},
		Tables: func(context.Context) ([]string, error) {
			return []string{"silver/shop.public.orders", "gold/secret"}, nil
		},
	})

	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s, add
}

func ask(t *testing.T, s *httptest.Server, query, vars string) (int, string) {
	t.Helper()
	text, err := json.Marshal(query)
	if err != nil {
		t.Fatal(err)
	}

	resp, err := s.Client().Post(s.URL, "application/json", strings.NewReader(fmt.Sprintf(`{"query": %s, "variables": %s}`, text, vars)))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	var b strings.Builder
	if _, err := bufio.NewReader(resp.Body).WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, b.String()
}

// TestAnswers: fields, filters, aliases, fragments, variables and figures, as Hasura's users write them.
func TestAnswers(t *testing.T) {
	t.Parallel()
	s, _ := shop(t)
	for _, c := range []struct{ name, query, vars, want string }{
		{"where, order and " +
			"aliases",
			`{ new: shop_public_orders(where: {status: {_eq: "NEW"}}) { key: id status __typename } all: shop_public_orders(order_by: {id:
				desc}, limit: 2, offset: 1) { id } }`, "{}",
			`{"data":{"new":[{"key":9007199254740993,"status":"NEW","__typename":"shop_public_orders"}],"all":[{"id":3},{"id":1}]}}`},
		{"variables keep their " +
			"digits", `query($w: shop_public_orders_bool_exp, $n: Int) { shop_public_orders(where: $w, limit: $n) { id } }`,
			`{"w": {"id": {"_gt": 9007199254740992}}}`,
			`{"data":{"shop_public_orders":[{"id":9007199254740993}]}}`},
		{"and, or, not, in, " +
			"null",
			`{ shop_public_orders(where: {_or: [{status: {_is_null: true}}, {_and: [{id: {_in: [1, 2]}}, {_not: {status: {_ilike:
				"n%"}}}]}]}, order_by: [{id: asc}]) { id } }`, "{}",
			`{"data":{"shop_public_orders":[{"id":1},{"id":3}]}}`},
		{"one by its key", `{ a: shop_public_orders_by_pk(id: 3) { status net_total } b: shop_public_orders_by_pk(id: 4) { id } }`, "{}",
			`{"data":{"a":{"status":null,"net_total":null},"b":null}}`},
		{"figures",
			`{ shop_public_orders_aggregate(where: {id: {_lt: 10}}) { aggregate { count n: count(columns: status, distinct: true) sum { id }
				max { status } } nodes { id } } }`, "{}",
			`{"data":{"shop_public_orders_aggregate":{"aggregate":{"count":2,"n":1,"sum":{"id":4},"max":{"status":"PAID"}},` +
				`"nodes":[{"id":1},{"id":3}]}}}`},
		{"the names of types, which Apollo asks for in each object",
			`{ shop_public_orders_aggregate(where: {id: {_lt: 0}}) { aggregate { sum { id __typename } max { __typename } } } }`, "{}",
			`{"data":{"shop_public_orders_aggregate":{"aggregate":{"sum":{"id":null,"__typename":"shop_public_orders_number_fields"},` +
				`"max":{"__typename":"shop_public_orders_extreme_fields"}}}}}`},
		{"fragments and " +
			"directives",
			`query($no: Boolean!) { shop_public_orders(limit: 1, order_by: {id: asc}) { ...f status @include(if: $no) } } fragment f on
				shop_public_orders { id id }`, `{"no": false}`,
			`{"data":{"shop_public_orders":[{"id":1}]}}`},
		{"an empty list", `{ a: shop_public_orders(where: {id: {_in: []}}) { id } b: shop_public_orders(where: {}, limit: 0) { id } }`,
			"{}", `{"data":{"a":[],"b":[]}}`},
		{"the " +
			"schema",
			`{ __schema { queryType { name } subscriptionType { name } } __type(name: "shop_public_orders") { fields { name type { kind name
				ofType { name } } } } }`, "{}",
			`{"data":{"__schema":{"queryType":{"name":"query_root"},"subscriptionType":{"name":"subscription_root"}},` +
				`"__type":{"fields":[{"name":"id","type":{"kind":"SCALAR","name":"bigint","ofType":null}},` +
				`{"name":"status","type":{"kind":"SCALAR","name":"String","ofType":null}},{"name":"net_total","type":{"kind":"SCALAR",` +
				`"name":"numeric","ofType":null}}]}}}`},
	} {
		if status, got := ask(t, s, c.query, c.vars); status != 200 || got != c.want {
			t.Errorf("%s: %d\n%s\nwant\n%s", c.name, status, got, c.want)
		}
	}

	if finds.Load() == 0 {
		t.Error("no row was looked up by its key")
	}
}

// TestRefused checks that mistakes are reported, and that expensive requests are refused before they are executed.
func TestRefused(t *testing.T) {
	t.Parallel()
	s, _ := shop(t)
	many := func(n int, field string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, " a%d: %s", i, field)
		}
		return "{" + b.String() + " }"
	}

	bomb := "{ ...f0 }"
	for i := range 12 {
		bomb += fmt.Sprintf(" fragment f%d on query_root { ...f%d ...f%[2]d }", i, i+1)
	}

	for _, c := range []struct {
		name, query, vars string
		status            int
		want              string
	}{
		{"no such column", `{ shop_public_orders { nix } }`, "{}", 400, "nix"},
		{"no such table", `{ nix { id } }`, "{}", 400, "nix"},
		{"no right", `{ secret { id } }`, "{}", 403, "may not read"},
		{"no syntax", `{ shop_public_orders `, "{}", 400, "Expected"},
		{"a write", `mutation { insert_x { id } }`, "{}", 400, "mutation"},
		{"a value of another type", `{ shop_public_orders(where: {id: {_eq: "x"}}) { id } }`, "{}", 200, "no long"},
		{"null", `{ shop_public_orders(where: {id: {_eq: null}}) { id } }`, "{}", 200, "_is_null"},
		{"a negative limit", `{ shop_public_orders(limit: -1) { id } }`, "{}", 200, "non-negative"},
		{"a thousand aliases", many(1000, `shop_public_orders { id }`), "{}", 400, "more than"},
		{"thirty root fields", many(30, `shop_public_orders { id }`), "{}", 400, "root fields"},
		{"fragments in fragments", bomb + " fragment f12 on query_root { __typename }", "{}", 400, "more than"},
		{"a circle of fragments", "{ ...a } fragment a on query_root { ...a }", "{}", 400, "more than"},
		{"depth", strings.Repeat("{ a ", 30) + strings.Repeat("}", 30), "{}", 400, "deeper"},
		{"a subscription without events", `subscription { shop_public_orders { id } }`, "{}", 406, "text/event-stream"},
		{"size", "{ a(b: \"" + strings.Repeat("x", maxBody) + "\") }", "{}", 413, "exceeds"},
	} {
		if status, got := ask(t, s, c.query, c.vars); status != c.status || !strings.Contains(got, c.want) || !strings.Contains(got, `"errors"`) {
			t.Errorf("%s: %d %.300s, want %d %s", c.name, status, got, c.status, c.want)
		}
	}
}

// TestSubscription checks that there is an answer immediately, and another one when the rows have changed.
func TestSubscription(t *testing.T) {
	t.Parallel()
	s, add := shop(t)
	add(99, "event: complete") // rows may contain this text
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL,
		strings.NewReader(`{"query": "subscription { shop_public_orders_aggregate { aggregate { count max { status } } } }"}`))
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept", "text/event-stream")
	resp, err := s.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	lines := bufio.NewScanner(resp.Body)
	for n := 4; n <= 5; n++ {
		for lines.Scan() && !strings.HasPrefix(lines.Text(), "data: ") {
		}
		if want := fmt.Sprintf(`{"count":%d,`, n); !strings.Contains(lines.Text(), want) {
			t.Fatalf("%s lacks %s", lines.Text(), want)
		}
		add(int64(100+n), "NEW")
	}
}

// TestSubscriptionOutlivesItsRequest checks that a client whose request times out during a subscription does not get
// the event "complete".
func TestSubscriptionOutlivesItsRequest(t *testing.T) {
	t.Parallel()
	ctx, end := context.WithCancel(t.Context())
	defer end()

	asked := 0
	h := New(Options{Tables: func(context.Context) ([]string, error) {
		asked++
		if asked > 1 {
			end()
		}
		return nil, ctx.Err()
	}})

	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/graphql", strings.NewReader(`{"query": "subscription { no_tables }"}`))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept", "text/event-stream")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if text := w.Body.String(); !strings.Contains(text, "event: next") || strings.Contains(text, "complete") {
		t.Errorf("the client gets %s", text)
	}
}

// TestSchemaIsShared: requests have one schema until a table changes its columns or its key, however many versions it has.
func TestSchemaIsShared(t *testing.T) {
	t.Parallel()
	s, add := shop(t)
	h := s.Config.Handler.(*Handler)
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
	a := asked{Query: "subscription { shop_public_orders { id } }"}
	first, err := h.prepare(r, a)
	if err != nil {
		t.Fatal(err)
	}

	add(4, "NEW")
	other, err := h.prepare(r, asked{Query: "{ all: shop_public_orders { status } }"})
	if err != nil || other.schema != first.schema {
		t.Errorf("each request builds a schema (%v)", err)
	}
	if q, err := first.again(r, a); err != nil || q.schema != first.schema || q.versions() != other.versions() {
		t.Errorf("the subscription does not continue with the new version: %v", err)
	}

	snap := other.tables["shop_public_orders"].snap
	c, m := snap.Table().NewCommit(snap), snap.Metadata.Clone()
	delete(m.Configuration, "sluice.keys")
	c.SetMetadata(m)
	if out := c.Do(t.Context()); out.Err != nil {
		t.Fatal(out.Err)
	}

	q, err := first.again(r, a)
	if err != nil || q.schema == first.schema || q.schema.Query.Fields.ForName("shop_public_orders_by_pk") != nil {
		t.Errorf("the schema is still that of the table with a key (%v)", err)
	}
}
