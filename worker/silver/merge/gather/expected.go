package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Expected returns the row that a whole row of the source becomes, and the plan that says which columns it supplies. It adds the columns
// that the table lacks, so the table must be a view. If the table would refuse the row, it returns the reason.
func (g *Gatherer) Expected(c *connectors.Change) (img *fold.Image, supplied []int32, refused string) {
	c = g.typed(g.keyed(g.mapped(c)))
	plan, refused := g.Table.Columns.Observe(c.After, false)
	if refused == "" && len(g.Table.Config.SilverKeys) == 0 {
		key := c.Key
		c = g.compareShownKey(c)
		refused = g.misfitKey(key)
	}

	if refused != "" {
		return nil, nil, refused
	}
	return g.Image(c, c.After, c.Key), plan.Src, ""
}

// misfitKey returns why the key of a record does not fit the table, or "".
func (g *Gatherer) misfitKey(key connectors.Row) (why string) {
	switch m := g.Table; {
	case !m.Decided:
	case m.Keyed() && key.IsZero():
		why = "it has no key, but the table has one: see " + notice.Command("sluice", "connector", "letters", m.Connector) + " for the fix"
	case m.Keyed():
		_, why = g.KeyHash(key)
	case !key.IsZero():
		why = m.OtherKey(key)
	}

	return why
}
