package sorting

import (
	"errors"
	"fmt"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/table"
)

var numbers = schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}

// writeNumbers stores a file whose time is its number of rows.
func writeNumbers(t *testing.T, s *delta.Snapshot, values ...int64) *delta.Add {
	b := columnar.NewBuilder(numbers)
	for _, v := range values {
		b.AppendInt(0, v)
	}

	batches := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	add := expect.Must(rows.WriteFile(t.Context(), s, fmt.Sprint(values[0], ".parquet"), numbers, batches, rows.WriteOptions{}))
	add.ModificationTime = int64(len(values))
	return &add
}

func TestAJobWritesTheLiveRowsOfEachRunInFilesOfEqualSize(t *testing.T) {
	t.Parallel()

	ctx, lake := t.Context(), mem.New("lake")
	s := expect.Must(delta.Create(ctx, lake, "s", delta.CreateOptions{Schema: numbers})).Cached()
	worn, next, other := writeNumbers(t, s, 5, 99, 1, 4), writeNumbers(t, s, 3, 2), writeNumbers(t, s, 9, 7, 8)
	worn.DeletionVector = new(expect.Must(dv.Inline(roaring64.BitmapOf(1))))
	options := delta.CreateOptions{Schema: numbers, Files: []*delta.Add{worn, next, other}}
	options.Configuration = map[string]string{delta.PropEnableDVs: "true"}
	expect.NoError(t, lake.Delete(ctx, "s/_delta_log/00000000000000000000.json"))
	s = expect.Must(delta.Create(ctx, lake, "s", options)).Cached()

	large := *worn
	large.Size = 2 * minFileBytes
	order := OrderOf(&config.Sink{Format: config.AppendFormat, Raw: map[string]string{sortorder.Key: "n"}}, numbers, nil)
	job := Job{Files: table.Files{Snap: s}, Order: order, Runs: [][]*delta.Add{{&large, next}, {other}}, Memory: 100, Dir: t.TempDir()}
	expect.NoError(t, job.Run(ctx))

	var got []string
	for _, f := range job.Written {
		var values []int64
		for batch, err := range rows.Scan(ctx, s, rows.Options{Files: []*delta.Add{&f.Add}}) {
			expect.NoError(t, err)
			values = append(values, batch.Record.Column(0).(*array.Int64).Int64Values()...)
		}
		got = append(got, fmt.Sprint(values, " at ", f.Add.ModificationTime))
		expect.Equal(t, f.Rows, int64(len(values)))
		expect.Equal(t, f.Add.Written, &delta.Written{Size: f.Add.Size, Rows: f.Rows})
		expect.Equal(t, f.Add.Tags[sortorder.Tag], order.Stored.Fingerprint())
	}

	expect.Equal(t, got, []string{"[1 2 3] at 2", "[4 5] at 2", "[7 8 9] at 3"})

	expect.NoError(t, job.Discard(ctx))
	for info, err := range lake.List(ctx, "s/opt-", "") {
		expect.NoError(t, err)
		t.Errorf("%s is left", info.Key)
	}
}

// jobFor returns a job with a run of one file for each list of numbers.
func jobFor(t *testing.T, lake objstore.Bucket, files ...[]int64) Job {
	created := expect.Must(delta.Create(t.Context(), lake, "s", delta.CreateOptions{Schema: numbers}))
	order := OrderOf(&config.Sink{Format: config.AppendFormat, Raw: map[string]string{sortorder.Key: "n"}}, numbers, nil)
	job := Job{Order: order, Memory: 16 << 20, Dir: t.TempDir()}

	c := created.NewCommit(created.Cached())
	for _, values := range files {
		f := writeNumbers(t, created.Cached(), values...)
		c.Append(*f)
		job.Runs = append(job.Runs, []*delta.Add{f})
	}

	expect.NoError(t, c.Do(t.Context()).Err)
	job.Files.Snap = created.Cached()
	return job
}

func TestDiscardSkipsFilesThatAreGoneButReportsARefusal(t *testing.T) {
	t.Parallel()

	ctx, lake := t.Context(), storetest.Wrap(mem.New("lake"))
	job := jobFor(t, lake, []int64{2, 1}, []int64{3})
	expect.NoError(t, job.Run(ctx))

	lake.Fail(storetest.Delete, "s/", objstore.ErrNotFound)
	expect.NoError(t, job.Discard(ctx))
	expect.Equal(t, lake.Count(storetest.Delete), 2)

	lake.Fail(storetest.Delete, "s/", errors.New("access denied"))
	expect.Error(t, job.Discard(ctx), "access denied")
}

func TestAJobSortsAllBatchesOfAFileAndFailsIfThatIsGone(t *testing.T) {
	t.Parallel()

	ctx, lake := t.Context(), mem.New("lake")
	job := jobFor(t, lake, make([]int64, 70000))
	late := job
	expect.NoError(t, job.Run(ctx))
	expect.Equal(t, job.Written[0].Rows, 70000)

	expect.NoError(t, lake.Delete(ctx, "s/"+job.Runs[0][0].Path))
	expect.Equal(t, errors.Is(late.Run(ctx), objstore.ErrNotFound), true)
}
