package source

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// These bytes are in lakes, so they must stay readable.
func TestTheStoredApprovalOfAColumn(t *testing.T) {
	const golden = `{"former":["email"],"approved":true}`
	var stored column
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, column{Former: []string{"email"}, Approved: true})
}
