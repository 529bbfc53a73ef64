package gather

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/logpos"
	"sluice.io/sluice/internal/near"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/succession"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/state"
)

// The events of Debezium and similar tools do not announce a migration. So a table that hides columns compares each shape of a database's
// rows with the one before it, and waits if a hidden column may have got a visible name. Sources that follow migrations mark them
// instead (conflicts.go).

// These findings are no notices.
const (
	// lastColumnsFinding has the source's columns in their order, and as its text the time of the first event that had them.
	lastColumnsFinding = "last-columns"
	// reviewedFinding has the columns that may have hidden values, and that an operator has hidden once. Who removes one from the list
	// afterwards has decided to show it.
	reviewedFinding = "reviewed-columns"
)

// shapeRun is a series of rows with one shape, which has all columns of their table.
type shapeRun struct {
	shape   *connectors.Shape
	us      int64
	ordered bool
}

// hidingList is a setting that hides columns, with its value.
type hidingList struct {
	setting string
	names   []string
}

func (w *Gatherer) hidingLists() [2]hidingList {
	c := w.Table.Config
	return [2]hidingList{{"silver.columns.mask", c.SilverColumnsMask}, {"silver.columns.exclude", c.SilverColumnsExclude}}
}

// Reviewed reports whether an operator has decided about a column that may have the values of a hidden one.
func Reviewed(l state.Findings, column string) bool {
	f, _ := l.Get(reviewedFinding, "")
	return slices.Contains(f.Values, column)
}

// InheritReviewed passes the decisions of operators on to a table that is rebuilt. It reports whether that is a change.
func InheritReviewed(l *state.Findings, old state.Findings) bool {
	f, _ := old.Get(reviewedFinding, "")
	return addReviewed(l, f.Values)
}

func addReviewed(l *state.Findings, columns []string) bool {
	f, _ := l.Get(reviewedFinding, "")
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.Values, columns))))
	return len(all) > 0 && l.Put(state.Finding{Kind: reviewedFinding, Values: all})
}

// noteRun records a change that begins a shapeRun.
func (w *Gatherer) noteRun(c *connectors.Change) {
	conf := w.Table.Config
	if w.Merged || c.Kind != connectors.RowChange || len(conf.SilverColumnsMask)+len(conf.SilverColumnsExclude) == 0 {
		return
	}
	shape := c.After.Shape
	if shape == nil && c.BeforeQuality == connectors.BeforeFull { // soft deletes and histories may store it
		shape = c.Before.Shape
	}
	if shape == nil || len(w.runs) > 0 && w.runs[len(w.runs)-1].shape == shape {
		return
	}
	if _, marked := c.Record.Header(logpos.HeaderGeneration); marked || c.Omitted != connectors.OmittedGone || !Relational(c.Source) {
		return
	}
	// Only PostgreSQL cannot move a column. Producers without a schema may sort the names, and transforms add columns at the end.
	reshaped := len(conf.Transforms) > 0 || conf.SilverColumnsComputed != ""
	ordered := c.Source.Connector == "postgresql" && shape.Types != nil && !reshaped
	w.runs = append(w.runs, shapeRun{shape, Micros(c), ordered})
}

