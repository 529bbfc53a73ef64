package gather

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A table that hides columns compares each shape of a database's rows with the one before it, and holds a column that may be a hidden
// one under a visible name. The table that replaces another after a migration begins with the last shape of that one.

// shapeStreak is a series of rows with one shape, which has all columns of their table.
type shapeStreak struct {
	shape   *connectors.Shape
	topic   string
	us      int64
	ordered bool
	// transformed has the columns that transforms hide in the rows' topic.
	transformed []string
	// unmerged means that the table gets none of the rows. They matter only to a table that knows no columns yet.
	unmerged bool
}

// namesIn returns the columns of the streak's shape, followed by those that a transform has removed from it.
func (r shapeStreak) namesIn(spelled *connectors.Shape) []string {
	names := slices.Clip(spelled.Names)
	if len(r.transformed) == 0 {
		return names
	}
	for _, name := range slices.Sorted(maps.Keys(spelled.Declared)) {
		if !slices.Contains(names, name) && spelling.Index(r.transformed, name) >= 0 {
			names = append(names, name)
		}
	}

	return names
}

// hidingList is a setting that hides columns, with its value.
type hidingList struct {
	setting string
	names   []string
	// includes means that the setting hides all columns except for names.
	includes bool
}

// hidingLists returns all settings that hide columns in the rows of a streak. A column that is held on a guess counts as hidden too.
func (g *Gatherer) hidingLists(streak shapeStreak) []hidingList {
	var doubtful []string
	for _, hold := range g.Table.Held.Holds() {
		doubtful = append(doubtful, hold.Paths...)
	}

	own := g.Table.Lists()
	return slices.DeleteFunc([]hidingList{
		{setting: config.MaskKey, names: own.Masked},
		{setting: "an exclusion", names: own.Excluded},
		{setting: "a transform", names: streak.transformed},
		{setting: config.IncludeKey, names: own.Included, includes: true},
		{setting: "a pending review", names: doubtful},
	}, func(list hidingList) bool { return len(list.names) == 0 })
}

// Reviewed reports whether an operator has decided about a column that may have the values of a certain hidden one.
func Reviewed(l mergestate.Findings, hidden, column string) bool {
	return slices.Contains(memo.ReviewedColumns.Get(l, ""), renameText(hidden, column))
}

// renameText returns a value of memo.ReviewedColumns.
func renameText(from, to string) string { return strings.ToLower(fmt.Sprintf("%q to %q", from, to)) }

// InheritReviewed passes the decisions of operators, the default review and the IDs of hidden columns on to a table that is rebuilt. It
// reports whether that is a change.
func InheritReviewed(l *mergestate.Findings, old mergestate.Findings) bool {
	changed := addReviewed(l, memo.ReviewedColumns.Get(old, ""))
	changed = putReview(l, memo.ApprovedColumns.Get(old, ""), memo.SeenColumns.Get(old, "")) || changed
	for _, column := range memo.Subjects(old, memo.ColumnIDs) {
		changed = addIDs(l, column, memo.ColumnIDs.Get(old, column)...) || changed
	}
	return changed
}

// maxIDs limits the values of memo.ColumnIDs. A column gets another ID whenever it or its table is recreated.
const maxIDs = 16

func addIDs(l *mergestate.Findings, column string, ids ...string) bool {
	all := appendNew(slices.Clone(memo.ColumnIDs.Get(*l, column)), ids...)
	return memo.ColumnIDs.Put(l, column, all[max(0, len(all)-maxIDs):])
}

// idText returns the ID of a column in a shape as TABLE/NUMBER, or "" if it is unknown.
func idText(shape *connectors.Shape, column string) string {
	id := pgcolumn.IDOf(shape.Declared[column].Postgres)
	if id == (pgcolumn.ID{}) {
		return ""
	}
	return fmt.Sprintf("%d/%d", id.Table, id.Number)
}

// noteIDs records the IDs of the hidden columns in the rows of a streak.
func (g *Gatherer) noteIDs(streak shapeStreak) {
	shape := g.Table.Columns.Spell(streak.shape)
	for _, list := range g.hidingLists(streak) {
		isHidden := g.policyOf(list, shape, nil).Hid
		for _, name := range streak.namesIn(shape) {
			if shape.Declared[name].Postgres == "" || !isHidden(name) {
				continue
			}
			if id := idText(shape, name); id != "" {
				g.StateChanged = addIDs(&g.State.Findings, name, id) || g.StateChanged
			}
		}
	}
}

// isOtherColumn reports whether PostgreSQL's column numbers show that a column of a shape is not a hidden one. Those of different tables
// show nothing, since rows can be copied.
func (g *Gatherer) isOtherColumn(shape *connectors.Shape, column, hidden string) bool {
	hiddenIDs := memo.ColumnIDs.Get(g.State.Findings, hidden)
	id := idText(shape, column)
	table, _, isKnown := strings.Cut(id, "/")
	isComparable := slices.ContainsFunc(hiddenIDs, func(other string) bool { return strings.HasPrefix(other, table+"/") })
	return isKnown && isComparable && !slices.Contains(hiddenIDs, id)
}

