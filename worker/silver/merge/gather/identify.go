package gather

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Identifier finds the keys of changes. Unlike a merge it also does that for changes that the table refuses or ignores.
type Identifier struct {
	w *Gatherer
}

// NewIdentifier returns an Identifier for the table of w, which must have a key.
func NewIdentifier(w *Gatherer) *Identifier {
	return &Identifier{w: w}
}

// OfKey returns the hash of a record's key, or the zero Hash if that does not have the table's key.
func (id *Identifier) OfKey(key connectors.Row) fold.Hash {
	key, _ = id.w.Table.Columns.Typed(key)
	return id.hash(key)
}

// Of returns the key of the row that a change is about, and its former key if the change moves it. Either may be zero.
func (id *Identifier) Of(c *connectors.Change) (key, former fold.Hash) {
	w := id.w
	c = w.typed(w.keyed(w.mapped(c)))
	named := len(w.Table.Config.SilverKeys) > 0
	rows := [...]connectors.Row{c.Key, c.After, c.Before}
	if named && (!c.After.IsZero() || c.BeforeQuality != connectors.BeforeKeyOnly) {
		rows = [...]connectors.Row{c.After, c.Before, c.Key}
	}

	for _, row := range rows {
		key = id.hash(row)
		if !key.IsZero() {
			break
		}
	}

	if c.After.IsZero() {
		return key, former
	}

	former = id.hash(c.OldKey())
	takesKeyFromRow := named || w.showsChosenKey() || (w.Table.Config.TakesKeyFromRow() && id.hash(c.After) == key)
	if former.IsZero() && takesKeyFromRow && beforeIsReliable(c, w.Table.Keys) {
		former = id.hash(c.Before)
	}
	if former == key {
		return key, fold.Hash{}
	}
	return key, former
}

// Shown returns the hash of the key columns in the row of a change, or the zero Hash if that lacks one. It may differ from the row's key.
func (id *Identifier) Shown(c *connectors.Change) fold.Hash {
	g := id.w
	return id.hash(newestImage(g.typed(g.keyed(g.mapped(c)))))
}

// hash returns the hash of the key columns of a row, whatever other columns it has.
func (id *Identifier) hash(row connectors.Row) fold.Hash {
	if row.IsZero() {
		return fold.Hash{}
	}

	if !slices.Equal(row.Shape.Names, id.w.Table.Keys) {
		row = id.w.projected(row, id.w.Table.Keys)
	}
	if row.IsZero() {
		return fold.Hash{}
	}

	h, _ := id.w.KeyHash(row)
	return h
}
