package keyindex

import (
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/internal/runs"
)

func TestAFileThatAwaitsCompactionNeedsNoRun(t *testing.T) {
	t.Parallel()

	// Each file has 100 rows, so the memory decides how many of them may be left out.
	for memory, want := range map[int64]string{1 << 30: "[segment a]", 150 * rowBytes: "[segment a c]", 0: "[segment a b c]"} {
		k := New(Options{DeadShare: 0.5, Limit: func() int64 { return memory }})
		sources := []source{{SourceID: runs.SourceID{Name: "segment", Count: 10}}}
		for i, deleted := range []uint64{49, 50, 99} {
			file := index.File{Path: string(rune('a' + i)), Rows: 100, Deleted: roaring64.New()}
			file.Deleted.AddRange(0, deleted)
			k.Rows.AddFile(file)
			sources = append(sources, source{SourceID: fileID(&file)})
		}

		var names []string
		for _, s := range k.worthCovering(sources) {
			names = append(names, s.Name)
		}
		expect.Prints(t, names, want, memory)
	}
}
