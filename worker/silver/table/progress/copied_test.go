package progress

import (
	"maps"
	"testing"
)

func TestAPartitionHasReachedTheHighestOfItsOffsets(t *testing.T) {
	t.Parallel()
	p := &Progress{Merged: map[string]int64{LateKey("t", 0): 50}}
	for partition, offsets := range map[string][3]int64{"t:0": {7, 1, 2}, "t:1": {1, 8, 2}, "u:0": {1, 2, 9}} {
		for i, key := range []string{appendedMark, "bronze" + offsetMark, "bronze" + passedMark} {
			p.Merged[key+partition] = offsets[i]
		}
	}

	if got, want := p.Reached(), (map[string]int64{"t:0": 7, "t:1": 8, "u:0": 9}); !maps.Equal(got, want) {
		t.Errorf("the partitions have reached %v, want %v", got, want)
	}
}