// CheckHidden sets w.Conflict if the gathered rows may have hidden values under visible names. Call it after the last Add. present and
// gone are the columns that the table's source had last, and those that it had only before.
func (w *Gatherer) CheckHidden(present, gone []string) {
	if w.Conflict != nil || len(w.runs) == 0 {
		return
	}
	last := succession.Named(present)
	var lastUs int64
	if f, ok := w.State.Findings.Get(lastColumnsFinding, ""); ok {
		last = succession.InOrder(f.Values)
		lastUs, _ = strconv.ParseInt(f.Text, 10, 64) // a damaged time makes no row late
	}
	seen := slices.Concat(present, gone)
	var candidates []string
	var newest *connectors.Shape
	type step struct {
		from, to *connectors.Shape
		late     bool
	}
	compared := map[step]bool{}
	slices.SortStableFunc(w.runs, func(a, b shapeRun) int { return cmp.Compare(a.us, b.us) })
	for _, run := range w.runs {
		shape, late := w.Table.Columns.Spell(run.shape), run.us < lastUs
		if s := (step{newest, shape, late}); !compared[s] {
			compared[s] = true
			// The rows of a partition that lags, or of another source table, bring known columns back without any rename.
			known := func(name string) bool { return (late || w.SeveralSources()) && slices.Contains(seen, name) }
			candidates = append(candidates, w.compareHidden(last, run, known)...)
			if w.Conflict != nil {
				return
			}
			seen = append(seen, shape.Names...)
		}
		if late {
			continue
		}
		newest = shape
		if now := succession.InOrder(shape.Names); !last.Ordered || !slices.Equal(last.Columns, now.Columns) {
			last, lastUs = now, run.us
		}
	}
	if newest != nil {
		f := state.Finding{Kind: lastColumnsFinding, Text: strconv.FormatInt(lastUs, 10), Values: cloneAll(newest.Names)}
		w.StateChanged = w.State.Findings.Put(f) || w.StateChanged
	}
	w.StateChanged = addReviewed(&w.State.Findings, cloneAll(candidates)) || w.StateChanged
}

// compareHidden returns the columns of a run that may have the values of hidden ones, except for the known. It sets w.Conflict if the
// table would show one of them.
func (w *Gatherer) compareHidden(last succession.Table, run shapeRun, known func(string) bool) (candidates []string) {
	m := w.Table
	shape := m.Columns.Spell(run.shape)
	now := succession.Named(shape.Names)
	// A column also moves to the end when a converted copy replaces it, but then the table has fewer columns than just before.
	now.Ordered = run.ordered && !w.SeveralSources() && len(now.Columns) >= len(last.Columns)
	mapping := succession.Columns(spelledLike(last, shape), now)
	for _, list := range w.hidingLists() {
		undecided := func(name string) bool { return !known(name) && !Reviewed(w.State.Findings, name) }
		exposed, from := mapping.Exposed(w.policyOf(list, shape, undecided))
		if len(exposed) > 0 {
			settings := m.Config.Settings(list.setting, strings.Join(slices.Concat(list.names, exposed), ","))
			w.Conflict = &Conflict{Repair: notice.Command(append([]string{"sluice", "connector", "put", m.Connector, "--patch"}, settings...)...),
				Text: fmt.Sprintf("The source column %s, which is listed in %s, may have been renamed to %s, so the table would expose its "+
					"values. The suggested fix hides the new names too. If one of them may be visible, remove it from the list once the table "+
					"has caught up, and rebuild the table.", strings.Join(from, ", "), list.setting, strings.Join(exposed, " or "))}
			return nil
		}
		all, _ := mapping.Exposed(succession.Policy{Hid: w.policyOf(list, shape, undecided).Hid, Shows: undecided})
		candidates = append(candidates, all...)
	}
	return candidates
}

// policyOf returns what a list hides in rows of a shape. Only the columns for which undecided holds count as shown.
func (w *Gatherer) policyOf(list hidingList, shape *connectors.Shape, undecided func(string) bool) succession.Policy {
	cols := w.Table.Columns
	list.names = slices.Concat(list.names, evolve.Parents(list.names)) // A column takes its hidden members to its new name.
	return succession.Policy{
		Hid: func(name string) bool { return cols.Calls(list.names, name, nil) },
		Shows: func(name string) bool {
			return undecided(name) && !cols.Calls(list.names, name, shape) && cols.Wants(name, shape)
		},
	}
}

// spelledLike returns a table whose names have the case that they have in a shape, since another case is no rename.
func spelledLike(t succession.Table, shape *connectors.Shape) succession.Table {
	t.Columns = slices.Clone(t.Columns)
	for i, c := range t.Columns {
		at := near.Index(shape.Names, c.Name)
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
