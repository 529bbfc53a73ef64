package erase

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// These bytes are stored, so they must stay readable.
func TestTheStoredAliasesOfAnErasure(t *testing.T) {
	const golden = `{"version":1,"keys":[],"aliases":[{"shown":{"Lo":1,"Hi":2},"key":{"Lo":3,"Hi":4}},` +
		`{"shown":{"Lo":5,"Hi":6},"key":{"Lo":7,"Hi":8},"salted":true}]}`
	want := erasedKeys{
		Version: 1,
		Keys:    []fold.Hash{},
		Aliases: []alias{
			{Shown: fold.Hash{Lo: 1, Hi: 2}, Key: fold.Hash{Lo: 3, Hi: 4}},
			{Shown: fold.Hash{Lo: 5, Hi: 6}, Key: fold.Hash{Lo: 7, Hi: 8}, IsSalted: true},
		},
	}

	var stored erasedKeys
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, want)
	expect.Equal(t, string(expect.Must(json.Marshal(want))), golden)
}
