package rebuild

import (
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/admin"
)

func TestRecordsWithoutRowsAreCountedInAllPartitions(t *testing.T) {
	t.Parallel()

	records := recordSet{
		"t": {offsets: map[int32]*roaring64.Bitmap{0: roaring64.BitmapOf(1, 2), 1: roaring64.BitmapOf(1, 2, 3)}, recreated: true, oldestUs: 5},
		"u": {offsets: map[int32]*roaring64.Bitmap{0: roaring64.BitmapOf(1)}},
	}

	withRows := deadletter.Set{}
	for _, offset := range []int64{1, 2, 9} {
		withRows.Add(apitypes.RecordPlace{Topic: "t", Offset: offset})
	}
	withRows.Add(apitypes.RecordPlace{Topic: "t", Partition: 1, Offset: 3})
	expect.Equal(t, records.countBeyond(withRows), 3)

	// An older row with the same offset is from the former topic.
	for us, want := range map[int64]bool{4: false, 5: true} {
		expect.Equal(t, records.has(admin.Event{Topic: "t", Offset: 1, Us: us}), want, us)
	}
}

func TestOlderRowsAreNotInBronzeIfTheirTopicWasRecreated(t *testing.T) {
	t.Parallel()

	for _, isRecreated := range []bool{false, true} {
		set := recordSet{"u": {offsets: map[int32]*roaring64.Bitmap{0: roaring64.BitmapOf(1)}, recreated: isRecreated, oldestUs: 30}}
		set["u"].see(20)
		for us, want := range map[int64]bool{0: true, 19: !isRecreated, 20: true} {
			expect.Equal(t, set.has(admin.Event{Topic: "u", Offset: 1, Us: us}), want, isRecreated, us)
		}
	}
}
