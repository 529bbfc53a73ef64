package barrier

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
	expect.Equal(t, report.Spending, map[string]Spending{"a": {Counters: Counters{Commits: 2, Writes: 9}}})

	const detailed = `{"commits":2,"catch_ups":1,"writes":9,"commit_writes":5,"compaction_writes":3,"vector_writes":0.5,` +
		`"busy":1.5,"price":4,"balance":-7,"since_ms":8}`
	spending := Spending{Counters: Counters{2, 1, 9, 5, 3, 0.5, 0}, Busy: 1.5, Price: 4, Balance: -7, SinceMs: 8}
	expect.Equal(t, string(expect.Must(json.Marshal(spending))), detailed)

	const withTables = `{"commits":0,"writes":0,"merges":6,"tables":3,"vector_price":0.25}`
	spending = Spending{Merges: 6, Tables: 3, VectorPrice: 0.25}
	expect.Equal(t, string(expect.Must(json.Marshal(spending))), withTables)

	expect.NoError(t, json.Unmarshal([]byte(`{"load":{"tables":2,"writes":14,"vector_writes":1}}`), &request))
	expect.Equal(t, request.Load, CommitLoad{Tables: 2, Writes: 14, VectorWrites: 1})
}
