package export

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Catalogs have properties and summaries with these names, so they must not change.
func TestStoredNamesInEntries(t *testing.T) {
	expect.Prints(t, []string{turnedOffKey, plainKey, ownOrderKey}, "[sluice.vectorization-off sluice.plain-encodings sluice.sorted]")
}
