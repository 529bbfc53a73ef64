package known

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestRangesOverlapIfTheyShareAnOffset(t *testing.T) {
	t.Parallel()

	var partition fold.PartKey
	ranges := OffsetRanges{}
	for _, offset := range []int64{5, 7, 3, 4} {
		ranges.Add(partition, offset)
	}

	for other, want := range map[OffsetRange]bool{{0, 2}: false, {0, 3}: true, {7, 9}: true, {8, 9}: false} {
		expect.Equal(t, ranges.Overlap(OffsetRanges{partition: other}), want, other)
		expect.Equal(t, OffsetRanges{partition: other}.Overlap(nil), false, other)
	}
}
