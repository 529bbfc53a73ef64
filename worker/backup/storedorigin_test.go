package backup

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// These bytes are stored, so they must stay readable.
func TestTheStoredOriginOfACopiedBackup(t *testing.T) {
	const golden = `{"version":1,"lake":"file:///backup","origin":"s3://bucket/lake"}`
	want := manifest{Version: 1, Lake: "file:///backup", Origin: "s3://bucket/lake"}

	var stored manifest
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, want)
	expect.Equal(t, string(expect.Must(json.Marshal(want))), golden)
}
