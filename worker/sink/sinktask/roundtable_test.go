package sinktask

import (
	"testing"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/worker/barrier"
)

func endsOf(offsets ...kafka.Offsets) barrier.Ends {
	partitions := map[int32]kafka.Offsets{}
	for p, o := range offsets {
		partitions[int32(p)] = o
	}
	return barrier.Ends{"orders": partitions}
}

func TestATableAnswersWithTheVersionThatHasExactlyTheLimits(t *testing.T) {
	v := &TableVersions{rounds: newRounds(), topics: []string{"orders"}}
	for version, next := range []int64{3, 5, 5, 9} { // the third is a compaction
		v.Publish(&MergedVersion{consistent.Table{ID: "id", Version: int64(version)}, barrier.Offsets{"orders": {0: next}}})
	}
	type offsets = kafka.Offsets

	for name, c := range map[string]struct {
		limits   barrier.Ends
		progress barrier.Progress
		version  int64
	}{
		"the newest version":                 {endsOf(offsets{End: 9}), barrier.Arrived, 3},
		"an earlier version":                 {endsOf(offsets{End: 5}), barrier.Arrived, 2},
		"between two versions":               {endsOf(offsets{End: 7}), barrier.Beyond, 0},
		"more records":                       {endsOf(offsets{End: 10}), barrier.Behind, 0},
		"records in another partition":       {endsOf(offsets{End: 9}, offsets{End: 1}), barrier.Behind, 0},
		"another partition that is empty":    {endsOf(offsets{End: 9}, offsets{}), barrier.Arrived, 3},
		"a partition whose records are gone": {endsOf(offsets{End: 9}, offsets{Start: 4, End: 4}), barrier.Arrived, 3},
		"no limits":                          {nil, barrier.Unsettled, 0},
	} {
		if a := v.answer(c.limits, nil); a.Progress != c.progress || a.Table.Version != c.version {
			t.Errorf("%s: %+v", name, a)
		}
	}
}
