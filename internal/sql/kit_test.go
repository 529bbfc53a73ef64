package sql

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"
	"go.uber.org/goleak"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fields parses "id long, name string".
func fields(text string) schema.Schema {
	var out schema.Schema
	for f := range strings.SplitSeq(text, ", ") {
		name, kind, _ := strings.Cut(f, " ")
		t, err := schema.ParsePrimitive(kind)
		if err != nil {
			panic(err)
		}
		out.Fields = append(out.Fields, schema.Field{Name: name, Type: t, Nullable: true})
	}

	return out
}

// makeTable creates a table with columns. Each file has lines of values separated by |, where "-" is null.
func makeTable(tb testing.TB, b objstore.Bucket, path, columns string, files ...string) *delta.Table {
	tb.Helper()
	ctx := context.Background()
	sc := fields(columns)
	t, err := delta.Create(ctx, b, path, delta.CreateOptions{Schema: sc, Configuration: map[string]string{delta.PropEnableDVs: "true"}})
	if err != nil {
		tb.Fatal(err)
	}

	for _, f := range files {
		addRows(tb, t, f)
	}
	return t
}

func addRows(tb testing.TB, t *delta.Table, text string) {
	tb.Helper()
	ctx := context.Background()
	s, err := t.Snapshot(ctx)
	if err != nil {
		tb.Fatal(err)
	}

	sc := s.Schema()
	b := columnar.NewBuilder(sc)
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		for i, v := range strings.Split(line, "|") {
			v = strings.TrimSpace(v)
			x, ok := rows.ParseValue(v, sc.Fields[i].Type)
			if v == "-" {
				x, ok = connectors.NullValue(), true
			}
			if !ok {
				tb.Fatalf("%q is not a %s", v, sc.Fields[i].Type)
			}
			if err := b.Append(i, x); err != nil {
				tb.Fatal(err)
			}
		}
	}

	writeRecord(tb, t, b.NewRecord())
}

// writeRecord adds a file to a table.
func writeRecord(tb testing.TB, t *delta.Table, rec arrow.Record) {
	tb.Helper()
	ctx := context.Background()
	s, err := t.Snapshot(ctx)
	if err != nil {
		tb.Fatal(err)
	}

	one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(rec, nil) })
	a, err := rows.WriteFile(ctx, s, fmt.Sprintf("f%d.parquet", s.Version), s.Schema(), one, rows.WriteOptions{RowGroupRows: 100})
	if err != nil {
		tb.Fatal(err)
	}

	c := t.NewCommit(s)
	c.Append(a)
	if out := c.Do(ctx); out.Kind != delta.Committed {
		tb.Fatal(out.Err)
	}
}

// answer returns the rows of a query. Each has its values as JSON, separated by blanks.
func answer(c Catalog, text string, o Options) ([]string, error) {
	rows, err := answers(c, text, o)
	var out []string
	for _, r := range rows {
		out = append(out, strings.Join(r, " "))
	}
	return out, err
}

// cells returns the rows of a query in the format of the random test.
func cells(c Catalog, text string) ([]string, error) {
	rows, err := answers(c, text, Options{})
	var out []string
	for _, r := range rows {
		for i := range r {
			r[i] = plainly(r[i])
		}
		out = append(out, strings.Join(r, "|"))
	}
	return out, err
}

func answers(c Catalog, text string, o Options) ([][]string, error) {
	ctx := context.Background()
	if o.Now.IsZero() {
		o.Now = time.Date(2026, 1, 31, 12, 30, 0, 0, time.UTC)
	}
	q, err := Prepare(ctx, text, c, o)
	if err != nil {
		return nil, err
	}

	var out [][]string
	for rec, err := range q.Run(ctx) {
		if err != nil {
			return out, err
		}

		for i := range int(rec.NumRows()) {
			line, err := columnar.AppendCanonicalJSON(nil, rec, q.Schema(), i)
			if err != nil {
				return out, err
			}
			var m map[string]json.RawMessage
			if err := json.Unmarshal(line, &m); err != nil {
				return out, err
			}

			cells := make([]string, len(q.Schema().Fields))
			for k, f := range q.Schema().Fields {
				cells[k] = string(m[f.Name])
			}
			out = append(out, cells)
		}
	}

	return out, nil
}

func shopLake(tb testing.TB) Lake {
	b := mem.New("lake")
	makeTable(tb, b, "silver/shop.public.orders",
		"id long, customer_id long, status string, total decimal(10,2), weight double, created_at timestamp, shipped_on "+
			"date, partition integer", `
1 | 10 | PAID | 10.50 | 1.5 | 2026-01-01T10:00:00Z | 2026-01-02 | 0
2 | 10 | NEW | 20.00 | 0.1 | 2026-01-01T23:30:00Z | - | 0
3 | 11 | PAID | 0.50 | 0.2 | 2026-01-02T00:00:00Z | 2026-01-05 | 1`, `
4 | 12 | CANCELLED | 99.99 | - | 2026-02-02T00:00:00Z | - | 1
5 | - | PAID | - | NaN | - | - | 2
6 | 77 | - | 5.00 | 3 | 2026-02-03T08:15:30.5Z | 2026-02-04 | 2`)

	makeTable(tb, b, "silver/shop.public.customers", "id long, country string, name string",
		"10 | DE | Änne\n11 | FR | Bo\n12 | DE | Cy\n13 | - | Di")
	return Lake{Bucket: b}
}
