package dbcheck

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// Release 0.9 has stored these bytes. The names Schema and Name are those of the fields of capture.TableID, which has no tags.
func TestTheRoutesOfVersion1Open(t *testing.T) {
	const golden = `{"version":1,"sink":"c","tables":{},"routes":{"t":{"Schema":"p","Name":"a"},"u":{"Schema":"q","Name":"b.c"}}}`
	lake := mem.New("lake")
	expect.NoError(t, lake.Put(t.Context(), "_sluice/verified/sink-2e7d2c03a9507ae2.json", []byte(golden)))

	stored := expect.Must(loadState(t.Context(), lake, "c"))
	expect.Equal(t, stored.Routes, map[string]capture.TableID{"t": {Schema: "p", Name: "a"}, "u": {Schema: "q", Name: "b.c"}})
	expect.Equal(t, string(expect.Must(json.Marshal(stored))), golden)
}
