package watch

import (
	"slices"
	"testing"

	"sluice.io/sluice/worker/silver/state"
)

func TestEachLossCountsOnce(t *testing.T) {
	first, second := Loss{Version: 4, Cause: "a", Rows: 10}, Loss{Version: 9, Cause: "b", Rows: 3}
	var findings state.Findings
	var changes []bool
	for _, found := range [][]Loss{{first}, {first}, {first, second}, {second}} {
		changes = append(changes, NoteLosses(&findings, found))
	}

	const golden = `{"version":9,"cause":"b","rows":13}`
	if stored, _ := findings.Get("missing-rows1", ""); stored.Text != golden || !slices.Equal(changes, []bool{true, false, true, false}) {
		t.Errorf("the table stores %s after the changes %v, want %s", stored.Text, changes, golden)
	}
}
