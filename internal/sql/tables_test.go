package sql

import (
	"context"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

func TestQueryOfAReplacedTable(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	tables := NewTables(func(context.Context) (objstore.Bucket, error) { return b, nil })
	check := func(want string) {
		t.Helper()
		if got, err := answer(tables, "SELECT sum(id) FROM silver.a", Options{}); err != nil || !slices.Equal(got, []string{want}) {
			t.Fatalf("%q, %v; want %s", got, err, want)
		}
	}

	makeTable(t, b, "silver/a", "id long", "1")
	check("1")
	for info := range b.List(t.Context(), "", "") {
		if err := b.Delete(t.Context(), info.Key); err != nil {
			t.Fatal(err)
		}
	}

	makeTable(t, b, "silver/a", "id long", "2", "3")
	check("5")
}
