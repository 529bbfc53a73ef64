package decide

import (
	"slices"

	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A complete snapshot removes the current rows that it does not contain. Its end, a flag on its last row, arrives in one partition while
// others may still have snapshot rows to deliver. The end therefore takes effect when all partitions have reached it, or after
// Maintenance.SnapshotWait, because an idle partition never shows that it is done.

// endSnapshots applies the snapshot ends, new or waiting, that are due. The others wait in the state.
func (w *Work) endSnapshots() {
	waits := w.State.Waits
	w.State.Waits = nil
	for _, x := range waits {
		w.endOrWait(x)
	}
	w.Ended = len(w.State.Waits) < len(waits)

	for _, e := range w.Ends {
		if !slices.ContainsFunc(w.State.Waits, func(x mergestate.Wait) bool {
			return fold.Compare(x.Stamp, e.Stamp) == 0 && sameTable(&x.End, e.Change)
		}) {
			w.endOrWait(mergestate.NewWait(e.Change, e.Stamp, w.NowMs))
		}
	}

	w.StateChanged = w.StateChanged || w.Ended || len(w.State.Waits) > len(waits)
}

func (w *Work) endOrWait(x mergestate.Wait) {
	start, isCertain := w.SnapshotStart(x.End.Record, x.Stamp)
	awaited := x.Stamp
	if isCertain {
		awaited = start
	}

	if !w.Table.Due(&x, w.NowMs) && !w.State.Lineages.Past(x.End.Record.Topic, gather.LogName(&x.End), awaited) {
		w.State.Waits = append(w.State.Waits, x)
		return
	}

	// Anything below the snapshot's first rows is older, in every partition. The deletes sort directly below them, so snapshot rows that
	// arrive later still win.
	w.SettleSnapshot(x.End.Record)
	end := gather.Truncate{Change: &x.End, Stamp: start, After: len(w.Events)}
	if w.sweepsGhosts() {
		w.sweeps = append(w.sweeps, end)
	} else {
		w.Truncates = append(w.Truncates, end)
	}
}
