package node

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
)

// Release 0.11 routes a request by its first field, so these bytes must never change. The packages that own the other four requests have
// theirs.
func TestRequestsKeepTheirBytes(t *testing.T) {
	for want, request := range map[string]any{
		`{"lake":"l","path":"p","key":null}`: lookup{Lake: "l", Path: "p"},
		`{"source":"s","op":"status"}`:       class.Request{Connector: "s", Op: "status"},
		`{"round":"s","limits":null}`:        barrier.Request{Sink: "s"},
		`{"progress":{}}`:                    progressRequest{},
	} {
		expect.Equal(t, string(expect.Must(json.Marshal(request))), want)
	}

	released := []string{"cluster_record", "connector_files", "lake", "partition", "progress", "publication", "round", "source"}
	expect.Equal(t, slices.Sorted(maps.Keys(new(Node).calls())), released)
}
