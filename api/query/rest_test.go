package query

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// shop has silver/orders, silver/shop.public.orders, silver/visits and gold/revenue.
func shop(t *testing.T) objstore.Bucket {
	t.Helper()
	b := mem.New("lake")
	field := func(name string, t schema.Type) schema.Field {
		return schema.Field{Name: name, Type: t, Nullable: true}
	}
	id, words := field("id", schema.Of(schema.Long)), schema.Of(schema.String)
	for _, path := range []string{"silver/orders", "silver/shop.public.orders", "gold/revenue"} {
		fill(t, b, path, []schema.Field{id, field("status", words), field("total", schema.DecimalOf(10, 2)),
			field("day", schema.Of(schema.Date))},
			"1|PAID|150.00|2026-01-01", "2|PAID|20.50|2026-01-02", "3|NEW||2026-01-03", "4|PAID|300.00|", "5||7.00|2026-01-05")
	}

	fill(t, b, "silver/visits", []schema.Field{id, field("at", schema.Of(schema.Timestamp)), field("local", schema.Of(schema.TimestampNTZ)),
		field("attrs", words), field("tags", schema.ArrayOf(words)), field("pages", schema.ArrayOf(schema.Of(schema.Long)))},
		`1|2026-01-05T10:00:00Z|2026-01-05T10:00:00|{"via":"web","n":10,"to":{"city":"Porto"},"xs":[1,2]}|a;b|1;2`,
		`2|2026-01-05T12:00:00Z|2026-01-05T12:00:00|{"via":"app","n":9.0,"xs":[[1]]}|b;c, d|3`, `3|||{"n":null}||`)
	return b
}

// fill creates a table. Cells are separated by |, and the elements of arrays by semicolons. An empty cell is NULL.
func fill(t *testing.T, b objstore.Bucket, path string, fields []schema.Field, lines ...string) {
	t.Helper()
	ctx, sc := context.Background(), schema.Schema{Fields: fields}
	tab, err := delta.Create(ctx, b, path, delta.CreateOptions{Schema: sc})
	if err != nil {
		t.Fatal(err)
	}

	var value func(string, schema.Type) connectors.Value
	value = func(cell string, of schema.Type) connectors.Value {
		if cell == "" {
			return connectors.NullValue()
		}

		if of.Kind == schema.Array {
			var elements []connectors.Value
			for e := range strings.SplitSeq(cell, ";") {
				elements = append(elements, value(e, *of.Elem))
			}
			return connectors.Nested(schema.Array, elements)
		}

		v, ok := rows.ParseValue(cell, of)
		if !ok {
			t.Fatalf("%q is no %s", cell, of)
		}
		return v
	}

	rb := columnar.NewBuilder(sc)
	for _, line := range lines {
		for i, cell := range strings.Split(line, "|") {
			if err := rb.Append(i, value(cell, fields[i].Type)); err != nil {
				t.Fatal(err)
			}
		}
	}

	one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(rb.NewRecord(), nil) })
	a, err := rows.WriteFile(ctx, tab.Cached(), "f", sc, one, rows.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}

	c := tab.NewCommit(tab.Cached())
	c.Append(a)
	if out := c.Do(ctx); out.Err != nil {
		t.Fatal(out.Err)
	}
}

