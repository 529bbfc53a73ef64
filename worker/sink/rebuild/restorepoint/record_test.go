package restorepoint

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// recordV1 is what release 0.9 stores. Every later release must read it.
const recordV1 = `{"settings":{"silver.filter":"b"},"known":["0a1b2c3d4e5f"],` +
	`"open":{"former":{"silver.filter":"a"},"offsets":{"0":7,"1":9},"progress":"bronze/t",` +
	`"tables":{"s/a":{"id":"x","version":5,"history_dropped":"after version 2","changed":true}},` +
	`"taken_ms":30,"until_ms":90,"has_max":true,"ended":"a reason"},` +
	`"rebuilt":{"former":{},"offsets":{"0":1},"progress":"bronze/t","tables":{"s/a":{"id":"x","version":3}},"taken_ms":10,"until_ms":70,` +
	`"rebuild":{"requested_ms":11,"topics":["t"],"has_replaced":true},"rebuilt_ms":12,"result":{"silver.filter":"a"},` +
	`"earlier":{"former":{},"offsets":{},"progress":"bronze/t","tables":{},"taken_ms":1,"until_ms":61}},` +
	`"rebuild":{"requested_ms":31,"topics":["t","u"],"changes":{"silver.filter":{"before":"a","after":"b"}},` +
	`"waiting":{"s/a":{"identity":"x/1","defers":true}}},` +
	`"undo":{"requested_ms":5,"table":"s/a","of_rebuild":true,"has_begun":true,` +
	`"late":{"seen":["s/a"],"settings":{"t":{"silver.filter":"a"}},"to":{"version":3,"offsets":{"t":{"0":1}},"template":"s/a"}}}}`

func TestStoredRecordOfATopic(t *testing.T) {
	record := decode(recordV1)
	expect.Equal(t, record.encode(), recordV1)
	expect.Equal(t, record.WaitingTables(), []string{"s/a"})
	expect.Equal(t, *record.Open.Tables["s/a"], Table{ID: "x", Version: 5, HistoryDropped: "after version 2", IsChanged: true})
}

func TestARecordCannotRevertOtherProperties(t *testing.T) {
	record := decode(strings.ReplaceAll(recordV1, "silver.filter", "lake.url"))
	expect.Equal(t, record.Open.Former, Settings{})
	expect.Equal(t, record.Rebuild.Changes, rebuildlog.Changes{})

	for _, damaged := range []string{"", "{", `{"rebuild":{}}`, `{"rebuilt":{}}`} {
		expect.Equal(t, decode(damaged), Record{}, damaged)
	}
}
