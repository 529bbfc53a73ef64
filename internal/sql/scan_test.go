package sql

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// TestLargeResultsAreReadInSmallBatches stores results of 100 MB as a gold table does, and scans them.
func TestLargeResultsAreReadInSmallBatches(t *testing.T) {
	lake := limitLake(t)
	for _, column := range []string{"s", "s || name", "name || s"} {
		q, err := Prepare(t.Context(), fmt.Sprintf("SELECT %s AS s FROM silver.t JOIN silver.big USING (k) WHERE id < 500", column), lake,
			Options{})
		if err != nil {
			t.Fatal(err)
		}

		table := makeTable(t, mem.New("lake"), "gold/wide", "s string")
		s := table.Cached()
		a, err := rows.WriteFile(t.Context(), s, "wide.parquet", s.Schema(), q.Run(t.Context()), rows.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}

		c := table.NewCommit(s)
		c.Append(a)
		if out := c.Do(t.Context()); out.Err != nil {
			t.Fatal(out.Err)
		}

		n := int64(0)
		for b, err := range rows.Scan(t.Context(), table.Cached(), rows.Options{}) {
			if err != nil {
				t.Fatal(err)
			}
			n += b.Record.NumRows()
			if b.Record.NumRows() > 250 {
				t.Errorf("%s: a batch has %d rows", column, b.Record.NumRows())
			}
		}

		if n != 500 {
			t.Errorf("%s: %d rows", column, n)
		}
	}
}
