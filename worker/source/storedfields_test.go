package source

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// These bytes are stored, so they must stay readable.
func TestTheStoredNameOfAParent(t *testing.T) {
	const golden = `{"topic":"db.public.a","lookalike":true,"inherited":true}`
	want := formerName{Topic: "db.public.a", Lookalike: true, Inherited: true}

	var stored formerName
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, want)
	expect.Equal(t, string(expect.Must(json.Marshal(want))), golden)
}

// These bytes are stored, so they must stay readable.
func TestTheStoredEntriesThatOutlivedTheirTables(t *testing.T) {
	const golden = `{"version":1,"log":2,"outlived":["table.exclude.list=public.a"]}`
	want := head{Version: 1, Log: 2, Outlived: []string{"table.exclude.list=public.a"}}

	var stored head
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, want)
	expect.Equal(t, string(expect.Must(json.Marshal(want))), golden)
}

// These bytes are stored, so they must stay readable.
func TestTheStoredSuspicionAfterAStatement(t *testing.T) {
	const golden = `{"reason":"a statement was logged without its rows","since_ms":5,"statement":true}`
	want := suspicion{Reason: staleByStatement, SinceMs: 5, Statement: true}

	var stored suspicion
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, want)
	expect.Equal(t, string(expect.Must(json.Marshal(want))), golden)
}

// These bytes are stored, so they must stay readable.
func TestTheStoredSuspicionOfATrigger(t *testing.T) {
	const golden = `{"reason":"a statement that was logged without its rows may have run a trigger or function","since_ms":5}`
	want := suspicion{Reason: byInvisibleTrigger, SinceMs: 5}

	var stored suspicion
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, want)
	expect.Equal(t, string(expect.Must(json.Marshal(want))), golden)
}

// These bytes are stored, so they must stay readable.
func TestTheStoredSinksWithMasksForAChild(t *testing.T) {
	var stored tableState
	expect.NoError(t, json.Unmarshal([]byte(`{"topic":"t","masked_in":["lake"]}`), &stored))
	expect.Equal(t, stored, tableState{Topic: "t", MaskedIn: []string{"lake"}})
}
