package clusterstate

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// These bytes are stored, so they must stay readable.
func TestTheStoredServiceOfALake(t *testing.T) {
	const golden = `{"version":1,"cluster":"c","nodes":[],"service":"minio:9000"}`
	want := Record{Version: 1, Cluster: "c", Nodes: []Node{}, Service: "minio:9000"}

	var stored Record
	expect.NoError(t, json.Unmarshal([]byte(golden), &stored))
	expect.Equal(t, stored, want)
	expect.Equal(t, string(expect.Must(json.Marshal(want))), golden)
}
