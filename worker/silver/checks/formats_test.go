package checks

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestMemosOfVersion1AreReadWhole(t *testing.T) {
	t.Parallel()

	const altered = `[{"subject":"+a","text":"t","repair":"r","snapshot":"s","new_column":"a","us":1,"position":"YQ==","since":"Yg==",` +
		`"rows":"may-remain"}]`
	const keyless = `{"pos":"YQ==","us":1,"end_pos":"Yg==","end_ns":2,"exact":true,"doubled":"Yw=="}`
	const began = `{"folder":"f","source":"s","us":1,"kafka":2,"keys":[{"Lo":3,"Hi":4}],"orphan":{"Lo":5,"Hi":6},"orphan_us":7}`
	for stored, value := range map[string]any{altered: new([]alteration), keyless: new(keylessSnapshot), began: new(beginning)} {
		expect.NoError(t, json.Unmarshal([]byte(stored), value))
		expect.Equal(t, string(expect.Must(json.Marshal(value))), stored)
	}
}
