package keyindex

import (
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/index"
)

func TestAFileThatAwaitsCompactionNeedsNoRun(t *testing.T) {
	t.Parallel()

	// Each file has 100 rows, so the memory decides how many of them may be left out.
	for name, c := range map[string]struct {
		share        float64
		memory, used int64
		want         string
	}{
		"room for two":     {0.5, 200 * rowBytes, 0, "[segment b]"},
		"room for one":     {0.5, 199 * rowBytes, 0, "[segment b c]"},
		"no memory":        {0.5, 0, 0, "[segment a b c]"},
		"memory is in use": {0.5, 1 << 30, 2 << 30, "[segment a b c]"},
		"an unknown share": {0, 1 << 30, 0, "[segment a b c]"},
	} {
		k := New(Options{DeadShare: c.share, Limit: func() int64 { return c.memory }})
		k.loading = &loading{bytes: c.used}
		sources := []source{{Name: "segment", Count: 100}}
		for i, deleted := range []uint64{50, 49, 99} {
			file := index.File{Path: string(rune('a' + i)), Rows: 100, Deleted: roaring64.New()}
			file.Deleted.AddRange(0, deleted)
			k.Rows.AddFile(file)
			sources = append(sources, source{SourceID: fileID(&file)})
		}

		var names []string
		for _, s := range k.worthCovering(sources) {
			names = append(names, s.Name)
		}
		expect.Prints(t, names, c.want, name)
	}
}
