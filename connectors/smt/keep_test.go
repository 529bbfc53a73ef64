package smt

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyAChangeOfAnExistingRowMayHideValues(t *testing.T) {
	t.Parallel()

	row := plainRow(t, `{"id":1}`)
	for _, c := range []struct {
		name   string
		op     connectors.Op
		oldKey connectors.Row
		want   bool
	}{
		{"an update", connectors.Update, connectors.Row{}, true},
		{"an insert", connectors.Insert, connectors.Row{}, false},
		{"a new key", connectors.Insert, row, true},
		{"a row of a snapshot", connectors.Read, row, false},
	} {
		changed := &connectors.Change{Op: c.op, After: row}
		changed.SetKeyHints(c.oldKey, connectors.Row{})
		expect.Equal(t, MayHideValues(changed), c.want, c.name)
	}
}
