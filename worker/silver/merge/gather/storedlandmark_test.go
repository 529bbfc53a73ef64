package gather

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// These bytes are in lakes, so they must stay readable.
func TestTheStoredStartOfASnapshot(t *testing.T) {
	const golden = `{"source":"s","pos":"Ag==","event":"t-0-7","start":"AQ=="}`
	var stored landmark
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, landmark{Source: "s", Pos: []byte{2}, Event: "t-0-7", Start: []byte{1}})
}
