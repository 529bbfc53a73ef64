package tabletask

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Offsets tables have txns with this name, so it must not change.
func TestStoredNameOfTheResetForAnUndo(t *testing.T) {
	expect.Equal(t, undoApp, "sluice-undo1/")
}
