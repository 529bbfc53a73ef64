package checks

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

const kindOverwritten = "events-overwritten"

// checkAppends notes that events that never change go to a table with a key.
func (wt *Watcher) checkAppends(w *decide.Work) {
	m := wt.table
	if !w.Mapping.Appends || !m.Keyed() {
		retract(w, kindOverwritten)
		return
	}

	note(w, mergestate.Finding{
		Kind: kindOverwritten,
		Text: fmt.Sprintf("The mapping appends events, but the table has the key (%s), so each event replaces the previous one with the same "+
			"record key. A rebuild restores every event from bronze.", strings.Join(m.Keys, ", ")),
	})
}

// recheckAppends retracts the finding once the configuration says that the key is intended.
func (wt *Watcher) recheckAppends(context.Context) error {
	m := wt.table
	if _, ok := m.State.Findings.Get(kindOverwritten, ""); ok && !wt.appends {
		wt.appends = gather.New(m, wt.now()).Mapping.Appends
		if !wt.appends {
			m.Unsaved = m.State.Findings.Remove(kindOverwritten, "")
		}
	}
	return nil
}
