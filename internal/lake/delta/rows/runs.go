package rows

import (
	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/columnar"
)

// keptRuns returns the runs of rows to keep.
func keptRuns(keep []bool) []columnar.Run {
	runs := []columnar.Run{}
	for i, n := 0, len(keep); i < n; i++ {
		if !keep[i] {
			continue
		}
		from := i
		for i < n && keep[i] {
			i++
		}
		runs = append(runs, columnar.Run{From: from, To: i})
	}

	return runs
}

// liveRuns returns the runs of rows that are not deleted among the n rows starting at first.
func liveRuns(deleted roaring64.IntPeekable64, first int64, n int) []columnar.Run {
	runs, from := []columnar.Run{}, 0
	eachDeleted(deleted, first, n, func(i int) {
		if i > from {
			runs = append(runs, columnar.Run{From: from, To: i})
		}
		from = i + 1
	})

	if from < n {
		runs = append(runs, columnar.Run{From: from, To: n})
	}
	return runs
}

// eachDeleted calls fn for the deleted rows among the n rows starting at first, with their index relative to first.
func eachDeleted(deleted roaring64.IntPeekable64, first int64, n int, fn func(int)) {
	if deleted == nil {
		return
	}
	deleted.AdvanceIfNeeded(uint64(first))

	for deleted.HasNext() {
		p := int64(deleted.PeekNext()) - first
		if p >= int64(n) {
			return
		}
		deleted.Next()
		fn(int(p))
	}
}
