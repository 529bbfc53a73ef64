package round

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Nodes of different releases exchange these bytes, so they must stay readable.
func TestBytesOfSpending(t *testing.T) {
	var request Request
	expect.NoError(t, json.Unmarshal([]byte(`{"spending_of":["a"]}`), &request))
	expect.Equal(t, request.SpendingOf, []string{"a"})

	var report Report
	expect.NoError(t, json.Unmarshal([]byte(`{"spending":{"a":{"commits":2,"writes":9}}}`), &report))
	expect.Equal(t, report.Spending, map[string]Spending{"a": {Commits: 2, Writes: 9}})
}
