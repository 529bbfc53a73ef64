package gold

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// TestNumbersInText corrects a gold table when a column of its source turns out to have numbers, and follows them.
func TestNumbersInText(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	src := newSource(t, b, "silver/orders", orders)
	src.change(nil, order{id: 1, status: "9.5"}, order{id: 2, status: "100"})
	expect := func(k *Maintainer, want string) {
		t.Helper()
		step(t, k)
		if got := strings.Join(table(t, b), " "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if v, err := Verify(t.Context(), k.Table()); err != nil || v.Missing+v.Extra > 0 {
			t.Errorf("%+v, %v", v, err)
		}
	}

	k := maintainer(t, b, "SELECT max(status) AS top FROM silver.orders")
	expect(k, `{"top":"9.5"}`)

	marked := schema.Schema{Fields: slices.Clone(orders.Fields)}
	marked.Fields[1].Metadata = map[string]json.RawMessage{"sluice.form": json.RawMessage(`"scale:any"`)}
	m := src.tab.Cached().Metadata.Clone()
	m.SchemaString = marked.String()
	c := src.tab.NewCommit(src.tab.Cached())
	c.SetMetadata(m)
	if out := c.Do(t.Context()); out.Err != nil {
		t.Fatal(out.Err)
	}

	expect(k, `{"top":"100"}`)
	if !sql.HasNumbers(k.Table().Schema().Fields[0]) {
		t.Error("queries of the gold table would compare its column as text")
	}

	k = maintainer(t, b, "SELECT status, sum(status) AS total FROM silver.orders GROUP BY status")
	step(t, k)
	src.change([]int64{2}, order{id: 3, status: "9.500"})
	expect(k, `{"status":"9.5","total":"19.000"}`)
	src.change([]int64{1})
	expect(k, `{"status":"9.5","total":"9.500"}`)
	src.change([]int64{3}, order{id: 4, status: "9.50"})
	expect(k, `{"status":"9.5","total":"9.50"}`)
}
