package gather

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
)

func TestPackedChangesKeepTheirValuesAlthoughTheyShareMemory(t *testing.T) {
	t.Parallel()

	for _, column := range []string{"n", "N"} { // Another spelling makes the merge keep a copy of each change.
		var all changes
		for i := range int64(8) {
			c := insert(fmt.Sprint("id=", i), fmt.Sprint(column, "=", 10*i), atSecond(i+1), fromPostgres)
			c.Op = []connectors.Op{connectors.Insert, connectors.Update}[i%2]
			c.Record.Offset = i
			if i > 0 {
				c.Source, c.Key.Shape, c.After.Shape = all[0].Source, all[0].Key.Shape, all[0].After.Shape
			}
			all = append(all, c)
		}

		m := mergesWith("")
		m.next(insert("id=0", "n=0", fromPostgres))
		m.next()
		m.AddPack(packed.Of(all)[0])
		for i, want := range all {
			got := m.Peek(&m.Events[i])
			expect.Equal(t, []any{got.Op, got.Record.Offset, got.After.Values}, []any{want.Op, want.Record.Offset, want.After.Values}, column)
		}
	}
}