// TestJSONArraysAndTimes checks the filters and columns whose meaning depends on the type of a column.
func TestJSONArraysAndTimes(t *testing.T) {
	t.Parallel()
	h := New(Options{Catalog: sql.Lake{Bucket: shop(t)}, May: open}).REST()
	get := func(path string) string {
		path = strings.NewReplacer(" ", "%20", `"`, "%22").Replace(path)
		return strings.ReplaceAll(text(t, ask(t, h, "GET", Prefix+path, "")), "\n", "")
	}

	for filter, want := range map[string]string{
		`attrs->>via=eq.web`:               "1",
		`attrs->to->>city=like.P*`:         "1",
		`attrs->>via=is.null`:              "3",
		`attrs->xs->>-1=eq.2`:              "1",
		`attrs->via=eq."app"`:              "2",
		`attrs->n=gt.9`:                    "1",
		`attrs->n=eq.9`:                    "2",
		`attrs->n=neq.9`:                   "1 3",
		`tags->>0=eq.b`:                    "2",
		`order=attrs->n.desc.nullslast`:    "1 2 3",
		`order=attrs->>n.desc.nullslast`:   "2 1 3",
		`tags=cs.{b}`:                      "1 2",
		`tags=cs.{b,a}`:                    "1",
		`tags=cs.{"c, d"}`:                 "2",
		`tags=cs.{}`:                       "1 2",
		`tags=not.cs.{a}`:                  "2",
		`tags=cd.{a,b,x}`:                  "1",
		`tags=ov.{x,a}`:                    "1",
		`tags=ov.{}`:                       "",
		`pages=cs.{2}`:                     "1",
		`pages=ov.{3,2}`:                   "1 2",
		`attrs=cs.{"to":{"city":"Porto"}}`: "1",
		`attrs=cs.{"city":"Porto"}`:        "",
		`attrs=cs.{"n":9}`:                 "2",
		`attrs=cs.{"xs":[1]}`:              "1",
		`attrs->xs=cs.[2,1]`:               "1",
		`or=(tags.cs.{a,b},id.eq.3)`:       "1 3",
		`or=(attrs->>via.like(any).{w*,x*},attrs->>via.eq.{)`: "1",
		`at=gt.2026-01-05T11:00:00%2B00:00`:                   "2",
		`at=eq.2026-01-05T12:00:00+02:00`:                     "1",
		`at=in.(2026-01-05 12:00:00.000+00)`:                  "2",
		`local=eq.2026-01-05T12:00:00%2B02:00`:                "2",
		`local=lt.2026-01-05T11:00:00.000Z`:                   "1",
	} {
		ids := strings.NewReplacer(`[`, "", `{"id":`, "", `},`, " ", `}`, "", `]`, "")
		if got := ids.Replace(get("visits?select=id&" + filter)); got != want {
			t.Errorf("%s: got %s, want %s", filter, got, want)
		}
	}

	for path, want := range map[string]string{
		`visits?select=attrs->>via,attrs->to,v:attrs->via,attrs->>n::int&id=eq.1`: `[{"via":"web","to":{"city":"Porto"},"v":"web","n":10}]`,
		`visits?select=*,attrs->n&id=eq.3`:                                        `"pages":null,"n":null}]`,
		`visits?select=attrs->>via,count()&id=eq.1`:                               `[{"via":"web","count":1}]`,
		`orders?select=id&day=eq.2026-01-02T00:00:00%2B00:00`:                     `[{"id":2}]`,
		`visits?attrs->via=eq.web`:                                                `compare text with`,
		`visits?tags=cs.a`:                                                        `needs the elements of an array`,
		`nothing?a->>b=eq.1`:                                                      `PGRST205`,
	} {
		if got := get(path); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

// TestRequestsOfClients sends requests exactly like the clients of PostgREST, and checks the answers.
func TestRequestsOfClients(t *testing.T) {
	t.Parallel()
	h := New(Options{Catalog: sql.Lake{Bucket: shop(t)}, May: open}).REST()
	for _, c := range []struct {
		name, method, path string
		header             []string
		status             int
		pages              string
		want               string
	}{
		{"columns, filters, order and a page", "GET",
			"shop.public.orders?select=id,total&status=eq.PAID&total=gte.100&order=total.desc.nullslast&offset=1&limit=20",
			[]string{"Accept-Profile", "silver", "Prefer", "count=exact"}, 206, "1-1/2", `[{"id":1,"total":150.00}]`},
		{"a head with a count", "HEAD", "orders?select=*&or=(status.eq.PAID,total.is.null)&id=not.in.(1,2)",
			[]string{"Prefer", "count=estimated"}, 200, "0-1/2", ``},
		{"totals by a column", "GET", "revenue?select=status,total.sum()&status=ilike.p%25&limit=5", []string{"Accept-Profile", "gold"}, 200,
			"0-0/*", `[{"status":"PAID","sum":470.50}]`},
		{"another table", "GET", "revenue?select=status,c:customer(country)", nil, 400, "", `"code":"PGRST200"`},
		{"one object", "GET", "orders?id=eq.5", []string{"Accept", "application/vnd.pgrst.object+json"}, 200, "",
			`{"id":5,"status":null,"total":7.00,"day":"2026-01-05"}`},
		{"one object of none", "GET", "orders?id=eq.50", []string{"Accept", "application/vnd.pgrst.object+json"}, 406, "",
			`"details":"The result contains 0 rows"`},
		{"CSV", "GET", "orders?select=*&id=lt.3", []string{"Accept", "text/csv"}, 200, "0-1/*",
			"id,status,total,day\n1,PAID,150.00,2026-01-01\n2,PAID,20.50,2026-01-02"},
		{"a range of rows", "GET", "orders?select=id&order=id", []string{"Range", "2-3", "Range-Unit", "items", "Prefer", "count=exact"}, 206,
			"2-3/5", `[{"id":3},` + "\n" + `{"id":4}]`},
		{"renamed and cast", "GET", "orders?select=number:id::text,day&id=eq.1", nil, 200, "0-0/*", `[{"number":"1","day":"2026-01-01"}]`},
		{"nested conditions", "GET", "orders?select=id&or=(and(status.eq.PAID,total.lt.100),not.and(day.not.is.null,id.lt.10))&order=id", nil,
			200, "0-1/*", `[{"id":2},` + "\n" + `{"id":4}]`},
		{"like with stars, values in quotes", "GET", `orders?select=id&status=like.*AI*&id=in.("1","4")&order=id.desc`, nil, 200, "0-1/*",
			`[{"id":4},` + "\n" + `{"id":1}]`},
		{"counted", "GET", "orders?select=count()&status=is.not_null", nil, 200, "0-0/*", `[{"count":4}]`},
		{"nothing", "GET", "orders?select=id&id=eq.9", nil, 200, "*/*", `[]`},
		{"in an empty list", "GET", "orders?select=id&id=in.()", nil, 200, "*/*", `[]`},
		{"not in an empty list", "GET", "orders?select=count()&status=not.in.()", nil, 200, "0-0/*", `[{"count":5}]`},
		{"quotes that are a part of a value", "GET", `orders?select=id&status=eq."PAID"`, nil, 200, "*/*", `[]`},
		{"quotes in a group", "GET", `orders?select=id&or=(status.eq."NEW",id.eq."9")`, nil, 200, "0-0/*", `[{"id":3}]`},
		{"a range without an end", "GET", "orders?select=id&order=id&limit=1", []string{"Range", "0-9223372036854775807"}, 200, "0-0/*",
			`[{"id":1}]`},
		{"a range with an offset", "GET", "orders?select=id&order=id&offset=2", []string{"Range", "1-2"}, 200, "2-2/*", `[{"id":3}]`},
		{"a range with a page", "GET", "orders?select=id&order=id&offset=1&limit=2", []string{"Range", "2-9"}, 200, "2-2/*", `[{"id":3}]`},
		{"an open range with an offset", "GET", "orders?select=id&order=id&offset=4", []string{"Range", "3-"}, 200, "4-4/*", `[{"id":5}]`},
		{"a range after a page", "GET", "orders?select=id&limit=2", []string{"Range", "2-3"}, 416, "", "PGRST103"},
		{"the default schema", "GET", "orders?select=id&id=eq.1", []string{"Accept-Profile", "public"}, 200, "0-0/*", `[{"id":1}]`},
		{"a range beyond all numbers", "GET", "orders?select=id&offset=9223372036854775807", []string{"Range", "5-6"}, 416, "", "PGRST103"},
		{"one object of many", "GET", "orders", []string{"Accept", "application/vnd.pgrst.object+json"}, 406, "", "contains 5 rows"},
		{"a version that is not there", "GET", "orders@v99?select=id", nil, 404, "", `"code":"PGRST205"`},
		{"a date", "GET", "orders@2001-02-03?select=id", nil, 404, "", `2001-02-03T00:00:00Z`},
		{"a time in digits", "GET", "orders@20010203040506789?select=id", nil, 404, "", `2001-02-03T04:05:06.789Z`},
		{"a version", "GET", "orders@v0?select=id", nil, 200, "*/*", `[]`},
		{"no such column", "GET", "orders?select=nope", nil, 400, "", `there is no column \"nope\"`},
		{"no such table", "GET", "nothing?select=id", nil, 404, "", `"code":"PGRST205"`},
		{"no such operator", "GET", "orders?id=foo.5", nil, 400, "", "is not a filter"},
		{"a value of another type", "GET", "orders?id=eq.five", nil, 400, "", `\"five\" is no long`},
		{"a write", "POST", "orders", nil, 405, "", "write to their sources instead"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := ask(t, h, c.method, "/rest/v1/"+c.path, "", c.header...)
			got := strings.TrimSuffix(text(t, r), "\n")
			if r.StatusCode != c.status || (r.Header.Get("Content-Range") != c.pages && c.status < 300) || !strings.Contains(got, c.want) ||
				(c.status < 300 && c.method != "HEAD" && got != c.want) {
				t.Errorf("%d, %s\n%s\nwant %d, %s\n%s", r.StatusCode, r.Header.Get("Content-Range"), got, c.status, c.pages, c.want)
			}
		})
	}

	first := ask(t, h, "GET", "/rest/v1/orders?select=id", "")
	if r := ask(t, h, "GET", "/rest/v1/orders?select=id", "", "If-None-Match",
		first.Header.Get("ETag")); r.StatusCode != http.StatusNotModified {
		t.Errorf("the same again: %d", r.StatusCode)
	}
}

func TestTablesThatAreNotGrantedArePassedOver(t *testing.T) {
	t.Parallel()
	lake := sql.Lake{Bucket: shop(t)}
	for _, c := range []struct {
		granted, table string
		status         int
	}{
		{"silver/", "shop.public.orders", 200}, {"gold/", "revenue", 200},
		{"silver/", "revenue", 403}, {"silver/", "missing", 403}, {"gold/", "orders", 403}, {"gold/", "missing", 403}, {"", "missing", 404},
	} {
		h := New(Options{
			Catalog: lake,
			May: func(_ *http.Request, table string) error {
				if !strings.HasPrefix(table, c.granted) {
					return errors.New("not granted")
				}
				return nil
			},
		}).REST()

		for _, header := range [][]string{nil, {"Accept-Profile", "public"}} {
			if r := ask(t, h, http.MethodGet, Prefix+c.table, "", header...); r.StatusCode != c.status {
				t.Errorf("%+v, %v: %d %s", c, header, r.StatusCode, text(t, r))
			}
		}
	}
}

// TestNamesWithUnderscores checks that a name with _ for dots needs the right to the table itself.
func TestNamesWithUnderscores(t *testing.T) {
	t.Parallel()
	lake := sql.Lake{Bucket: shop(t)}
	for granted, want := range map[string]bool{"silver/": true, "silver/shop_": false} {
		h := New(Options{
			Catalog: lake,
			Tables:  func(context.Context) ([]string, error) { return []string{"silver/shop.public.orders"}, nil },
			May: func(_ *http.Request, table string) error {
				if !strings.HasPrefix(table, granted) {
					return errors.New("not granted")
				}
				return nil
			},
		})

		for _, r := range []*http.Response{
			ask(t, h, http.MethodGet, "/?sql=SELECT+id+FROM+silver.shop_public_orders", ""),
			ask(t, h, http.MethodGet, "/?sql=SELECT+id+FROM+public.orders", ""),
			ask(t, h.REST(), http.MethodGet, Prefix+"shop_public_orders?id=gt.0", "", "Prefer", "count=exact"),
			ask(t, h.REST(), http.MethodGet, Prefix+"public.orders?id=gt.0", "", "Prefer", "count=exact"),
		} {
			if (r.StatusCode == http.StatusOK) != want {
				t.Errorf("with the right to %s: %d %s", granted, r.StatusCode, text(t, r))
			}
		}
	}
}
