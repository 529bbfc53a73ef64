package fold

import (
	"encoding/hex"
	"testing"
)

// Tables store streams, and those of a table's first topic are what earlier releases wrote.
func TestBytesOfStreams(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		topic     int
		partition int32
		want      string
	}{{0, 5, "00100005"}, {1, 5, "00180405"}, {511, 1023, "001fffff"}, {2, 1024, "00100400"}} {
		s := Stamp{Epoch: FirstEpoch, Part: 1 << PartitionBits, Off: 9}.InStream(Stream(c.topic, c.partition))
		if got := hex.EncodeToString([]byte(s.Seq())); got != "00000001"+c.want+"0000000000000009" || s.Partition() != c.partition {
			t.Errorf("partition %d of topic %d is stored as %s, and read as partition %d", c.partition, c.topic, got, s.Partition())
		}
	}
}
