package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// isPartial reports whether a change leaves the columns that it does not mention as they are. It then omits values even if it has all
// columns of the table, since the table may get more.
func (g *Gatherer) isPartial(c *connectors.Change) bool {
	if !g.Table.Keyed() || g.Table.Config.Appends() || g.opOf(c) != connectors.Update {
		return false
	}

	switch c.Omitted {
	case connectors.OmittedUnchanged:
		return true
	case connectors.OmittedNull:
		return g.ignoresNulls(c)
	}
	return g.Table.Columns.CarriesAbsent()
}

// floorsOf returns what a row of a change says about the columns that the table does not have yet, or nil if they are all NULL. A field
// without a schema gets its column only with its first value, so the row may have an explicit NULL in one.
func (g *Gatherer) floorsOf(c *connectors.Change, row connectors.Row) *fold.Floors {
	rest, null := fold.OwnStamp, fold.OwnStamp
	if g.isPartial(c) {
		rest = fold.Stamp{}
	}
	if g.ignoresNulls(c) && g.opOf(c) == connectors.Update {
		null = fold.Stamp{}
	}

	var named map[string]fold.Stamp
	cols := g.Table.Columns
	for i := 0; null != rest && i < len(row.Values); i++ {
		name := row.Shape.Names[i]
		if row.Values[i].State != connectors.Null || cols.BySource(name) >= 0 || !cols.Wants(name, row.Shape) {
			continue
		}
		if named == nil {
			named = map[string]fold.Stamp{}
		}
		named[name] = null
	}

	switch {
	case named != nil:
		return &fold.Floors{Named: named, Rest: rest}
	case rest == fold.OwnStamp:
		return nil
	}
	return &noFloors
}

// noFloors is shared by the rows of nearly all partial updates.
var noFloors fold.Floors
