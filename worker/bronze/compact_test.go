package bronze

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

func TestTheFilesOfABacklogAreAllCompacted(t *testing.T) {
	t.Parallel()
	tagged := lakeformat.CompactEncodings.Tags()
	for name, c := range map[string]struct {
		megabytes []int64
		rows      int
		tags      map[string]string
		want      int
	}{
		"one full chunk":           {[]int64{70}, 100_000, tagged, 1},
		"many":                     {[]int64{3, 19, 19, 19, 19}, 100_000, tagged, 3},
		"a rest that is too small": {[]int64{19, 19, 9}, 100_000, tagged, 3},
		"too little":               {[]int64{9, 3}, 100_000, tagged, 0},
		"huge records":             {[]int64{19, 19}, 3, tagged, 0},
		"an earlier release":       {[]int64{19, 19}, 100_000, nil, 0},
	} {
		var files []*delta.Add
		for _, size := range c.megabytes {
			files = append(files, &delta.Add{Path: appendPrefix, Size: size << 20, Tags: c.tags, Stats: fmt.Sprintf(`{"numRecords":%d}`, c.rows)})
		}
		if got := len(neighbours(files)); got != c.want {
			t.Errorf("%s: %d files are merged, want %d", name, got, c.want)
		}
	}
}

// The keys recur only after more bytes than a page of the partition reader has, so those pages must be joined to become as small.
func TestRecompressedFilesEqualDecodedOnes(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, func(o *Options) { o.MaxBytes = 64 << 20 })
		for partition, count := range []int64{8000, 11_000} {
			batch := records(int32(partition), 0, count)
			for i := range batch {
				random := rand.New(rand.NewPCG(uint64(i%1500), uint64(partition)))
				batch[i].Value = fmt.Appendf(nil, `{"key":"%x%x","version":%d}`, random.Uint64(), random.Uint64(), i)
				batch[i].Headers = []connectors.Header{{Key: "a"}, {Key: "b", Value: []byte("c")}}[:i%3]
			}

			n.add(n.join(int32(partition)), batch...)
			pass(testInterval)
		}

		columns := []string{"event_id", "kafka_key", "after", "source_table", "kafka_timestamp", "key_schema"}
		before := selectRows(t, lake, " ", columns...)
		s := snapshotOf(t, lake)
		decoded, err := optimize.Rewrite(t.Context(), s, optimize.Bin{Files: slices.SortedFunc(s.Files(), optimize.Age)}, optimize.Options{})
		if err != nil {
			t.Fatal(err)
		}

		if merged, err := Compact(t.Context(), s.Table()); !merged {
			t.Fatalf("%d bytes were not merged: %v", s.SizeBytes(), err)
		}
		if !slices.Equal(selectRows(t, lake, " ", columns...), before) {
			t.Error("the rows have changed")
		}

		got := slices.Collect(snapshotOf(t, lake).Files())[0]
		want, _ := decoded.Output()
		if got.Stats != want.Stats || got.Size > want.Size*110/100 {
			t.Errorf("the file has %d bytes and %s, want about %d and %s", got.Size, got.Stats, want.Size, want.Stats)
		}

		file, err := deltarows.OpenFile(t.Context(), s.Table(), got)
		if err != nil {
			t.Fatal(err)
		}
		if footer := file.Meta(); len(footer.RowGroups) != 2 || !footer.Leaves[0].HasFieldID {
			t.Errorf("the file has %d row groups, and begins with the column %+v", len(footer.RowGroups), footer.Leaves[0])
		}
	})
}
