package hiding

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// These bytes are in lakes, so they must stay readable.
func TestTheStoredHoldOfAnExcludedColumn(t *testing.T) {
	const golden = `{"column":"mail","topic":"t","never_stored":true}`
	var stored Hold
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, Hold{Column: "mail", Topic: "t", NeverStored: true})
}
