package checks

import (
	"cmp"
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A migration changes rows without events, so the rows that are older than it may be wrong. Their notice stands only while such a row
// exists, whether updates, deletes, a snapshot or a rebuild have replaced the others. A rebuild that reproduces them does not end it.

// subjectReplaced is the prefix of the alteration behind a finding of kindRenamed.
const subjectReplaced = "="

// alteration is a change of a source column that has raised a notice about older rows.
type alteration struct {
	// Subject, Text and Repair are those of its notice of kindChanged. A replaced column has only a Subject.
	Subject string `json:"subject"`
	Text    string `json:"text,omitempty"`
	Repair  string `json:"repair,omitempty"`
	// Snapshot has the lines that say how to request a snapshot, if the notice advises one.
	Snapshot string `json:"snapshot,omitempty"`
	// NewColumn is a column that exactly the later events have. If there is none, they are known by Us and Position, which are those of the
	// first event that showed the change.
	NewColumn string `json:"new_column,omitempty"`
	Us        int64  `json:"us"`
	Position  []byte `json:"position,omitempty"`
	// Since is the lowest sequence among the later events that this table has merged.
	Since []byte    `json:"since,omitempty"`
	Rows  rowsState `json:"rows"`
}

// rowsState says what is known about the rows that are older than an alteration.
type rowsState string

const (
	rowsMayRemain rowsState = "may-remain"
	rowsGone      rowsState = "gone"    // until a lagging partition brings another
	rowsOmitted   rowsState = "omitted" // an update has left out a large value, so newer rows may be wrong too
	rowsResent    rowsState = "resent"  // a complete snapshot has replaced them
)

func (a alteration) isOpen() bool { return a.Rows == rowsMayRemain || a.Rows == rowsOmitted }

// precedes reports whether a change of a row has come after the alteration.
func (a alteration) precedes(c *connectors.Change) bool {
	if a.NewColumn != "" {
		return c.After.Shape.Index(a.NewColumn) >= 0
	}

	us := eventTime(c)
	return us > a.Us || (us == a.Us && string(c.Position) >= string(a.Position))
}

// olderThan returns a function that reports whether a stamp is below a sequence. All stamps are if that is empty.
func olderThan(sequence []byte) func(fold.Stamp) bool {
	since, err := fold.Parse(string(sequence))
	if err != nil {
		since = fold.Stamp{}
	}
	return func(at fold.Stamp) bool { return since.Pos == "" || at.Pos == "" || fold.Compare(at, since) < 0 }
}

// eventTime returns the time of a change in microseconds. Some connectors give the rows of a snapshot the database's local time, which
// may be hours ahead.
func eventTime(c *connectors.Change) int64 {
	if c.Op == connectors.Read && c.CaptureTsNs != 0 {
		return min(gather.Micros(c), c.CaptureTsNs/1000)
	}
	return gather.Micros(c)
}

func (wt *Watcher) alterationsIn(findings mergestate.Findings) []alteration {
	return slices.Clone(wt.alterations.Get(findings, memo.Alterations))
}

// noteAlteration begins to follow the rows that are older than a change, about which n is the notice.
func (wt *Watcher) noteAlteration(w *decide.Work, c drift.Change, n notice.Notice) {
	if c.First == nil || !altersSilently(gather.Sighting{Change: c.First}) || wt.table.Config.Appends() {
		return
	}

	a := alteration{
		Subject:  n.Subject,
		Text:     n.Text,
		Repair:   n.Repair,
		Us:       eventTime(c.First),
		Position: []byte(c.First.Position),
		Rows:     rowsMayRemain,
	}
	if c.Kind == drift.Replaced || (c.Kind == drift.Added && !c.Again) {
		a.NewColumn = c.Column
	}
	if c.Kind != drift.Replaced {
		a.Snapshot = audit.SnapshotAdvice(w.Table.Config, c.First.Source)
	}

	all := wt.alterationsIn(w.State.Findings)
	i := slices.IndexFunc(all, func(o alteration) bool { return o.Subject == a.Subject })
	if i < 0 {
		all = append(all, a)
	} else if all[i].Us <= a.Us { // A rebuild may have inherited a later one.
		all[i] = a
	}
	markChanged(w, memo.Alterations.Put(&w.State.Findings, "", all))
}

// forgetAlterations stops following the older values of a column that the source has dropped.
func (wt *Watcher) forgetAlterations(w *decide.Work, column string) {
	isOfColumn := func(a alteration) bool { return a.Subject == subjectAdded+column || a.Subject == subjectRetyped+column }
	if all := wt.alterationsIn(w.State.Findings); slices.ContainsFunc(all, isOfColumn) {
		markChanged(w, memo.Alterations.Put(&w.State.Findings, "", slices.DeleteFunc(all, isOfColumn)))
	}
}

// followAlterations records what a merge means for the older rows. shown reports whether readers see the table.
func (wt *Watcher) followAlterations(w *decide.Work, shown bool) {
	all := wt.alterationsIn(w.State.Findings)
	if len(all) == 0 || !wt.hasOneLog(w.State) {
		return
	}

	hasChanged := false
	for i, before := range all {
		a := &all[i]
		a.lowerSince(w)
		a.Rows = a.rowsAfter(w)
		hasChanged = hasChanged || a.Rows != before.Rows || !slices.Equal(a.Since, before.Since)

		if shown && a.isOpen() && !before.isOpen() && a.Text != "" {
			wt.reporter.Raise(notice.Notice{Key: wt.changeKey(a.Subject), Reopens: true, Text: a.Text, Repair: a.Repair})
		}
	}

	if hasChanged {
		markChanged(w, memo.Alterations.Put(&w.State.Findings, "", all))
	}
}

// hasOneLog reports whether the stamps of all rows are positions in the log of one source table.
func (wt *Watcher) hasOneLog(s *mergestate.State) bool {
	g := gather.Gatherer{Table: wt.table, State: s}
	return !wt.table.Sequenced() && !g.SeveralSources()
}

func (a *alteration) lowerSince(w *decide.Work) {
	isOlder := olderThan(a.Since)
	for i := range w.Events {
		e := &w.Events[i]
		if e.Stamp.Pos != "" && isOlder(e.Stamp) && a.precedes(w.Peek(e)) {
			a.Since = e.Stamp.Append(nil)
			isOlder = olderThan(a.Since)
		}
	}
}

// rowsAfter returns the state of the older rows after a merge.
func (a alteration) rowsAfter(w *decide.Work) rowsState {
	resends := func(end gather.Truncate) bool { return !end.Change.After.IsZero() && a.precedes(end.Change) }
	if slices.ContainsFunc(w.Ends, resends) || slices.ContainsFunc(w.Truncates, resends) {
		return rowsResent
	}

	isOlder := olderThan(a.Since)
	switch a.Rows {
	case rowsMayRemain:
		column := w.Table.Columns.BySource(cmp.Or(a.NewColumn, a.Subject[1:]))
		carriesOldValue := func(row decide.Winner) bool {
			return row.Image != nil && !isOlder(row.Stamp) && isOlder(row.Image.StampAt(column))
		}
		if slices.ContainsFunc(w.Winners, carriesOldValue) {
			return rowsOmitted
		}
	case rowsGone:
		isLate := func(row decide.Winner) bool { return isOlder(row.Stamp) && (row.Life == nil || !row.Life.Ended) }
		if slices.ContainsFunc(w.Winners, isLate) {
			return rowsMayRemain
		}
	}

	return a.Rows
}

// AfterMerge keeps Report from raising a notice about older rows that the same merge has replaced.
func (wt *Watcher) AfterMerge(ctx context.Context) {
	if err := wt.settleAlterations(ctx); err != nil {
		wt.table.Log.Debug("cannot look for rows that are older than a change of columns", "error", err)
	}
}

// settleAlterations ends the notices about older rows of which none is left.
func (wt *Watcher) settleAlterations(ctx context.Context) error {
	m := wt.table
	wt.oldest.isUnfinished = false
	all := wt.alterationsIn(m.State.Findings)
	isShown := m.Delta != nil && m.Path == wt.path
	isPending := func(a alteration) bool { return a.Rows == rowsMayRemain || a.Rows == rowsResent }
	isSuspended := m.Index == nil // Then no row has changed since the last search.
	if !isShown || isSuspended || !slices.ContainsFunc(all, isPending) || !wt.hasOneLog(m.State) {
		return nil
	}

	for i, a := range all {
		if a.Rows == rowsResent {
			wt.reporter.Clear(wt.changeKey(a.Subject))
		}
		if a.Rows != rowsMayRemain {
			continue
		}

		remain, err := wt.oldest.mayHave(ctx, m, olderThan(a.Since), wt.now)
		if err != nil {
			return err
		}
		if !remain {
			all[i].Rows = rowsGone
			wt.reporter.Clear(wt.changeKey(a.Subject))
		}
	}

	all = slices.DeleteFunc(all, func(a alteration) bool { return a.Rows == rowsResent })
	m.Unsaved = memo.Alterations.Put(&m.State.Findings, "", all) || m.Unsaved
	return nil
}

// isFilled reports whether a finding of kindRenamed needs no attention, because all rows have been written with the new column.
func (wt *Watcher) isFilled(f mergestate.Finding) bool {
	isSettled := func(a alteration) bool { return a.Subject == subjectReplaced+f.Subject && !a.isOpen() }
	return slices.ContainsFunc(wt.alterationsIn(wt.table.State.Findings), isSettled) && !wt.needsJoin(f.Subject, f.Values[0])
}

// InheritAlterations lets a rebuilt table decide about the notices of the old one. It may not see their causes itself, if its properties
// convert the older events or leave them out.
func InheritAlterations(t *known.Table, old mergestate.Findings) {
	all := memo.Decode[[]alteration](old, memo.Alterations, "")
	if len(all) == 0 || memo.Has(t.State.Findings, memo.Alterations, "") {
		return
	}

	for i := range all {
		all[i].Since = nil // The new table may count its epochs differently.
		all[i].Rows = rowsMayRemain
	}
	t.Unsaved = memo.Alterations.Put(&t.State.Findings, "", all) || t.Unsaved
}