// InheritLastColumns lets a table that is built after a migration compare its first rows with the last ones of the old table. It reports
// whether that is a change.
func InheritLastColumns(l *mergestate.Findings, old mergestate.Findings) bool {
	names, us, known := memo.LastColumns.Get(old)
	return known && !memo.Has(*l, memo.LastColumns, "") && memo.LastColumns.Put(l, names, us)
}

func addReviewed(l *mergestate.Findings, renames []string) bool {
	return addToSet(l, memo.ReviewedColumns, renames)
}

// guardsColumns is known.Table.GuardsColumns with a cache.
func (g *Gatherer) guardsColumns() bool {
	if !g.guardsKnown {
		g.guards = g.Table.GuardsColumns()
		g.guardsKnown = true
	}
	return g.guards
}

// noteStreak records a change that begins a shapeStreak. superseded means that the table leaves it out.
func (g *Gatherer) noteStreak(c *connectors.Change, superseded bool) {
	conf := g.Table.Config
	describes := c.ControlKind == connectors.Description
	if g.Merged || (c.Kind != connectors.RowChange && !describes) || !g.guardsColumns() {
		return
	}
	shape := c.After.Shape
	if shape == nil && c.BeforeQuality == connectors.BeforeFull { // soft deletes and histories may store it
		shape = c.Before.Shape
	}

	unmerged := superseded || describes
	if n := len(g.streaks); shape == nil || (n > 0 && g.streaks[n-1].shape == shape && g.streaks[n-1].unmerged == unmerged) {
		return
	}
	if (c.Omitted != connectors.OmittedGone && !describes) || !cdc.Relational(c.Source) {
		return
	}

	// Only PostgreSQL cannot move a column. Producers without a schema may sort the names, and transforms add columns at the end.
	ordered := c.Source.Connector == "postgresql" && shape.Types != nil && !hiding.Reshapes(conf)
	streak := shapeStreak{shape, c.Record.Topic, Micros(c), ordered, hiding.ByTransforms(conf, c.Record.Topic), unmerged}
	if !slices.ContainsFunc(g.streaks[max(0, len(g.streaks)-maxIDs):], func(r shapeStreak) bool { return r.shape == shape }) {
		g.noteIDs(streak)
	}
	g.streaks = append(g.streaks, streak)
}

// CheckHidden holds the visible columns in which the gathered rows may have hidden values. Call it after the last Add. present and
// gone are the columns that the table's source had last, and those that it had only before.
func (g *Gatherer) CheckHidden(present, gone []string) {
	if g.Conflict == nil {
		g.checkSparse()
	}
	if g.Conflict != nil || len(g.streaks) == 0 {
		return
	}

	last := succession.Named(present)
	lastNames, lastUs, isRecorded := memo.LastColumns.Get(g.State.Findings)
	if isRecorded {
		last = succession.InOrder(lastNames)
	}
	if len(last.Columns) > 0 {
		g.streaks = slices.DeleteFunc(g.streaks, func(r shapeStreak) bool { return r.unmerged })
	}

	seen := slices.Concat(present, gone)
	if g.Table.Migrating {
		seen = append(seen, g.Table.FormerColumns...)
	}

	var candidates []string
	var newest *connectors.Shape
	var newestNames []string
	type step struct {
		from, to *connectors.Shape
		late     bool
	}

	compared := map[step]bool{}
	slices.SortStableFunc(g.streaks, func(a, b shapeStreak) int { return cmp.Compare(a.us, b.us) })

	for _, streak := range g.streaks {
		shape, late := g.Table.Columns.Spell(streak.shape), streak.us < lastUs
		if s := (step{newest, shape, late}); !compared[s] {
			compared[s] = true
			// The rows of a partition that lags, or of another source table, bring known columns back without any rename.
			known := func(name string) bool { return (late || g.SeveralSources()) && slices.Contains(seen, name) }
			candidates = append(candidates, g.compareHidden(last, streak, seen, known)...)
			seen = append(seen, shape.Names...)
		}

		if late {
			continue
		}
		newest = shape
		newestNames = streak.namesIn(shape)
		if now := succession.InOrder(newestNames); !last.Ordered || !slices.Equal(last.Columns, now.Columns) {
			last, lastUs = now, streak.us
		}
	}

	changed := recordColumns(&g.State.Findings, newestNames, lastUs, candidates)
	if slices.ContainsFunc(g.streaks, func(r shapeStreak) bool { return !r.unmerged }) {
		g.StateChanged = g.StateChanged || changed
	} else if changed { // the next commit stores it, since that is no reason to create the table
		g.Table.Unsaved = recordColumns(&g.Table.State.Findings, newestNames, lastUs, candidates) || g.Table.Unsaved
	}
}

// recordColumns stores the source's last columns, if there are any, and the reviewed renames. It reports whether that is a change.
func recordColumns(l *mergestate.Findings, last []string, us int64, reviewed []string) bool {
	changed := len(last) > 0 && memo.LastColumns.Put(l, cloneAll(last), us)
	return addReviewed(l, reviewed) || changed
}

