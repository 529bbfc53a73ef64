package survey

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/parquetpages"
)

// tableWith returns a table with a file for each letter, oldest first. A file is (p)lain, (m)isread, (d)amaged or (l)ost, and has no tag.
// A (t)agged one is plain.
func tableWith(t *testing.T, lake objstore.Bucket, letters string) *delta.Table {
	columns := schema.Schema{Fields: []schema.Field{
		{Name: "id", Type: schema.Of(schema.Long), Nullable: true},
		{Name: "text", Type: schema.Of(schema.String), Nullable: true},
	}}
	options := delta.CreateOptions{Schema: columns, Configuration: map[string]string{"delta.parquet.format.version": "1.0.0"}}
	table := expect.Must(delta.Create(t.Context(), lake, "t", options))

	b := columnar.NewBuilder(columns)
	defer b.Release()
	b.AppendInt(0, 1)
	b.AppendString(1, "a")
	batches := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	sample := expect.Must(rows.WriteFile(t.Context(), table.Cached(), "sample", columns, batches, rows.WriteOptions{}))

	plain := expect.Must(lake.Get(t.Context(), "t/sample"))
	misread := expect.Must(parquetpages.Misread(plain, "text"))
	contents := map[rune][]byte{'p': plain, 't': plain, 'l': plain, 'm': misread, 'd': make([]byte, len(plain))}

	var actions strings.Builder
	for i, letter := range letters {
		name := fmt.Sprintf("%02d.parquet", i)
		add := map[string]any{"path": name, "size": len(contents[letter]), "modificationTime": 1, "dataChange": true, "stats": sample.Stats}
		add["partitionValues"] = struct{}{}
		if letter == 't' {
			add["tags"] = lakeformat.PlainEncodings.Tags()
		}
		if letter != 'l' {
			expect.NoError(t, lake.Put(t.Context(), "t/"+name, contents[letter]))
		}
		expect.NoError(t, json.NewEncoder(&actions).Encode(map[string]any{"add": add}))
	}

	expect.NoError(t, lake.Put(t.Context(), "t/_delta_log/00000000000000000001.json", []byte(actions.String())))
	return expect.Must(delta.Open(t.Context(), lake, "t"))
}

func TestATableIsPlainIfEveryFileIsKnownToBe(t *testing.T) {
	t.Parallel()

	for letters, want := range map[string]bool{"ptp": true, "pmp": false, "pdp": false, "tlt": false} {
		table := tableWith(t, mem.New("lake"), letters)
		expect.Equal(t, expect.Must(new(Files).ArePlain(t.Context(), table.Cached())), want, letters)
	}
}

func TestASearchReadsAFewFootersAtATimeAndEachOnce(t *testing.T) {
	t.Parallel()

	for others, searches := range map[int]int{footersPerStep - 1: 0, footersPerStep: 1, 2 * footersPerStep: 2} {
		s := tableWith(t, mem.New("lake"), "ttm"+strings.Repeat("p", others)).Cached()

		var known Files
		for step := range searches + 1 {
			files, searching, err := known.Misread(t.Context(), s)
			expect.NoError(t, err)
			expect.Equal(t, searching, step < searches, others, step)
			expect.Equal(t, len(files) == 1, !searching, others, step)
		}
	}
}

func TestAllMisreadFilesAreReplacedAndCounted(t *testing.T) {
	t.Parallel()

	table := tableWith(t, mem.New("lake"), "lmmdm"+strings.Repeat("p", footersPerStep))
	before := table.Cached()
	misread, _ := before.File("01.parquet")

	var got optimize.Result
	expect.NoError(t, new(Files).ReplaceAll(t.Context(), table, &got))

	want := optimize.Result{Bins: 2, Version: 3, FilesRemoved: 3, BytesRemoved: 3 * misread.Size, FilesAdded: 2}
	for f := range table.Cached().Files() {
		if _, isOld := before.File(f.Path); !isOld {
			want.BytesAdded += f.Size
		}
	}
	expect.Equal(t, got, want)
}

func TestAFileThatAnotherWriterHasReplacedIsNoFailure(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	late := tableWith(t, lake, "m")
	expect.NoError(t, new(Files).ReplaceAll(t.Context(), expect.Must(delta.Open(t.Context(), lake, "t")), new(optimize.Result)))

	var got optimize.Result
	expect.NoError(t, new(Files).ReplaceAll(t.Context(), late, &got))
	expect.Equal(t, got, optimize.Result{Lost: 1})
}

func TestARefusedReadOrCommitFailsTheReplacement(t *testing.T) {
	t.Parallel()

	for prefix, refused := range map[string]storetest.Op{"t/00.parquet": storetest.Read, "t/_delta_log": storetest.Write} {
		synctest.Test(t, func(t *testing.T) {
			lake := storetest.Wrap(mem.New("lake"))
			table := tableWith(t, lake, "m")
			lake.Fail(refused, prefix, objstore.ErrPermission)

			_, err := new(Files).ReplaceSome(t.Context(), table, new(optimize.Result))
			expect.Error(t, err, objstore.ErrPermission.Error(), prefix)
		})
	}
}

func TestTheMostDemandingColumnOfAnyRowGroupDecidesTheClass(t *testing.T) {
	t.Parallel()

	table := tableWith(t, mem.New("lake"), "m")
	add, _ := table.Cached().File("00.parquet")
	columns := expect.Must(rows.OpenFile(t.Context(), table, add)).Meta().RowGroups[0].Columns
	plain, misread := columns[0], columns[1]
	compressed := misread
	compressed.Codec = parquet.Snappy

	for want, chunks := range map[lakeformat.Encodings][]parquet.ColumnChunk{
		lakeformat.PlainEncodings:   {plain},
		lakeformat.CompactEncodings: {plain, compressed, plain},
		lakeformat.MisreadEncodings: {compressed, misread, compressed},
	} {
		other := parquet.RowGroup{Columns: []parquet.ColumnChunk{plain}}
		expect.Equal(t, ClassOf(&parquet.Meta{RowGroups: []parquet.RowGroup{other, {Columns: chunks}, other}}), want)
	}
}

func TestATaggedFileIsNotRead(t *testing.T) {
	t.Parallel()

	table := tableWith(t, storetest.Wrap(mem.New("lake")).Fail(storetest.Read, "t/00.parquet", objstore.ErrPermission), "tp")
	expect.Equal(t, expect.Must(new(Files).ArePlain(t.Context(), table.Cached())), true)
}
