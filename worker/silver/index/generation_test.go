package index

import (
	"testing"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// The base of the 19th generation is the first that does not fit into 44 bits.
func TestMarksOfLaterGenerationsAreNeverOlder(t *testing.T) {
	for n := range int64(100) {
		row := fold.Stamp{Epoch: fold.FirstEpoch, Part: 1 << fold.PartitionBits, Off: n*lakeformat.GenerationSpan + 5}
		change := row
		change.Off = (n + 1) * lakeformat.GenerationSpan
		rowPrefix, rowHash := Mark(row)
		prefix, hash := Mark(change)
		if hash == rowHash && prefix <= rowPrefix {
			t.Errorf("the mark of offset %d is not above that of %d", change.Off, row.Off)
		}
	}
}
