package gather

import (
	"bytes"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/memo"
)

// This file compares the key of a record with the key that its row shows (see package keyhash).
//
// A key column has *own values* from the first row on that has another value there than its record's key. From then on, the key need not
// fit the column's type, and no longer fills the column for a row that lacks it, because the rows' values may be masks.
//
// So has a column that the sink's transforms hide in the first rows of a table. A table that already has rows goes on showing its key until
// it is rebuilt, since its readers may depend on that.

// hasOwnValues reports whether a key column has own values.
func (g *Gatherer) hasOwnValues(column string) bool {
	return len(g.Table.Config.SilverKeys) == 0 && memo.Has(g.State.Findings, memo.OwnValues, column)
}

// compareShownKey notes the key columns that have own values in c. It returns c, or a copy without the key's values that must not be shown.
func (g *Gatherer) compareShownKey(c *connectors.Change) *connectors.Change {
	row := newestImage(c)
	if len(g.Table.Config.SilverKeys) > 0 || c.Key.IsZero() || row.IsZero() {
		return c
	}

	for at, name := range c.Key.Shape.Names {
		i := g.findShown(row.Shape, name, at)
		if i < 0 && len(g.Table.Config.Transforms) > 0 {
			g.noteHiddenKey(c, name)
		}

		switch {
		case i < 0 && g.hasOwnValues(name):
			c = withoutKeyValue(c, at)
		case i >= 0 && (!row.Values[i].Equal(c.Key.Values[at]) || c.Key.Rescued() != nil):
			g.mayShowOtherKeys = true
			if !g.hasOwnValues(name) && g.isOwnValue(c, name) {
				memo.OwnValues.Set(&g.State.Findings, name)
				g.StateChanged = true
			}
		}
	}

	return c
}

// noteHiddenKey gives own values to a key column that the row of c lacks, if the transforms hide it and the table has no rows.
func (g *Gatherer) noteHiddenKey(c *connectors.Change, column string) {
	m := g.Table
	asked := [2]string{c.Record.Topic, column}
	if (m.Snap != nil && m.Snap.NumFiles() > 0) || slices.Contains(g.lackedKeys, asked) || !slices.Contains(m.Keys, column) {
		return
	}
	g.lackedKeys = append(g.lackedKeys, asked)

	policy := hiding.PolicyOf(m.Config, c.Record.Topic)
	if !g.hasOwnValues(column) && (policy.HidesInValue(column) || (cdc.HadInRow(c, column) && policy.Discards(column))) {
		memo.OwnValues.Set(&g.State.Findings, column)
		g.StateChanged = true
	}
}

// settleKey decides from the table's first change which columns its key has, and how they are hashed.
func (g *Gatherer) settleKey(c *connectors.Change, key connectors.Row) {
	m := g.Table
	isConfigured := len(m.Config.SilverKeys) > 0
	m.SettleKey(key, isConfigured)
	if isConfigured || !m.Keyed() {
		return
	}

	g.StateChanged = memo.KeysHashed.Set(&g.State.Findings, "") || g.StateChanged
	policy := hiding.PolicyOf(m.Config, c.Record.Topic)
	isHidden := func(column string) bool {
		return policy.HidesKey(column, cdc.HadInRow(c, column)) || seemsMasked(c, column)
	}
	if slices.ContainsFunc(m.Keys, isHidden) {
		m.Salting.Begin(m.Config, &g.State.Findings, m.MayUseNewForms)
	}
}

// seemsMasked reports whether a row has another text than its record's key in a key column. Debezium masks and truncates only the row.
func seemsMasked(c *connectors.Change, column string) bool {
	row := newestImage(c)
	if row.IsZero() || cdc.FromMongoDB(c) {
		return false
	}

	key, shown := c.Key.Get(column), row.Get(column)
	isText := func(v connectors.Value) bool { return v.State == connectors.Present && v.Kind == schema.String }
	return isText(key) && isText(shown) && key.Str != shown.Str
}

// findShown returns the index in s of the nth column of a key, or -1. It first tries the place that the column had in the last row.
func (g *Gatherer) findShown(s *connectors.Shape, name string, n int) int {
	at := &g.shownAt[n%len(g.shownAt)]
	if *at < 0 || *at >= len(s.Names) || s.Names[*at] != name {
		*at = s.Index(name)
	}
	return *at
}

// newestImage returns the after image of a change, or the before image if it has none.
func newestImage(c *connectors.Change) connectors.Row {
	if c.After.IsZero() {
		return c.Before
	}
	return c.After
}

func withoutKeyValue(c *connectors.Change, at int) *connectors.Change {
	copied := *c
	copied.Key.Values = slices.Clone(c.Key.Values)
	copied.Key.Values[at] = connectors.Value{}
	return &copied
}

// isOwnValue reports whether a key column can hold the value of a change's row, and that is not just another encoding of the key's value.
func (g *Gatherer) isOwnValue(c *connectors.Change, column string) bool {
	m, row := g.Table, newestImage(c)
	if !slices.Contains(m.Keys, column) {
		return false
	}
	if row.Get(column).State != connectors.Present { // NULL may be a mask, too, unless it stands for a value that is rescued.
		return c.After.Get(column).State == connectors.Null && row.Rescued() == nil && c.Key.Get(column).State == connectors.Present
	}

	if m.Columns.BySource(column) < 0 { // If a table begins with a delete, the column gets the type of the first values that are hashed.
		NewIdentifier(g).hash(row)
	}

	k := m.Columns.BySource(column)
	if k < 0 {
		return false
	}

	shown, rowFits := g.canonicalAs(row, column, m.Columns.Source[k].Type)
	key, keyFits := g.canonicalAs(c.Key, column, m.Columns.Source[k].Type)
	isReal := !c.After.IsZero() || beforeIsReliable(c, []string{column})
	return rowFits && (!keyFits || (isReal && !bytes.Equal(shown, key)))
}

// canonicalAs returns the canonical bytes that a value of a row has in a key column of type t, and reports whether it fits.
func (g *Gatherer) canonicalAs(row connectors.Row, column string, t schema.Type) ([]byte, bool) {
	v, fits := g.decodedKeyValue(row, row.Shape.Index(column), t)
	return fold.AppendCanonical(nil, &v), fits
}

// ShowsKey reports whether the key columns of a new row have the hash h. The row is img or, if that is nil, the whole row of an event.
func (g *Gatherer) ShowsKey(h fold.Hash, img *fold.Image, event int32) bool {
	if g.Table.Salting.IsOn() {
		return false
	}
	if img == nil && !g.mayShowOtherKeys {
		return true
	}

	var row connectors.Row
	if img == nil {
		row = g.Peek(&g.Events[event]).After
	}

	g.KeyBuf = g.KeyBuf[:0]
	for i, name := range g.Table.Keys {
		v, rescued := row.Get(name), ""
		if k := g.keyColumn(i); img != nil && k >= 0 && k < len(img.Vals) {
			v, rescued = img.Vals[k], img.Rescue[k]
		}

		g.KeyBuf = fold.AppendKeyPart(g.KeyBuf, &v, rescued)
	}

	return fold.Sum(g.KeyBuf) == h
}
