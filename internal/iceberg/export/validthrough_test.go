package export

import (
	"maps"
	"testing"
)

func TestTheLastRecordIsChosenByItsOffsetAndItsExactTopic(t *testing.T) {
	t.Parallel()
	last := lastRecords{}
	for timestamp, id := range []string{"t-0-4", "t-0-7", "t-0-5", "t-1-0", "t-1-0-9", "t1-9", "tt-0-9", "-0-9"} {
		if partition, offset, ok := placeInTopic(id, "t"); ok {
			last.add(partition, lastRecord{offset, int64(timestamp)})
		}
	}

	if want := (lastRecords{0: {7, 1}, 1: {0, 3}}); !maps.Equal(last, want) {
		t.Errorf("the last records are %v, want %v", last, want)
	}
}
