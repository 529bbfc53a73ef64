package sql

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/randsql"
)

// TestDuckDBAgrees compares the results of random queries with those of DuckDB.
func TestDuckDBAgrees(t *testing.T) {
	t.Run("expressions", expressionsAgree)
	t.Run("shapes", shapesAgree)
}

// shapesAgree compares joins, subqueries, windows and set operations in all combinations.
func shapesAgree(t *testing.T) {
	duck := randsql.StartDuckDB(t)
	randsql.Check(t, 150, func(c randsql.Case) error {
		r := rand.New(rand.NewPCG(c.Seed, 2))
		b := mem.New("lake")
		tables, shown := map[string][]randsql.Row{}, ""
		for _, name := range randsql.Tables {
			var rows []randsql.Row
			for id := range max(r.IntN(c.Rows+1), r.IntN(c.Rows+1), r.IntN(c.Rows+1)) {
				rows = append(rows, randsql.NewRow(r, id))
			}
			tables[name] = rows
			if strings.Contains(c.Query, "silver."+name) {
				writeRandom(t, b, "silver/"+name, rows)
				shown += fmt.Sprintf("\n%s (id, k, i, d, f, s, ts, j, l): %s", name, randsql.Values(rows))
			}
		}

		want, err := duck.Answer(c.Query, tables, randsql.Noon)
		if errors.Is(err, randsql.ErrNoAnswer) {
			return nil
		}
		if err != nil {
			return err
		}

		got, err := objects(t.Context(), Lake{Bucket: b}, c.Query)
		if errors.Is(err, syntax.ErrLimit) { // a rare query reads too many tables
			return nil
		}
		if err != nil {
			return err
		}
		if err := randsql.Differ(got, want); err != nil {
			return fmt.Errorf("%w%s", err, shown)
		}
		return nil
	})
}

// writeRandom creates a table with four rows in each file.
func writeRandom(t *testing.T, b objstore.Bucket, path string, all []randsql.Row) {
	t.Helper()
	var sc schema.Schema
	for _, c := range randsql.Columns {
		f := schema.Field{
			Name:     c.Name,
			Type:     schema.Type{Kind: schema.Array, Elem: new(schema.Of(schema.String)), ElemNullable: true},
			Nullable: true,
		}
		if c.Type != "list" {
			f = fields(c.Name + " " + c.Type).Fields[0]
		}
		sc.Fields = append(sc.Fields, f)
	}

	tab, err := delta.Create(t.Context(), b, path, delta.CreateOptions{Schema: sc})
	if err != nil {
		t.Fatal(err)
	}

	for some := range slices.Chunk(all, 4) {
		rb := columnar.NewBuilder(sc)
		for _, row := range some {
			for i, cell := range row {
				if err := rb.Append(i, randomValue(cell, sc.Fields[i].Type)); err != nil {
					t.Fatal(err)
				}
			}
		}
		writeRecord(t, tab, rb.NewRecord())
	}
}

func randomValue(cell string, t schema.Type) connectors.Value {
	if cell == randsql.Null {
		return connectors.NullValue()
	}
	if t.Kind != schema.Array {
		v, _ := rows.ParseValue(cell, t) // a wrong value would differ from DuckDB's
		return v
	}

	var elements []connectors.Value
	for e := range strings.FieldsSeq(cell) {
		elements = append(elements, randomValue(e, *t.Elem))
	}
	return connectors.Nested(schema.Array, elements)
}

// objects returns the rows of a query as randsql.Normal does.
func objects(ctx context.Context, c Catalog, text string) ([]string, error) {
	q, err := Prepare(ctx, text, c, Options{Now: randsql.Noon})
	if err != nil {
		return nil, err
	}

	var out []string
	for rec, err := range q.Run(ctx) {
		if err != nil {
			return nil, err
		}

		for i := range int(rec.NumRows()) {
			line, err := columnar.AppendCanonicalJSON(nil, rec, q.Schema(), i)
			if err != nil {
				return nil, err
			}
			out = append(out, string(line))
		}
	}

	return randsql.Normal(out)
}

// expressionsAgree compares the queries of TestRandomQueries, for which DuckDB reads the same files.
func expressionsAgree(t *testing.T) {
	duck := engines.Start(t, "duckdb")
	dir := t.TempDir()
	b, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	const seed = 1
	r := rand.New(rand.NewPCG(seed, 9))
	rowsA, filesA := randomRows(r, "a.", 40)
	rowsB, filesB := randomRows(r, "b.", 12)
	makeTable(t, b, "lake/a", randomColumns, filesA...)
	makeTable(t, b, "lake/b", randomColumns, filesB...)
	queries := 25
	if os.Getenv("SLUICE_TEST_LONG") != "" {
		queries = 300
	}

	for range queries {
		q := maker{Rand: r}.query(rowsA, rowsB)
		want, err := duck.Ask(engines.Request{Do: "query", SQL: q.text, Args: map[string]any{"a": dir + "/lake/a", "b": dir + "/lake/b"}})
		if err != nil {
			t.Fatalf("seed %d: %s\n%v", seed, q.text, err)
		}

		for i, row := range want {
			cells := strings.Split(row, "|")
			for k := range cells {
				cells[k] = plainly(cells[k])
				if cells[k] == "nan" { // as Python prints it
					cells[k] = "NaN"
				}
			}
			want[i] = strings.Join(cells, "|")
		}

		slices.Sort(want)
		got, err := cells(Lake{Bucket: b}, q.text)
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %s\ngot    %q, %v\nDuckDB %q", seed, q.text, got, err, want)
		}
	}
}