// compareHidden returns the possible renames of hidden columns to those of a streak, except for the known. It holds those that the
// table would show. seen has the names that the source has had so far.
func (g *Gatherer) compareHidden(last succession.Table, streak shapeStreak, seen []string, known func(string) bool) (candidates []string) {
	m := g.Table
	shape := m.Columns.Spell(streak.shape)
	names := streak.namesIn(shape)
	now := succession.Named(names)
	// A column also moves to the end when a converted copy replaces it, but then the table has fewer columns than just before.
	now.Ordered = streak.ordered && !g.SeveralSources() && len(now.Columns) >= len(last.Columns)
	mapping := succession.Columns(spelledLike(last, &connectors.Shape{Names: names}), now)
	return g.checkMapping(mapping, streak, seen, known)
}

// checkMapping is compareHidden for a caller that knows what may have become of each column.
//
// Under review, a new name is held anyway unless it is approved. Only a name that has passed before matters there, as after a swap.
func (g *Gatherer) checkMapping(mapping succession.Mapping, streak shapeStreak, seen []string, known func(string) bool,
) (candidates []string) {
	m := g.Table
	shape := m.Columns.Spell(streak.shape)
	for _, list := range g.hidingLists(streak) {
		policy := g.policyOf(list, shape, func(name string) bool { return spelling.Index(streak.transformed, name) < 0 })
		for _, s := range mapping {
			undecided := func(name string) bool {
				isNew := !slices.Contains(seen, name)
				chosen := list.includes && isNew // whoever has put a new name on an include list wants to see it
				matters := hiding.Guesses(m.Config) || (hiding.Reviews(m.Config) && !isNew)
				return matters && !chosen && !known(name) && !Reviewed(g.State.Findings, s.Old, name) && !m.Columns.IsHeld(name, shape)
			}

			successors, _ := succession.Mapping{s}.Exposed(succession.Policy{Hid: policy.Hid, Shows: undecided})
			for _, name := range successors {
				candidates = append(candidates, renameText(s.Old, name))
				if policy.Shows(name) && !g.isOtherColumn(shape, name, s.Old) {
					g.holdRenamed(list, streak, s.Old, name)
				}
			}
		}
	}

	return candidates
}

// appendNew appends the names that a list lacks.
func appendNew(list []string, names ...string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

// holdRenamed holds a column that may have the values of another, which a list hides.
func (g *Gatherer) holdRenamed(list hidingList, streak shapeStreak, hidden, column string) {
	conf := g.Table.Config
	hold := hiding.Hold{
		Column: strings.Clone(column),
		Topic:  streak.topic,
		IsSwap: hiding.Reviews(conf),
		Paths:  []string{column},
		Reason: fmt.Sprintf("it may be %s under a new name, which %s hides", hidden, list.setting),
	}
	if !list.includes {
		hold.Paths = hiding.Moved(list.names, hidden, column)
		hold.NeverStored = spelling.Touches(g.Table.Lists().NeverStored, hidden)
	}

	// A mask for email does not apply to EMAIL if a row has both, but it would end the hold.
	policy := hiding.PolicyOf(conf, streak.topic)
	cover, _ := policy.Cover(column, streak.shape.Names)
	if cover == hiding.Visible && !policy.Shows(column) && !policy.Approves(column) {
		g.Conflict = g.waitFor([]hiding.Hold{hold}, "The table cannot tell this column from one that differs only in case.")
	}
	g.Hold(hold)
}

// policyOf returns what a list hides in rows of a shape. Only the columns for which undecided holds count as shown.
func (g *Gatherer) policyOf(list hidingList, shape *connectors.Shape, undecided func(string) bool) succession.Policy {
	cols := g.Table.Columns
	if !list.includes {
		list.names = slices.Concat(list.names, evolve.Parents(list.names)) // A column takes its hidden members to its new name.
	}

	hides := func(name string, in *connectors.Shape) bool { return cols.Calls(list.names, name, in) != list.includes }
	return succession.Policy{
		Hid: func(name string) bool { return hides(name, nil) },
		Shows: func(name string) bool {
			return undecided(name) && shape.Index(name) >= 0 && !hides(name, shape) && cols.Wants(name, shape)
		},
	}
}

// spelledLike returns a table whose names have the case that they have in a shape, since another case is no rename.
func spelledLike(t succession.Table, shape *connectors.Shape) succession.Table {
	t.Columns = slices.Clone(t.Columns)
	for i, c := range t.Columns {
		at := spelling.Index(shape.Names, c.Name)
		if at >= 0 && !slices.Contains(t.Columns, succession.Column{Name: shape.Names[at]}) {
			t.Columns[i].Name = shape.Names[at]
		}
	}
	return t
}

// cloneAll returns names that share no memory with a record.
func cloneAll(names []string) (out []string) {
	for _, name := range names {
		out = append(out, strings.Clone(name))
	}
	return out
}
