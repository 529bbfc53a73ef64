package rebuildlog

import (
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

// Tables have txns with these names, so they must not change.
func TestStoredNamesOfTxns(t *testing.T) {
	expect.Prints(t, []string{ReplacedApp, fencedApp, SinceKey, UntilKey}, "[sluice-anew/ sluice-rebuild1-fenced/ #copy:since #copy:until]")
	expect.Prints(t, []string{CopiedKey, RepeatsKey, InBronzeKey, FilteredKey, ExpiredKey, NewRetentionKey, MissingKey},
		"[#copy:kept #copy:repeated #copy:in-bronze #copy:filtered #copy:expired #copy:new-retention #copy:missing]")
}

// Tables have these bytes, so they must stay readable.
func TestStoredPromiseOfAnUndo(t *testing.T) {
	golden := Properties{
		"sluice.rebuild1.order":   `{"origin":{"version":7},"stored_ms":4}`,
		"sluice.rebuild1.origin":  `{"version":7,"config":"c","reverted_config":"d"}`,
		"sluice.rebuild1.receipt": `{"rows":{},"undo_until":"1970-01-01T00:00:09Z"}`,
	}

	expect.Equal(t, golden.Order(), Order{Origin: &Origin{Version: 7}, StoredMs: 4})
	expect.Equal(t, golden.Origin(), &Origin{Version: 7, Config: "c", RevertedConfig: "d"})
	expect.Equal(t, apitypes.RebuildReceiptIn(golden).UndoUntil.Unix(), 9)
}
