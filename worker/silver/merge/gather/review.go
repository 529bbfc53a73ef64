package gather

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// This file has the default review (see package hiding). It runs after the guesses, whose holds have the better advice.

// fullShape is the shape of rows that show all columns of their table.
type fullShape struct {
	shape *connectors.Shape
	topic string
	us    int64
}

// noteFullShapes records the shapes of a change that has all columns of its row, or a schema.
func (g *Gatherer) noteFullShapes(c *connectors.Change) {
	if (c.Kind != connectors.RowChange && c.ControlKind != connectors.Description) || !g.guardsColumns() {
		return
	}

	shapes := [2]*connectors.Shape{c.After.Shape}
	if c.BeforeQuality == connectors.BeforeFull { // soft deletes and histories may store it
		shapes[1] = c.Before.Shape
	}

	for _, shape := range shapes {
		n := len(g.fullShapes)
		isRepeat := n > 0 && g.fullShapes[n-1].shape == shape && g.fullShapes[n-1].topic == c.Record.Topic
		if shape != nil && !isRepeat && (shape.Types != nil || hasAllColumns(c)) {
			g.fullShapes = append(g.fullShapes, fullShape{shape, c.Record.Topic, Micros(c)})
		}
	}
}

// hasAllColumns reports whether a change is a whole row of a database's table, also if a transform has taken that from its envelope.
func hasAllColumns(c *connectors.Change) bool {
	source := routed.InDatabase(c.Source)
	isUnwrapped := source != c.Source && c.Omitted == connectors.OmittedNull // That is what the decoder of the envelope has said.
	return cdc.Relational(source) && (c.Omitted == connectors.OmittedGone || isUnwrapped)
}

// MayReviewByDefault reports whether the table and the gathered rows are of a kind that has a default review.
func (g *Gatherer) MayReviewByDefault() bool {
	m := g.Table
	return len(g.fullShapes) > 0 && m.Keyed() && hiding.Guesses(m.Config) && hiding.Any(m.Config) && !m.Config.OfEventStore
}

// ReviewByDefault holds the new columns of the gathered rows, from the first row on with which the table has a hidden column. present has
// the columns that the table had before. If these are only its key, its oldest row is approved too. Call it after the last Add.
func (g *Gatherer) ReviewByDefault(present []string) {
	m := g.Table
	hasBegun := memo.Has(m.State.Findings, memo.SeenColumns, "")
	approved := sortedSet(memo.ApprovedColumns.Get(m.State.Findings, ""), slices.DeleteFunc(slices.Clone(present), m.Held.HasHold))
	seen := sortedSet(memo.SeenColumns.Get(m.State.Findings, ""), present)
	isFirst := !hasBegun && len(seen) <= len(m.Keys)

	var holds []hiding.Hold
	reviewed := map[fullShape]bool{}
	slices.SortStableFunc(g.fullShapes, func(a, b fullShape) int { return cmp.Compare(a.us, b.us) })

	for _, rows := range g.fullShapes {
		rows.us = 0
		if reviewed[rows] {
			continue
		}
		reviewed[rows] = true

		policy := hiding.PolicyOf(m.Config, rows.topic)
		names := ColumnsOf(rows.shape)
		seen = sortedSet(seen, names)
		isOn := policy.HidesOneOf(seen)
		hasBegun = hasBegun || isOn

		var passed []string
		for _, name := range names {
			_, isApproved := slices.BinarySearch(approved, name)
			switch {
			case isApproved || m.Held.HasHold(name):
			case !isOn || isFirst || evolve.IsConfigured(name, rows.shape) || rows.shape.Index(name) < 0,
				policy.PassesByDefault(approved, name, rows.shape.Declared[name].Aliases, rows.shape.Names):
				passed = append(passed, name)
			default:
				holds = append(holds, hiding.Hold{Column: strings.Clone(name), Topic: rows.topic})
			}
		}

		approved = sortedSet(approved, passed)
		isFirst = false
	}

	if hasBegun {
		// The table's own state outlasts this attempt, which new holds end.
		m.Unsaved = putReview(&m.State.Findings, approved, seen) || m.Unsaved
		g.StateChanged = putReview(&g.State.Findings, approved, seen) || g.StateChanged
		g.holdUnapproved(holds)
	}
}

// holdUnapproved is like Hold, but makes the table wait where it would show a column.
func (g *Gatherer) holdUnapproved(holds []hiding.Hold) {
	for _, hold := range holds {
		switch {
		case g.Table.Held.Len()+len(g.Holds) >= maxHolds:
			g.Conflict = g.waitFor(holds, "cannot leave out so many columns")
			return
		case !g.Table.Keeps(hold): // A mask for email does not apply to EMAIL if a row has both, but it would end the hold.
			g.Conflict = g.waitFor([]hiding.Hold{hold}, "cannot tell it from one that differs only in case")
			return
		}
		g.Hold(hold)
	}
}

// ColumnsOf returns the columns of a shape, and those that a transform has removed from it.
func ColumnsOf(shape *connectors.Shape) []string {
	return sortedSet(shape.Names, slices.Collect(maps.Keys(shape.Declared)))
}

// putReview adds names to the record of a default review, and reports whether that is a change.
func putReview(l *mergestate.Findings, approved, seen []string) bool {
	changed := addToSet(l, memo.ApprovedColumns, approved)
	return addToSet(l, memo.SeenColumns, seen) || changed
}

// addToSet adds values to a sorted list without a subject, and reports whether that is a change.
func addToSet(l *mergestate.Findings, kind memo.List, values []string) bool {
	old := kind.Get(*l, "")
	all := sortedSet(old, values)
	return len(all) > len(old) && kind.Put(l, "", cloneAll(all))
}

func sortedSet(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
