package decide

import (
	"encoding/hex"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// These are the bytes by which a tombstone at position 45 knows its row from position 30: the epoch, the delete's transaction, no
// partition, and the row's mark. Release 0.8 stored no mark.
const (
	goldenRemoval     = "00000001" + "0000000000400000" + "00000000" + "1a300000f1e02000"
	goldenRemovalOf08 = "00000001" + "0000000000400000" + "00000000" + "0000000000000000"
)

func TestStoredMarkOfARemovedRow(t *testing.T) {
	t.Parallel()

	w := workOn("update@30", "delete@45,full")
	expect.Contains(t, w.ruling(), "tombstone")
	tombstone := w.Dels[0].Tombstone
	expect.Equal(t, hex.EncodeToString(tombstone.Add.Append(nil)), goldenRemoval)

	for stored, hasMark := range map[string]bool{goldenRemoval: true, goldenRemovalOf08: false} {
		tombstone.Add = expect.Must(fold.Parse(string(expect.Must(hex.DecodeString(stored)))))
		for late, want := range map[string]bool{"delete@20": false, "delete@35": hasMark, "insert@41": true} {
			expect.Equal(t, mayChangeRemoval(new(eventOf(late, 9)), &tombstone), want, stored, late)
		}
	}
}
