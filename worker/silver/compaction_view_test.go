package silver_test

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/spill"
	"sluice.io/sluice/internal/testkit/expect"
)

// Gold tables do not read the rows of compactions, so they must know each way in which one changes values.
func TestAViewSeesTheValueThatACompactionRestores(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.reads("cdc.format=append", "silver.columns.max=1")
	x.merge(x.events(`{"id":1,"v":7}`)...)
	x.reads("cdc.format=append", "silver.columns.max=2")
	x.merge(x.events(`{"id":2,"v":1}`)...)

	space := spill.NewSpace(spill.NewBudget(1<<20), t.TempDir())
	defer space.Close()
	query := expect.Must(sql.Prepare(t.Context(), "SELECT v FROM silver.t WHERE v > 0", sql.Lake{Bucket: x.b}, sql.Options{Repeatable: true}))
	view := query.View(space, false)

	var rows int64
	count := func(_ []*vec.Vec, n int, sign int64) error {
		rows += sign * int64(n)
		return nil
	}
	expect.NoError(t, view.Step(t.Context(), query.Tables(), time.Time{}, count))
	expect.Equal(t, rows, 1)

	for merges := 0; merges < 100 && !x.has(`"v":7`); merges++ {
		x.merge(x.events(`{"id":3}`)...)
		expect.Must(x.m.Maintain(t.Context()))
	}

	expect.Equal(t, x.has(`"v":7`), true, "a compaction has restored the value")
	expect.NoError(t, view.Step(t.Context(), []*delta.Snapshot{x.newest()}, time.Time{}, count))
	expect.Equal(t, rows, 2)
}
