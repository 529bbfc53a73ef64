package checks

import (
	"fmt"
	"slices"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// With bronze, a rebuild restores the rows that another writer has taken, and the new table has no finding. A table without bronze counts
// them instead. If FSCK removes 100 rows and a reset then fetches 60, the notice stays for the other 40, even in a rebuilt table.
//
// Both are kept in the table's state: the finding, from which the notice is made, and the count, as memo.MissingRows.

const kindLostRows = "rows-lost"

// Loss is a commit by which another writer has taken rows from a table without bronze. As memo.MissingRows, it is the last of them, with
// the rows that are still missing from all.
type Loss struct {
	Version int64  `json:"version"`
	Cause   string `json:"cause"`
	// Rows is 0 if the log does not show their number.
	Rows int64 `json:"rows"`
}

func missingRows(l mergestate.Findings) Loss { return memo.Decode[Loss](l, memo.MissingRows, "") }

// LostRows returns the finding that another writer has taken rows or changes from the table.
func LostRows(cause string) mergestate.Finding {
	return mergestate.Finding{
		Kind: kindLostRows,
		Text: "Rows or changes that were already merged are missing from the table: " + cause + ". Only a rebuild restores them.",
	}
}

// NoteLosses adds some losses, oldest first, and reports whether that is a change. Each counts once, although every node finds it.
func NoteLosses(l *mergestate.Findings, losses []Loss) (changed bool) {
	for _, loss := range losses {
		if missing := missingRows(*l); loss.Version > missing.Version {
			loss.Rows += missing.Rows
			memo.MissingRows.Put(l, "", loss)
			l.Put(LostRows(loss.Cause))
			changed = true
		}
	}
	return changed
}

// InheritLosses passes the missing rows on to a table that is rebuilt from the remaining ones, and reports whether that is a change.
func InheritLosses(l *mergestate.Findings, old mergestate.Findings) bool {
	f, isOpen := old.Get(kindLostRows, "")
	if !isOpen {
		return false
	}

	changed := memo.MissingRows.Put(l, "", missingRows(old))
	return l.Put(f) || changed
}

// countRefetched subtracts the rows that a reset of the offsets brings back, which are the merge's Winners, in the commit that adds them.
func (wt *Watcher) countRefetched(w *decide.Work) {
	if _, isOpen := w.State.Findings.Get(kindLostRows, ""); !isOpen || !audit.Refetches(w) {
		return
	}

	missing := missingRows(w.State.Findings)
	missing.Rows = max(0, missing.Rows-int64(len(w.Winners)))
	markChanged(w, memo.MissingRows.Put(&w.State.Findings, "", missing))
	if missing.Rows == 0 {
		retract(w, kindLostRows)
	}
}

// describeLostRows advises a rebuild, or fetching the records from Kafka again if the table has no bronze and so is their only copy.
func (wt *Watcher) describeLostRows(f mergestate.Finding) (text, repair string) {
	s := wt.table.Current()
	if !advice.IsOnlyCopy(s) {
		repair = wt.rebuild()
		if f.Subject == "" {
			repair = notice.Advise(repair, "If the table's task has failed, restart it to merge new changes.")
		}
		return f.Text, repair
	}

	text = "Rows are missing from the table, because a RESTORE or FSCK has removed them."
	if missing := missingRows(wt.table.State.Findings); missing.Rows > 0 {
		text = fmt.Sprintf("The table is missing %d of its rows: %s.", missing.Rows, missing.Cause)
	}
	return text + " This notice stays until all rows are back.", notice.Advise(advice.Refetch(wt.table.Connector, s), advice.Fetches,
		advice.Backup(s), "To accept the loss instead: "+wt.dismiss(kindLostRows))
}

// ReportLostRows raises the notice of LostRows for a table that cannot be merged into any more.
func (wt *Watcher) ReportLostRows(cause string) {
	text, repair := wt.describeLostRows(LostRows(cause))
	key := notice.Key{Kind: kindLostRows, Table: wt.path}
	wt.reporter.Raise(notice.Notice{Key: key, Text: text, Repair: repair, Standing: true, Reopens: true})
}

// HasLostRows reports whether another writer has taken rows from a table, or release 0.10 has left it with wrong ones.
func HasLostRows(l mergestate.Findings) bool {
	return slices.ContainsFunc(l, func(f mergestate.Finding) bool { return f.Kind == kindLostRows })
}
