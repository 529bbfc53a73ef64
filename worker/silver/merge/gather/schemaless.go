package gather

import (
	"sluice.io/sluice/connectors"
)

// typed returns c with its values interpreted by the table's columns, if the event lacks the schema from which those were created.
func (g *Gatherer) typed(c *connectors.Change) *connectors.Change {
	cols := g.Table.Columns
	if cols.AsSent(c.After.Shape) && cols.AsSent(c.Before.Shape) && cols.AsSent(c.Key.Shape) {
		cols.ExpectID()
		return c
	}

	cols.ExpectID(c.Key, c.After, c.Before)
	after, a := cols.Typed(c.After)
	before, b := cols.Typed(c.Before)
	key, k := cols.Typed(c.Key)
	if !a && !b && !k {
		return c
	}

	x := *c
	x.After, x.Before, x.Key = after, before, key
	if c.HasHint() {
		from, _ := cols.Typed(c.OldKey())
		to, _ := cols.Typed(c.NewKey())
		x.SetKeyHints(from, to)
	}

	return &x
}
