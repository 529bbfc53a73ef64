package erase

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// These bytes are in lakes, so they must stay readable.
func TestTheStoredOrderWithDerivedValues(t *testing.T) {
	const golden = `{"values":["a1"],"derived":true}`
	var stored order
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, order{Values: []string{"a1"}, Derived: true})
}
