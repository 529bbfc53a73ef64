package lakeformat

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// These bytes are in lakes, so they must stay readable.
func TestTheStoredOriginOfASharedDirectory(t *testing.T) {
	const golden = `{"version":1,"directory":"file:///old","shared":true}`
	var stored Takeover
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, Takeover{Version: 1, Directory: "file:///old", IsShared: true})
}
