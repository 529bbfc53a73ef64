package bench

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/expect"
)

// BenchmarkStoredRows measures merges that read stored rows, beside delta-rs if READERS_HOME is set. SLUICE_BENCH_ROWS is the size of the
// tables (10 000 000).
func BenchmarkStoredRows(b *testing.B) {
	size := expect.Must(strconv.Atoi(cmp.Or(os.Getenv("SLUICE_BENCH_ROWS"), "10000000")))
	for _, kind := range []string{kindHistory, kindCounters, kindOmitted} {
		measureStored(b, kind, size)
	}
}

func TestAScatteredMergeReadsAPartOfTheStoredRows(t *testing.T) {
	for kind, limit := range map[string]float64{kindHistory: 0.6, kindOmitted: 0.25} {
		if share := measureStored(t, kind, 100_000); share > limit {
			t.Errorf("%s: a merge reads %.2f of the table, want at most %.2f", kind, share, limit)
		}
	}
}

// measureStored prints the figures of one table, and returns the share of it that is read to update one row in 10,000.
func measureStored(tb testing.TB, kind string, size int) float64 {
	const rounds = 5
	step := storedStep{Kind: kind, Dir: tb.TempDir(), Rows: size}
	expect.NoError(tb, self(tb.Context(), nil, "stored", string(expect.Must(json.Marshal(step)))))

	var ours struct{ Rounds []storedRound }
	step.Updates = append(slices.Repeat([]int{size / 10_000}, rounds), size/300)
	expect.NoError(tb, self(tb.Context(), &ours, "stored", string(expect.Must(json.Marshal(step)))))

	report := func(writer string, updates int, r storedRound, remark string) {
		fmt.Printf("FIGURE %s, %d updates of %d rows: %s takes %.2f s, %.2f CPU s and %.0f MB, %s\n",
			kind, updates, size, writer, r.Seconds, r.CPU, r.RSS, remark)
	}

	byCPU := slices.SortedFunc(slices.Values(ours.Rounds[:rounds]), func(a, b storedRound) int { return cmp.Compare(a.CPU, b.CPU) })
	sparse, dense := byCPU[rounds/2], ours.Rounds[rounds]
	report("Sluice", size/10_000, sparse, fmt.Sprintf("and reads %.0f %%", 100*sparse.Share))
	report("Sluice", size/300, dense, fmt.Sprintf("and reads %.0f %%", 100*dense.Share))

	if readers := os.Getenv("READERS_HOME"); readers != "" {
		version := ours.Rounds[0].Version
		parts := expect.Must(filepath.Glob(filepath.Join(step.Dir, "ours", fmt.Sprintf("part-%020d-*.parquet", version))))

		var theirs storedRound
		expect.NoError(tb, python(tb.Context(), readers, &theirs, "stored.py", kind, filepath.Join(step.Dir, "theirs"), parts[0]))
		report("delta-rs", size/10_000, theirs, fmt.Sprintf("with %d equal rows", countEqualRows(tb, step.Dir, version)))
	}
	return ours.Rounds[0].Share
}

// countEqualRows checks that the peer's table has the same rows as a version of ours in all its columns, and returns their number.
func countEqualRows(tb testing.TB, dir string, version int64) int {
	ctx, lake := tb.Context(), expect.Must(file.Open(dir))
	ours := expect.Must(expect.Must(delta.Open(ctx, lake, "ours")).SnapshotAt(ctx, version))
	theirs := expect.Must(delta.Open(ctx, lake, "theirs")).Cached()

	var options rows.Options
	for _, field := range theirs.Schema().Fields {
		options.Columns = append(options.Columns, field.Name)
	}

	var counts [2]int
	var sums [2]uint64
	var line []byte
	for i, snapshot := range []*delta.Snapshot{ours, theirs} {
		for batch, err := range rows.Scan(ctx, snapshot, options) {
			expect.NoError(tb, err)
			for row := range int(batch.Record.NumRows()) {
				line = expect.Must(columnar.AppendCanonicalJSON(line[:0], batch.Record, theirs.Schema(), row))
				sums[i] += xxh3.Hash(line)
				counts[i]++
			}
		}
	}

	if sums[0] != sums[1] {
		tb.Fatalf("the %d rows of Sluice differ from the %d of delta-rs", counts[0], counts[1])
	}
	return counts[0]
}
