package clusterstate

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Release 0.11 routes a request by its first field.
func TestTheRequestKeepsItsBytes(t *testing.T) {
	expect.Equal(t, string(expect.Must(json.Marshal(request{Action: saveChanges}))), `{"cluster_record":"save"}`)
}
