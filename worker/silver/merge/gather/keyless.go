package gather

import (
	"slices"

	"sluice.io/sluice/connectors"
)

// keyless adds the events for a change of a keyless table. An update becomes a removal and an addition.
func (g *Gatherer) keyless(c *connectors.Change, p *Partition) {
	if !c.Key.IsZero() && len(g.Table.Config.SilverKeys) == 0 {
		g.reject(c, connectors.ClassApply, "%s", g.changedKey(c.Key))
		return
	}

	isWhole := g.isKnownWhole(c)
	if c.Op != connectors.Delete && !g.admitAfter(c, isWhole) {
		return
	}
	if c.Filtered && c.Snapshot != connectors.NotSnapshot {
		g.sawSnapshot(c, g.stamp(c, p))
		return
	}

	removes := c.Op == connectors.Delete || c.Op == connectors.Update
	if removes && (c.BeforeQuality != connectors.BeforeFull || c.Before.IsZero()) {
		g.reject(c, connectors.ClassIncomplete, "the table has no key and the event has no complete before image, so the changed row cannot be "+
			"identified; configure the source to send complete before images (REPLICA IDENTITY FULL in PostgreSQL, where docs/databases.md "+
			"allows it), or replace COLUMNS with the key columns and run: %s", g.Table.Rebuild("silver.keys", "COLUMNS"))
		return
	}

	st := g.stamp(c, p)
	if c.Snapshot != connectors.NotSnapshot {
		g.sawSnapshot(c, st)
	}
	if c.Op == connectors.Delete && !c.Filtered && g.Table.Config.SilverDeleteMode == "ignore" {
		return
	}
	if c.Op == connectors.Update && sameRow(c.Before, c.After) {
		return
	}

	again := int64(0)
	if before, may := p.lin.Repeating(st); may && !st.Exact && c.Snapshot == connectors.NotSnapshot {
		again = before
	}
	if removes {
		g.add(Event{Change: c, Stamp: st, Op: connectors.Delete, Again: again})
	}

	if c.Op != connectors.Delete {
		e := Event{Change: c, Stamp: st, Op: c.Op, Again: again}
		if isWhole {
			g.setWhole(&e, true)
		} else if g.Table.Unindexed() {
			g.cacheWhole(&e)
			g.learnWhole(&e)
		}
		g.add(e)
	}
}

func sameRow(a, b connectors.Row) bool {
	return a.Shape == b.Shape && slices.EqualFunc(a.Values, b.Values, connectors.Value.Equal) && slices.Equal(a.Rescued(), b.Rescued())
}
