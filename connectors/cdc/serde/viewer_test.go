package serde

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhatAViewerShowsDoesNotDependOnEarlierRecords(t *testing.T) {
	t.Parallel()
	const start = `{"schema":{"type":"int32","name":"io.debezium.time.Date"},"payload":`
	records := []string{start + `1}`, start + ` 2 }`, start + `3} `, start + `4,"more":{}}`, start + `}`, start + `5`, start + `{"a":}}`,
		`{"schema":{"type":"int32"},"payload":6}`, `{"schema":null,"payload":7}`, `8}`, `{"id":9}`}

	for _, first := range records {
		for _, second := range records {
			var used, fresh Viewer
			used.Record(first, "")
			expect.Equal(t, used.Record(second, ""), fresh.Record(second, ""), first, second)
		}
	}

	expect.Equal(t, new(Viewer).Record(records[0], ""), `"1970-01-02"`)
}
