package eventstores

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Release 0.11 routes a request by its first field.
func TestTheRequestKeepsItsBytes(t *testing.T) {
	expect.Equal(t, string(expect.Must(json.Marshal(work{Partition: 3}))), `{"partition":3,"request":null}`)
}
