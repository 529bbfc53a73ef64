package gather

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/table/memo"
)

// Some producers leave columns out of a database's rows: DMS those that are NULL, and GoldenGate those that are unchanged. Flattened events
// may do so too. A missing column proves nothing there, so a column is held only if a row brings a name that no row has had, and a hidden
// column is neither in that row nor in a later one.

// Under seenSubject, memo.SparseColumns has all names that such rows have had, and under recentSubject those since the last new one.
const seenSubject, recentSubject = "seen", "recent"

// maxSparseColumns limits the names that are remembered. No relational database allows more columns.
const maxSparseColumns = 4096

// Observe returns a source table with some columns.
func Observe(s *connectors.Source, columns []string) succession.Observed {
	return succession.Observed{Schema: s.DB + "." + s.Schema, Name: s.Table, Columns: columns}
}

// checkSparse is CheckHidden for the rows for which Sparse holds.
func (g *Gatherer) checkSparse() {
	sightings := slices.DeleteFunc(g.Sightings(), func(x Sighting) bool { return !cdc.Sparse(x.Change) })
	if len(sightings) == 0 {
		return
	}

	cols := g.Table.Columns
	seen, recent := g.sparseNames(seenSubject), g.sparseNames(recentSubject)
	var reviewed []string
	for _, x := range sightings {
		names := cols.Spell(x.Change.After.Shape).Names
		known := func(name string) bool { return slices.Contains(seen, name) }
		bringsName := slices.ContainsFunc(names, func(name string) bool { return !known(name) })
		loads := x.Change.Source.Connector == "dms" && x.Change.Op == connectors.Read // its rows are still showing which columns there are
		if bringsName && !loads {
			kept := slices.DeleteFunc(slices.Clone(recent), func(name string) bool { return !g.sightedSince(sightings, name, x.FirstUs) })
			mapping := succession.Columns(succession.Named(recent), succession.Named(appendNew(slices.Clone(kept), names...)))
			topic := x.Change.Record.Topic
			run := shapeStreak{shape: x.Change.After.Shape, topic: topic, transformed: hiding.ByTransforms(g.Table.Config, topic)}
			reviewed = append(reviewed, g.checkMapping(mapping, run, seen, known)...)
			recent = kept
		}

		seen = appendNew(seen, names...)
		recent = appendNew(recent, names...)
	}

	g.putSparseNames(seenSubject, seen)
	g.putSparseNames(recentSubject, recent)
	g.StateChanged = addReviewed(&g.State.Findings, reviewed) || g.StateChanged
}

// sightedSince reports whether a row that is newer than us has a column.
func (g *Gatherer) sightedSince(sightings []Sighting, name string, us int64) bool {
	return slices.ContainsFunc(sightings, func(x Sighting) bool {
		return x.LastUs > us && g.Table.Columns.Spell(x.Change.After.Shape).Index(name) >= 0
	})
}

// sparseNames returns the names of a subject of memo.SparseColumns. A table that has not recorded any begins with its own columns.
func (g *Gatherer) sparseNames(subject string) (names []string) {
	if memo.Has(g.State.Findings, memo.SparseColumns, subject) {
		return slices.Clone(memo.SparseColumns.Get(g.State.Findings, subject))
	}
	m := g.Table
	for _, c := range m.Columns.Source {
		if m.Snap != nil && c.At < len(m.Snap.Schema().Fields) {
			names = append(names, c.Source)
		}
	}

	return names
}

func (g *Gatherer) putSparseNames(subject string, names []string) {
	names = cloneAll(names[:min(len(names), maxSparseColumns)])
	slices.Sort(names)
	g.StateChanged = memo.SparseColumns.Put(&g.State.Findings, subject, names) || g.StateChanged
}
