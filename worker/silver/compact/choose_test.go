package compact

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/follow"
	"sluice.io/sluice/worker/silver/table"
)

// emptyTable returns the files of a new table without partitions.
func emptyTable(t *testing.T) *table.Files {
	t.Helper()
	tab, err := delta.Create(context.Background(), mem.New("lake"), "t", delta.CreateOptions{
		Schema: schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}})
	if err != nil {
		t.Fatal(err)
	}

	snap, err := tab.Snapshot(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	return &table.Files{Snap: snap}
}

func TestChoose(t *testing.T) {
	files := emptyTable(t)
	const kib, mib = 1 << 10, 1 << 20
	type file struct{ size, rows, dead int64 }
	first := func(n int) (files []uint32) {
		for i := range n {
			files = append(files, uint32(i))
		}
		return files
	}
	many := func(n int, f file) []file { return slices.Repeat([]file{f}, n) }

	// In a table of 10 GiB a full file has 64 MiB.
	inLarge := func(files ...[]file) []file {
		return append(slices.Concat(files...), many(100, file{100 * mib, 100_000, 0})...)
	}

	for _, c := range []struct {
		name   string
		files  []file
		behind bool
		want   []uint32 // files that are chosen
	}{
		{"none", nil, false, nil},
		{"few small ones", many(23, file{100 * kib, 100, 0}), false, nil},
		{"many small ones", many(24, file{100 * kib, 100, 0}), false, first(24)},
		{"many small ones of a table that is behind", many(24, file{100 * kib, 100, 0}), true, nil},
		{"small ones of different sizes", inLarge(many(16, file{100 * kib, 100, 0}), many(8, file{2 * mib, 100, 0})), false, first(16)},
		{"small ones that suffice for a large one", inLarge(many(24, file{6 * mib, 100, 0})), false, first(10)},
		{"few that suffice for a large one", inLarge(many(11, file{6 * mib, 100, 0})), false, first(10)},
		{"few that suffice in a table that is behind", inLarge(many(11, file{6 * mib, 100, 0})), true, nil},
		{"the same size is not small in a small table", many(24, file{6 * mib, 100, 0}), false, nil},
		{"large ones", many(30, file{100 * mib, 100_000, 0}), false, nil},
		{"a file with many deleted rows", slices.Concat(many(3, file{100 * mib, 100_000, 0}),
			many(1, file{100 * mib, 100_000, 31_000})), false, []uint32{3}},
		{"a table with some deleted rows", many(3, file{100 * mib, 100_000, 8_000}), false, first(1)},
		{"the same when it is behind", many(3, file{100 * mib, 100_000, 8_000}), true, nil},
		{"several files with many deleted rows", many(5, file{5 * mib, 100_000, 31_000}), false, first(3)},
		{"a table with few deleted rows", many(3, file{100 * mib, 100_000, 7_000}), false, nil},
	} {
		x := index.New(0)
		for i, f := range c.files {
			dead := roaring64.New()
			dead.AddRange(0, uint64(f.dead))
			x.AddFile(index.File{Path: fmt.Sprintf("%03d", i), Rows: f.rows, Size: f.size, Deleted: dead})
		}

		o := Options{}.WithDefaults()
		if got := o.Choose(files, x, c.behind); !slices.Equal(got, c.want) {
			t.Errorf("%s: chose %v, want %v", c.name, got, c.want)
		}
	}
}

// Choose returns the files of the next compaction of a table whose key is not known, or nil if none is due.
func (o *Options) Choose(files *table.Files, x *index.Index, behind bool) []uint32 {
	return new(Planner).Plan(o, &follow.Keys{Files: files, Index: x}, behind, func(string) bool { return false }).Files
}
