package sql

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// topLake has a table t of four files, whose times overlap. Only the second file has NULL times, and the newest rows are deleted.
func topLake(t *testing.T) Lake {
	const fileRows = batchRows/4 + 100
	lake, random := mem.New("lake"), rand.New(rand.NewPCG(1, 2))
	table := makeTable(t, lake, "t", "id long, placed timestamp, kind integer, total decimal(30,0), weight double")
	rarely := func(usual any, rare ...any) any {
		if i := random.IntN(5000); i < len(rare) {
			return rare[i]
		}
		return usual
	}

	for file := range 4 {
		var lines strings.Builder
		for id := file * fileRows; id < (file+1)*fileRows; id++ {
			var placed any = time.UnixMicro(int64(id + random.IntN(9000))).UTC().Format(time.RFC3339Nano)
			if file == 1 {
				placed = rarely(placed, "-", "-", "-")
			}
			total := rarely(random.IntN(2000)-1000, "-", fmt.Sprint(id, "00000000000000000000"), fmt.Sprint(-id, "00000000000000000000"))
			fmt.Fprintln(&lines, id, "|", placed, "|", id/8000, "|", total, "|", rarely(random.NormFloat64(), "-", "NaN"))
		}

		addRows(t, table, lines.String())
	}

	newest := roaring64.New()
	newest.AddRange(10, fileRows)
	vectors, _, err := dv.Write(t.Context(), lake, "t", []*roaring64.Bitmap{newest})
	expect.NoError(t, err)

	addRows(t, table, strings.Repeat("-1 | 2026-01-01T00:00:00Z | 2 | 0 | 0\n", fileRows))
	file, _ := table.Cached().File("f4.parquet")
	commit := table.NewCommit(table.Cached())
	commit.SetDV(file, vectors[0])
	expect.NoError(t, commit.Do(t.Context()).Err)
	return Lake{Bucket: lake}
}

func TestSmallLimitReturnsTheStartOfTheWholeOrder(t *testing.T) {
	t.Parallel()
	lake := topLake(t)
	for _, rest := range []string{
		"ORDER BY placed DESC NULLS LAST", "ORDER BY placed DESC NULLS FIRST", "ORDER BY placed NULLS LAST", "ORDER BY id DESC",
		"ORDER BY kind", "ORDER BY kind DESC, weight", "ORDER BY total", "ORDER BY total DESC", "ORDER BY weight", "ORDER BY weight DESC",
		"WHERE id % 7 = 3 AND kind < 2 ORDER BY placed DESC", "WHERE total IS NULL ORDER BY total NULLS LAST", "ORDER BY -id",
	} {
		query := "SELECT id, total + 1 AS more FROM t " + rest
		whole, err := answer(lake, "SELECT * FROM ("+query+" LIMIT 100000) q LIMIT 1500", Options{})
		expect.NoError(t, err)

		for limit, offset := range map[int]int{1: 0, 20: 5, 300: 0, 1500: 0} {
			got, err := answer(lake, fmt.Sprint(query, " LIMIT ", limit, " OFFSET ", offset), Options{})
			expect.NoError(t, err)
			if want := whole[min(offset, len(whole)):min(offset+limit, len(whole))]; !slices.Equal(got, want) {
				t.Errorf("%s LIMIT %d:\ngot  %.200s\nwant %.200s", rest, limit, fmt.Sprint(got), fmt.Sprint(want))
			}
		}
	}
}

func TestSmallLimitSkipsFiles(t *testing.T) {
	t.Parallel()
	lake := topLake(t)
	expect.NoError(t, lake.Bucket.Delete(t.Context(), "t/f0.parquet"))
	expectAnswers(t, lake, Sluice, map[string]string{"SELECT id AS n, kind + 1 FROM t ORDER BY n DESC LIMIT 2": "20399 3;20398 3"})
}

// evolvedLake has a partitioned table t with a struct. After its files were written, n and day were widened, and a column was added.
func evolvedLake(t *testing.T) Lake {
	const files, fileRows = 6, batchRows/6 + 100
	lake, random := mem.New("lake"), rand.New(rand.NewPCG(1, 2))
	nested := schema.Field{Name: "s", Type: schema.StructOf(fields("n long").Fields...), Nullable: true}
	withNested := func(columns string) schema.Schema {
		return schema.Schema{Fields: append(fields(columns).Fields, nested)}
	}
	table := expect.Must(delta.Create(t.Context(), lake, "t", delta.CreateOptions{
		Schema:           withNested("part integer, n integer, day date"),
		PartitionColumns: []string{"part"},
		Features:         []string{delta.FeatureTypeWidening, delta.FeatureTimestampNTZ},
	}))

	stored, commit := withNested("n integer, day date"), table.NewCommit(table.Cached())
	for _, file := range random.Perm(files) {
		b := columnar.NewBuilder(stored)
		for range fileRows {
			n := int64(1000*file + random.IntN(1500))
			b.AppendInt(0, n)
			b.AppendInt(1, 9000-n)
			expect.NoError(t, b.Append(2, connectors.Nested(schema.Struct, []connectors.Value{connectors.Int(schema.Long, -n)})))
		}

		o := rows.WriteOptions{Partition: delta.NewPartition(delta.PartitionValue{Name: "part", Value: fmt.Sprint(file % 4)}), RowGroupRows: 500}
		records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
		commit.Append(expect.Must(rows.WriteFile(t.Context(), table.Cached(), fmt.Sprint(file, ".parquet"), stored, records, o)))
	}

	expect.NoError(t, commit.Do(t.Context()).Err)

	metadata := table.Cached().Metadata.Clone()
	metadata.SchemaString = withNested("part integer, n long, day timestamp_ntz, added long").String()
	commit = table.NewCommit(table.Cached())
	commit.SetMetadata(metadata)
	expect.NoError(t, commit.Do(t.Context()).Err)
	return Lake{Bucket: lake}
}

func TestSmallLimitOverPartitionsWidenedColumnsAndStructs(t *testing.T) {
	t.Parallel()
	lake := evolvedLake(t)
	for _, rest := range []string{
		"ORDER BY t.n", "ORDER BY t.n DESC", "ORDER BY day", "ORDER BY day DESC", "ORDER BY part DESC", "ORDER BY s.n", "ORDER BY member DESC",
		"ORDER BY added NULLS FIRST, day", "WHERE part = 0 AND s.n % 2 = 0 ORDER BY day", "WHERE t.n % 1000 = 7 ORDER BY part",
	} {
		query := "SELECT *, s.n AS member FROM t " + rest
		want := expect.Must(answer(lake, "SELECT * FROM ("+query+" LIMIT 100000) q LIMIT 15", Options{}))
		for _, parallel := range []int{1, 8} {
			got := expect.Must(answer(lake, query+" LIMIT 15", Options{Parallel: parallel}))
			expect.Equal(t, strings.Join(got, ";"), strings.Join(want, ";"), rest, parallel)
		}
	}
}
