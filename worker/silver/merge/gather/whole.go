package gather

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
)

// wholeRow reports whether the event's row goes into the table as it is: each column present or NULL, and of a kind that needs no
// conversion. jsonFits means that the texts of nested columns are known to fit, which saves reading them again.
func (g *Gatherer) wholeRow(e *Event, jsonFits bool) bool {
	row := g.Peek(e).After
	if row.Rescued() != nil {
		return false
	}
	plan := g.Table.Columns.Plan(row)
	if !plan.Whole || g.ignoresNulls(e.Prototype()) {
		return false
	}

	vals := row.Values
	isPartitioned := len(g.Table.Config.SilverPartitionBy) > 0
	for i, s := range plan.Src {
		if s < 0 {
			if g.Table.IsKeyCol(i) || (e.Prototype().Omitted == connectors.OmittedUnchanged && s != evolve.LeftOut) {
				return false
			}
			continue
		}

		v := &vals[s]
		if v.State == connectors.Present && plan.Mask[i]&(1<<v.Kind) != 0 && !isPartitioned {
			continue
		}
		if v.State == connectors.Null || g.Table.Columns.FitsJSON(i, v, jsonFits) {
			continue
		}
		if connectors.IsWholeDouble(v, g.Table.Columns.Source[i].Type.Kind) && !g.Table.PartitionedBy(i) {
			continue
		}
		if v.State != connectors.Present || plan.Mask[i]&(1<<v.Kind) == 0 || (g.Table.PartitionedBy(i) && !known.ValidPartitionValue(v,
			g.Table.Columns.Source[i].Type)) {
			return false
		}
	}

	return true
}

// cacheWhole stores the result of wholeRow in an event whose after image has just passed observeAfter.
func (g *Gatherer) cacheWhole(e *Event) {
	g.setWhole(e, g.wholeRow(e, !g.Merged && g.Table.Columns.ObservedJSONFits()))
}

func (g *Gatherer) setWhole(e *Event, whole bool) {
	e.whole = whole
	e.gen = g.Table.Columns.Gen + 1
}

// wholeRows has the kinds of values with which the latest rows have passed observeAfter and wholeRow. Further rows of their form with
// those kinds need neither.
type wholeRows struct {
	form  rowForm
	kinds fittingKinds // empty until two rows in succession have had the form
	// readsValues reports whether the kinds are not enough to tell.
	readsValues bool
}

// rowForm is all that those two steps depend on besides the values of a row.
type rowForm struct {
	shape      *connectors.Shape
	source     *connectors.Source
	omitted    connectors.Omitted
	generation int // of the table's columns
}

func (g *Gatherer) formOf(c *connectors.Change) rowForm {
	return rowForm{c.After.Shape, c.Source, c.Omitted, g.Table.Columns.Gen}
}

// isKnownWhole reports whether earlier rows show that the after image of c goes into the table as it is, and changes no column.
func (g *Gatherer) isKnownWhole(c *connectors.Change) bool {
	learnt := &g.wholeRows
	if c.Op == connectors.Delete || len(learnt.kinds) == 0 || learnt.form != g.formOf(c) {
		return false
	}
	return c.After.Rescued() == nil && learnt.kinds.cover(c.After.Values)
}

// learnWhole learns from an event that has just passed cacheWhole.
func (g *Gatherer) learnWhole(e *Event) {
	learnt, row := &g.wholeRows, e.Change.After
	if form := g.formOf(e.Change); form != learnt.form {
		*learnt = wholeRows{form: form, kinds: learnt.kinds[:0]}
		return
	}

	// A row without types may be whole although a value has no column, as beyond silver.columns.max.
	hasColumns := row.Shape.Types != nil || g.Table.Columns.ObservedJSONFits()
	if !e.whole || !hasColumns || g.Merged || learnt.readsValues {
		return
	}

	if len(learnt.kinds) == 0 {
		learnt.readsValues = readsValues(g.Table) || cdc.IsDocument(row.Shape) || g.Table.Config.SilverIgnoreNullUpdates
		if learnt.readsValues {
			return
		}
		learnt.kinds = append(learnt.kinds, make(fittingKinds, len(row.Values))...)
	}
	learnt.kinds.add(row.Values)
}

// readsValues reports whether a value of the right kind may still not fit a table, as in a partition column or a nested column of JSON.
func readsValues(t *known.Table) bool {
	readsJSON := func(c evolve.Column) bool { return c.JSON != nil }
	return len(t.Config.SilverPartitionBy) > 0 || slices.ContainsFunc(t.Columns.Source, readsJSON)
}

func noNull(row connectors.Row) bool {
	for i := range row.Values {
		if row.Values[i].State == connectors.Null {
			return false
		}
	}
	return true
}

// CarriesOldRow reports whether a delete has the full row that it removes. For a row that no longer passes silver.filter,
// the stored row counts instead.
func (g *Gatherer) CarriesOldRow(e *Event) bool {
	return !e.Prototype().Filtered && e.Prototype().BeforeQuality == connectors.BeforeFull && !e.Prototype().Before.IsZero()
}

// HasAllColumns reports whether an event omits no value of its row. It is like wholeRow, but uses the cached result if that is still valid.
func (g *Gatherer) HasAllColumns(e *Event) bool {
	mayBePartial := g.Table.Compressed || g.Table.Columns.CarriesAbsent() // Most tables need not look at the change.
	if mayBePartial && g.isPartial(e.Prototype()) {
		return false
	}
	if e.gen == g.Table.Columns.Gen+1 {
		return e.whole
	}
	return g.wholeRow(e, false)
}

// Mentions reports whether any after image in the merge has the column.
func (g *Gatherer) Mentions(source string) bool { return g.Mentioned(source) != "" }

// Mentioned returns the column of an after image in the merge that a name in a setting means, or "".
func (g *Gatherer) Mentioned(name string) string {
	for i := range g.Events {
		if s, _ := g.Events[i].shapes(); s != nil {
			if at := spelling.Index(s.Names, name); at >= 0 {
				return s.Names[at]
			}
		}
	}
	return ""
}

// OldKey returns the old key if e is the second half of a key change, and otherwise the zero Hash.
func (g *Gatherer) OldKey(e *Event) fold.Hash {
	if e.Op == connectors.Delete {
		return fold.Hash{}
	}
	return g.otherKey(e, e.Prototype().OldKey())
}

// NewKey returns the new key if e is the first half of a key change, and otherwise the zero Hash.
func (g *Gatherer) NewKey(e *Event) fold.Hash {
	if e.Op != connectors.Delete {
		return fold.Hash{}
	}
	return g.otherKey(e, e.Prototype().NewKey())
}

// otherKey returns the hash of key if that is a valid key other than e's own.
func (g *Gatherer) otherKey(e *Event, key connectors.Row) fold.Hash {
	if key.Shape != nil {
		if h, why := g.KeyHash(key); why == "" && h != e.Hash {
			return h
		}
	}
	return fold.Hash{}
}
