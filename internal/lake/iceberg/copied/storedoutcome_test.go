package copied

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Nodes of different releases exchange these bytes, so they must stay readable.
func TestTheOutcomeOfARefusedExpiry(t *testing.T) {
	const golden = `{"state":"ended","keepsSnapshots":true}`
	want := Outcome{State: Ended, KeepsSnapshots: true}

	var stored Outcome
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, want)
	expect.Equal(t, string(expect.Must(json.Marshal(want))), golden)
}
