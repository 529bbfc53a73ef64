package gold

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/sql"
)

func TestTableKeepsItsDialect(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	newSource(t, b, "silver/orders", orders).change(nil, order{id: 7})

	for _, c := range []struct {
		chosen, forNew sql.Dialect
		want           string
	}{{"", sql.Postgres, "3"}, {"", sql.Sluice, "3"}, {sql.Sluice, sql.Postgres, "3.5"}, {"", sql.Postgres, "3.5"}} {
		k := maintainer(t, b, "SELECT id / 2 AS half FROM silver.orders")
		k.Dialect, k.NewDialect = c.chosen, c.forNew
		step(t, k)
		if got := table(t, b); len(got) != 1 || strings.Trim(got[0], `{"half:}`) != c.want {
			t.Errorf("%+v: the table has %s", c, got)
		}
		faithful(t, b)
		k.Close()
	}
}

func TestEnumGainsValue(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	src := newSource(t, b, "silver/orders", orders)
	label := func(labels ...string) {
		marked := schema.Schema{Fields: slices.Clone(orders.Fields)}
		marked.Fields[1].Metadata = map[string]json.RawMessage{pgcolumn.MetaKey: pgcolumn.Column{Type: pgcolumn.Enum, Labels: labels}.Encode()}
		m := src.tab.Cached().Metadata.Clone()
		m.SchemaString = marked.String()
		c := src.tab.NewCommit(src.tab.Cached())
		c.SetMetadata(m)
		if out := c.Do(t.Context()); out.Err != nil {
			t.Fatal(out.Err)
		}
	}

	k := maintainer(t, b, "SELECT min(status) AS least FROM silver.orders WHERE status > 'low'")
	expect := func(want string) {
		t.Helper()
		step(t, k)
		if got := strings.Join(table(t, b), " "); got != `{"least":"`+want+`"}` {
			t.Errorf("got %s, want %s", got, want)
		}
		faithful(t, b)
	}

	label("low", "medium", "high")
	src.change(nil, order{id: 1, status: "low"}, order{id: 2, status: "high"}, order{id: 3, status: "medium"})
	expect("medium")
	label("low", "slight", "medium", "high")
	src.change(nil, order{id: 4, status: "slight"})
	expect("slight")
	src.change([]int64{4})
	expect("medium")
	if c, _ := pgcolumn.Decode(k.Table().Schema().Fields[0].Metadata[pgcolumn.MetaKey]); len(c.Labels) != 4 {
		t.Errorf("queries of the gold table would order its column by %q", c.Labels)
	}
}

func TestExplainHintsAtTheDialect(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	zone := map[string]json.RawMessage{pgcolumn.MetaKey: pgcolumn.Column{Zone: "Europe/Berlin"}.Encode()}
	sc := schema.Schema{Fields: []schema.Field{{Name: "paid", Type: schema.Of(schema.Timestamp), Metadata: zone}}}
	if _, err := delta.Create(t.Context(), b, "silver/orders", delta.CreateOptions{Schema: sc}); err != nil {
		t.Fatal(err)
	}

	const hint = "PostgreSQL uses the time zone Europe/Berlin, and not UTC. For its answer, set gold.dialect=postgres."
	for dialect, want := range map[sql.Dialect]bool{sql.Sluice: true, sql.Postgres: false} {
		said, err := Explain(t.Context(), b, "SELECT paid::date AS paid_on FROM silver.orders", dialect, nil)
		if err != nil || slices.Contains(said, hint) != want {
			t.Errorf("in %s: %q, %v", dialect, said, err)
		}
	}
}

func TestExplainNamesNumbersThatAreStoredAsText(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	newSource(t, b, "silver/orders", orders)

	for query, want := range map[string]bool{
		"SELECT avg(id) AS mean, count(*) AS n FROM silver.orders":                        true,
		"SELECT CAST(avg(id) AS decimal(38,2)) AS mean, count(*) AS n FROM silver.orders": false,
	} {
		said, err := Explain(t.Context(), b, query, sql.Postgres, nil)
		warns := slices.ContainsFunc(said, func(s string) bool { return strings.Contains(s, "as text, and sort 9.5 after 100: mean. ") })
		if err != nil || warns != want {
			t.Errorf("%s: %q, %v", query, said, err)
		}
	}
}
