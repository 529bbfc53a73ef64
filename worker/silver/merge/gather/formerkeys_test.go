package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichChangesWithAFormerKeyAreLeftOut(t *testing.T) {
	t.Parallel()

	named := func(name string) option {
		return func(c *connectors.Change) { c.Source.Connector, c.Source.Name = "mysql", name }
	}
	first := named("first")

	for name, c := range map[string]struct {
		change       connectors.Change
		merged, want bool
	}{
		"an older row":       {insert("old=1", "", first, atSecond(4)), false, true},
		"a newer row":        {insert("old=1", "", first, atSecond(6)), false, false},
		"a replayed row":     {insert("old=1", "", first, atSecond(6)), true, true},
		"another source":     {insert("old=1", "", named("second"), atSecond(6)), false, true},
		"a description":      {insert("old=1", "", first, atSecond(4), describes("{}")), false, true},
		"a signal":           {insert("old=1", "", first, atSecond(4), asKind(connectors.Control)), false, false},
		"a tombstone record": {tombstoneOf("old=1"), false, true},
	} {
		m := mergesWith("")
		m.next(insert("id=1", "", first, atSecond(5)))
		m.Merged = c.merged
		expect.Equal(t, m.ofFormerLife(&c.change, []string{"old"}), c.want, name)
	}
}
