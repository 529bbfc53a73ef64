package optimize

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// snappyFiles returns a table that asks for zstd, and has the files a and b with Snappy.
func snappyFiles(t *testing.T, groupRows int64, hasTinyRows bool) *delta.Snapshot {
	table, err := delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{
		Schema:        sc,
		Configuration: map[string]string{delta.PropEnableDVs: "true", delta.PropCompressionCodec: "zstd"},
	})
	if err != nil {
		t.Fatal(err)
	}

	commit := table.NewCommit(table.Cached())
	for name, count := range map[string]int64{"a": 17_000, "b": 300} {
		b := columnar.NewBuilder(sc)
		for i := range count {
			b.AppendInt(0, count+i)
			if hasTinyRows {
				b.AppendNull(1)
			} else {
				b.AppendString(1, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i))))
			}
		}

		o := rows.WriteOptions{Compression: "snappy", RowGroupRows: groupRows}
		file, err := rows.WriteFile(t.Context(), table.Cached(), name, sc, one(b.NewRecord()), o)
		if err != nil {
			t.Fatal(err)
		}
		commit.Append(file)
	}

	return must(t, commit.Do(t.Context()))
}

func TestOnlyWholeLargeRowGroupsAreKept(t *testing.T) {
	t.Parallel()
	some := map[string][]uint64{"a": {5, 16_999}, "b": {0}}
	unchanged := func(r arrow.Record) (arrow.Record, error) { return r, nil }

	for name, c := range map[string]struct {
		options          Options
		groupRows        int64
		hasTinyRows      bool
		before, meantime map[string][]uint64 // deleted rows
		wantGroups       int
	}{
		"large groups":            {options: Options{Recompress: true}, wantGroups: 2},
		"deletes in the meantime": {options: Options{Recompress: true}, meantime: some, wantGroups: 2},
		"deletion vectors":        {options: Options{Recompress: true}, before: some, wantGroups: 1},
		"only in the small file":  {options: Options{Recompress: true}, before: map[string][]uint64{"b": {0}}, wantGroups: 1},
		"small groups":            {options: Options{Recompress: true}, groupRows: 4000, wantGroups: 1},
		"tiny rows":               {options: Options{Recompress: true}, hasTinyRows: true, wantGroups: 1},
		"an erasure":              {options: Options{Recompress: true, Edit: unchanged}, wantGroups: 1},
		"without the option":      {wantGroups: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := snappyFiles(t, c.groupRows, c.hasTinyRows)
			if c.before != nil {
				s = del(t, s, c.before)
			}
			rewritten, err := Rewrite(t.Context(), s, Plan(s, c.options)[0], c.options)
			if err != nil {
				t.Fatal(err)
			}

			if c.meantime != nil {
				s = del(t, s, c.meantime)
			}
			if after := must(t, rewritten.Commit(t.Context(), c.options)); !slices.Equal(ids(t, after), ids(t, s)) {
				t.Error("the rows have changed")
			}

			file, err := rows.OpenFile(t.Context(), s.Table(), &rewritten.out)
			if err != nil {
				t.Fatal(err)
			}
			if groups := len(file.Meta().RowGroups); groups != c.wantGroups {
				t.Errorf("the new file has %d row groups, want %d", groups, c.wantGroups)
			}
		})
	}
}
