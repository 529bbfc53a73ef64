package readertest

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/worker/silver"
)

// partitionedHistory lets each writer of silver write files of a partitioned table, and calls check after each of them.
func partitionedHistory(t *testing.T, newLake func() objstore.Bucket, check func(p *pipeline, column string)) {
	p := newPipeline(t, newLake(), "silver.partition.by=site")
	p.maintainers = nil
	for id := range 8 {
		p.send(p.upsert(id), p.upsert(id+100), p.upsert(id+200), p.upsert(0))
	}
	check(p, "site")

	erased := p.offset - 1
	p.erase(func(offset int64) bool { return offset == erased })
	check(p, "site")

	p.rebuild()
	p.send(p.upsert(300), p.upsert(301), p.upsert(302))
	check(p, "site")

	_, err := optimize.Run(t.Context(), p.snapshot(silverPath).Table(), optimize.Options{})
	p.must(err)
	check(p, "site")

	e := newEvents(t, newLake())
	merger := e.openAs(silver.SoleWriter, "")
	e.mergeFromBronze(merger)
	e.must(merger.Close(t.Context()))
	e.appendWithoutBronze()
	check(e.pipeline, "at_day")
}

// Polars reads partition columns from the files, since these are not in Hive's directories.
func TestFilesRepeatTheirPartitionValues(t *testing.T) {
	partitionedHistory(t, func() objstore.Bucket { return mem.New("lake") }, func(p *pipeline, column string) {
		s := p.snapshot(silverPath)
		for a := range s.Files() {
			if strings.Contains(a.Path, "=") || strings.Contains(a.Stats, `"`+column+`"`) {
				t.Errorf("the path %s or the statistics %s have the partition", a.Path, a.Stats)
			}

			want, _, _ := a.PartitionValues.Get(column)
			if got := slices.Compact(p.storedValues(s, a, column)); !slices.Equal(got, []string{want}) {
				t.Errorf("%s has the values %q, want %s", a.Path, got, want)
			}
		}
	})
}

// storedValues returns a column of a file in the notation of partition values, whatever the log says.
func (p *pipeline) storedValues(s *delta.Snapshot, a *delta.Add, column string) (values []string) {
	f, err := rows.OpenFile(p.t.Context(), s.Table(), a)
	p.must(err)

	target := s.Schema()
	typ := target.Fields[target.Index(column)].Type
	for b, err := range f.Read(p.t.Context(), columnar.ReadOptions{Columns: []string{column}, Target: &target}) {
		p.must(err)
		for i := range int(b.Record.NumRows()) {
			text, _, err := rows.FormatPartitionValue(columnar.ValueAt(b.Record.Column(0), typ, i), typ)
			p.must(err)
			values = append(values, strings.Clone(text))
		}
	}

	return values
}

// The tests with real engines read these files, and so cover the encodings that only zstd has.
func TestEventsHaveTheDefaultCodec(t *testing.T) {
	e := newEvents(t, mem.New("lake"))
	e.appendWithoutBronze()

	s := e.snapshot(silverPath)
	for a := range s.Files() {
		f, err := rows.OpenFile(t.Context(), s.Table(), a)
		e.must(err)
		for _, column := range []string{"id", "url"} {
			chunk := f.Meta().RowGroups[0].Columns[s.Schema().Index(column)]
			if chunk.Codec != parquet.Zstd {
				t.Errorf("%s of %s has the codec %s", column, a.Path, chunk.Codec)
			}
		}
	}
}
