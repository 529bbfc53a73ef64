package gold

import (
	"context"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// TestChangeDataFeed: readers of the feed see which rows became which, also after a table has got it later.
func TestChangeDataFeed(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	s.change(nil, order{1, 5, "NEW", 1}, order{2, 6, "PAID", 2}, order{3, 6, "SENT", 2})
	const query = "SELECT status, count(*) AS n FROM silver.orders GROUP BY status"
	step(t, maintainer(t, b, query))
	k := maintainer(t, b, query)
	k.ChangeDataFeed = true
	from := step(t, k).Version

	for _, c := range []struct {
		name string
		do   func()
		want string
	}{
		{"a row moves, a group goes and one comes", func() { s.change([]int64{1, 3}, order{1, 5, "PAID", 1}, order{4, 1, "OPEN", 1}) },
			`delete NEW 1;delete SENT 1;insert OPEN 1;update_postimage PAID 2;update_preimage PAID 1`},
		{"only new rows", func() { s.change(nil, order{5, 5, "HELD", 1}) }, `insert HELD 1`},
		{"a row goes", func() { s.change([]int64{5}) }, `delete HELD 1`},
	} {
		c.do()
		result := step(t, k)
		if result.Anew {
			t.Errorf("%s: recomputed: %s", c.name, result.Why)
		}

		tab, err := delta.Open(ctx, b, "gold/g")
		if err != nil {
			t.Fatal(err)
		}
		o := cdf.Options{From: result.Version, To: result.Version, Columns: []string{"status", "n"}}
		shape, err := cdf.Shape(ctx, tab, o)
		if err != nil {
			t.Fatal(err)
		}

		sc, err := cdf.Schema(shape, o)
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for batch, err := range cdf.Read(ctx, tab, o) {
			if err != nil {
				t.Fatal(err)
			}

			for i := range int(batch.Record.NumRows()) {
				var cells []string
				for _, name := range []string{cdf.ColumnType, "status", "n"} {
					c := sc.Index(name)
					cells = append(cells, columnar.FormatValue(columnar.ValueAt(batch.Record.Column(c), sc.Fields[c].Type, i), sc.Fields[c].Type))
				}
				got = append(got, strings.Join(cells, " "))
			}
		}

		slices.Sort(got)
		if strings.Join(got, ";") != c.want {
			t.Errorf("%s: %s, want %s", c.name, strings.Join(got, ";"), c.want)
		}
		faithful(t, b)
	}

	if from < 0 {
		t.Error("the table did not get its feed")
	}
}
