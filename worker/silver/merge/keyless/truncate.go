package keyless

import (
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Truncated describes the rows that the truncates of a merge end.
type Truncated struct {
	// Any is set if they may end rows in a table of current rows. Row reports whether they end a given one.
	Any bool
	Row func(index.Entry) bool

	rows     []index.Entry // in a history, the current versions
	contents []fold.Hash   // in a history, the contents of versions that had already ended
}

// Add records a version that a truncate ends.
func (t *Truncated) Add(k *record.Key, file uint32) {
	if k.Ended { // by a removal newer than the truncate, which must now match another row
		t.contents = append(t.contents, k.Hash)
		return
	}
	t.rows = append(t.rows, index.At(k.Hash, k.Stamp, file, k.Row, k.Carried))
}

// findTruncates finds the truncates of a history.
func (m *merge) findTruncates() {
	m.isTruncate = map[fold.Seq]bool{}
	for i := range m.State.Truncates {
		t := &m.State.Truncates[i]
		m.isTruncate[t.Stamp.Seq()] = true
		takes := func(r *row) bool { // rows that were not read survived it
			return r.image != nil && m.OfRow(t, r.image) && t.Takes(r.at, r.image.Meta.TsUs)
		}
		m.truncates = append(m.truncates, step{at: t.Stamp, us: t.Us, row: none, removal: none, truncate: takes})
	}
}

// truncatedSince reports whether a truncate of a history is newer than an event of its source table.
func (m *merge) truncatedSince(e *gather.Event) bool {
	return m.Table.History() && slices.ContainsFunc(m.State.Truncates, func(t mergestate.Truncate) bool {
		return m.OfChange(&t, e.Prototype()) && fold.Compare(e.Stamp, t.Stamp) < 0
	})
}

// lastTruncate returns the newest truncate of the content's source table. Without events, that table is known only if it is the only one.
func (m *merge) lastTruncate(c *content) (at fold.Stamp, found bool) {
	if len(c.events) == 0 && !m.oneSource() {
		return at, false
	}
	for i := range m.State.Truncates {
		t := &m.State.Truncates[i]
		if (len(c.events) == 0 || m.OfChange(t, c.events[0].Unpack())) && (!found || fold.Compare(at, t.Stamp) < 0) {
			at, found = t.Stamp, true
		}
	}

	return at, found
}

// oneSource reports whether all rows and truncates belong to one source table.
func (m *merge) oneSource() bool {
	return !m.SeveralSources() && len(m.State.Topics) > 0 && !slices.ContainsFunc(m.State.Truncates, func(t mergestate.Truncate) bool {
		return !m.OfRows(&t, m.State.Topics[0].Name, "")
	})
}

// release marks for a full replay the contents, in a table of current rows, with removals newer than a truncate of this
// merge. A removal that matched a truncated row must match another. The index does not record the source table of a
// removal, so with several source tables the matches stay.
func (m *merge) release() {
	if len(m.State.Truncates) == 0 || !m.oneSource() {
		return
	}

	x := m.Table.Index
	var contents []fold.Hash
	x.All(func(e *index.Entry) bool {
		if e.File == index.Dead && slices.ContainsFunc(m.Truncates, func(t gather.Truncate) bool {
			prefix, _ := index.Mark(t.Stamp)
			return t.Stamp.Pos != "" && e.Prefix >= prefix && fold.Compare(x.Tombstone(*e).Stamp, t.Stamp) > 0
		}) {
			contents = append(contents, e.Hash)
		}
		return true
	})
	m.markAll(contents)
}
