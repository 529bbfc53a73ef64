package columnar

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/memory"
	"github.com/apache/arrow/go/v17/parquet/pqarrow"
	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

var batchSchema = schema.Schema{Fields: []schema.Field{
	{Name: "text", Type: schema.Of(schema.String), Nullable: true},
	{Name: "long", Type: schema.Of(schema.Long), Nullable: true},
	{Name: "integer", Type: schema.Of(schema.Integer), Nullable: true},
	{Name: "flag", Type: schema.Of(schema.Boolean), Nullable: true},
	{Name: "list", Type: schema.ArrayOf(schema.Of(schema.String)), Nullable: true},
}}

// TestBatchesAreWrittenLikeSingleRows compares the shortcuts for runs, nulls and dictionaries with writing one row at a time. Another
// library reads the file.
func TestBatchesAreWrittenLikeSingleRows(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		options := WriterOptions{
			Compression:  rapid.SampledFrom([]string{"snappy", "zstd", "none"}).Draw(t, "codec"),
			PageRows:     rapid.SampledFrom([]int{0, 100}).Draw(t, "page rows"),
			PageBytes:    rapid.SampledFrom([]int{0, 2000}).Draw(t, "page bytes"),
			StatsColumns: rapid.IntRange(4, 5).Draw(t, "columns with statistics"),
			NoDictionary: rapid.Bool().Draw(t, "no dictionary"),
			NoPacking:    rapid.Bool().Draw(t, "no packing"),
		}
		batches := rapid.SliceOfN(rapid.Custom(drawBatch), 1, 5).Draw(t, "batches")

		file, stats := writeInSteps(t, batches, maxSlice, options)
		if _, want := writeInSteps(t, batches, 1, options); stats != want {
			t.Fatalf("the statistics are %s, want %s", stats, want)
		}

		table, err := pqarrow.ReadTable(t.Context(), bytes.NewReader(file), nil, pqarrow.ArrowReadProperties{}, memory.DefaultAllocator)
		if err != nil {
			t.Fatal(err)
		}

		for col, field := range batchSchema.Fields {
			var want []string
			for _, batch := range batches {
				want = append(want, printedValues(batch.Column(col))...)
			}
			if got := printedValues(table.Column(col).Data().Chunks()...); !slices.Equal(got, want) {
				t.Fatalf("column %s is %q, want %q", field.Name, got, want)
			}
		}
	})
}

func drawBatch(t *rapid.T) arrow.Record {
	random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	distinct := rapid.SampledFrom([]int64{1, 3, 200, 1 << 30}).Draw(t, "distinct values")
	nullShare := rapid.SampledFrom([]float64{0, 1, 0.1, 0.99}).Draw(t, "share of nulls")
	length := rapid.SampledFrom([]int{0, 32, 33, 120}).Draw(t, "length")

	b := NewBuilder(batchSchema)
	for range rapid.SampledFrom([]int{300, minNullRun, 1}).Draw(t, "rows") {
		if random.Float64() < nullShare {
			for col := range batchSchema.Fields {
				b.AppendNull(col)
			}
			continue
		}

		n := random.Int64N(distinct)
		text := fmt.Sprintf("%0*d", length, n)
		b.AppendString(0, text)
		b.AppendInt(1, -n)
		b.AppendInt(2, n)
		b.AppendBool(3, n%2 == 0)
		elements := slices.Repeat([]connectors.Value{connectors.Text(text)}, int(n%3))
		if err := b.Append(4, connectors.Nested(schema.Array, elements)); err != nil {
			t.Fatal(err)
		}
	}

	return b.NewRecord()
}

// writeInSteps writes at most step rows at a time, and returns the file and its statistics.
func writeInSteps(t *rapid.T, batches []arrow.Record, step int64, options WriterOptions) ([]byte, string) {
	var file bytes.Buffer
	w, err := NewWriter(&file, batchSchema, options)
	if err != nil {
		t.Fatal(err)
	}

	for _, batch := range batches {
		for from := int64(0); from < batch.NumRows(); from += step {
			if err := w.Write(batch.NewSlice(from, min(from+step, batch.NumRows()))); err != nil {
				t.Fatal(err)
			}
		}
	}

	stats, err := w.Close()
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes(), stats.JSON(true)
}

func printedValues(arrays ...arrow.Array) (values []string) {
	for _, a := range arrays {
		for i := range a.Len() {
			values = append(values, a.ValueStr(i))
		}
	}
	return values
}
