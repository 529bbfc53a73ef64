package decide

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// detectLateSnapshots sets lateSnapshots from the sources of the events.
func (w *Work) detectLateSnapshots() {
	if w.Table.Sequenced() {
		return
	}

	var last *connectors.Source
	for i := range w.Events {
		if s := w.Events[i].Prototype().Source; s != last && s != nil {
			last = s
			if gather.ReadsLate(w.Peek(&w.Events[i])) {
				w.lateSnapshots = true
				return
			}
		}
	}
}

// sweepGhosts adds a delete, at the snapshot's position, for each ghost row. A ghost row is older than a complete snapshot, so the source
// no longer has it, although no delete arrived. Keys with a snapshot row in this merge are skipped. It must run before decideGroups.
func (w *Work) sweepGhosts(ctx context.Context) error {
	w.sweepEvents()
	if w.Table.Delta == nil {
		return nil
	}

	for i := range w.sweeps {
		s := &w.sweeps[i]
		of := w.StateTruncate(s)
		byFile := rowSet{}
		w.Table.Index.All(func(e *index.Entry) bool {
			if e.File != index.Dead && isOlder(*e, s.Stamp) && !w.isTruncated(*e) && !w.inSnapshot(e.Hash, of) {
				byFile.add(e.File, e.Position())
			}
			return true
		})

		// The index has neither the source table nor the commit time, which decides if positions do not follow commits.
		n := 0
		if err := w.eachKey(ctx, byFile, func(k *record.Key) {
			if k.Stamp.Pos == "" || !w.takes(of, k) || w.inSnapshot(k.Hash, of) {
				return
			}
			n++
			w.endGhost(k.Hash, s, of)
		}); err != nil {
			return fmt.Errorf("sweep ghost rows: %w", err)
		}

		// A row that an insert shadowed, and that was gone by the time of the snapshot, no longer shares the key.
		for _, h := range w.sharedKeys() {
			c := w.markReplayed(h)
			c.extra = append(c.extra, w.TruncateEvent(of))
		}
		if n > 0 {
			w.warnOfSweep(s, int64(n))
		}
	}

	return nil
}

// endGhost adds the delete of a key that the snapshot with this end lacks, unless the key has it already.
func (w *Work) endGhost(h fold.Hash, end *gather.Truncate, of *mergestate.Truncate) {
	c := w.markReplayed(h)
	if w.Table.Soft() && slices.ContainsFunc(c.extra, func(x *replay.Event) bool { return x.Stamp == of.Stamp }) {
		return
	}
	gone := w.ghostEnd(of)
	if w.Table.Soft() {
		gone.Image = &fold.Image{Meta: fold.Meta{Op: 'd', TsUs: gather.Micros(end.Change), EventID: end.Change.Record.EventID()}}
	}
	c.extra = append(c.extra, gone)
}

// sweepsSoftly reports whether t is the end of a snapshot in this merge, and deletes are soft. The older events of the merge then still
// count, since their rows stay as deleted ones, just as if they had been stored before (D7). A rebuild has many of them.
func (w *Work) sweepsSoftly(t *mergestate.Truncate) bool {
	return w.Table.Soft() && t.Snapshot && slices.ContainsFunc(w.sweeps, func(s gather.Truncate) bool { return s.Stamp == t.Stamp })
}

// sweepEvents is sweepGhosts for the rows that such older events bring.
func (w *Work) sweepEvents() {
	for i := 0; w.Table.Soft() && i < len(w.sweeps); i++ {
		end := &w.sweeps[i]
		of := w.StateTruncate(end)
		for k := range w.Events {
			e := &w.Events[k]
			older := !e.Drop && e.Stamp.Pos != "" && fold.Compare(e.Stamp, of.Stamp) < 0
			if older && w.OfChange(of, e.Prototype()) && of.Takes(e.Stamp, gather.Micros(w.Peek(e))) && !w.inSnapshot(e.Hash, of) {
				w.endGhost(e.Hash, end, of)
			}
		}
	}
}

// warnOfSweep logs that the end of a snapshot removes rows. Nothing shows whether the snapshot had a filter.
func (w *Work) warnOfSweep(end *gather.Truncate, rows int64) {
	if at := string(end.Change.Position); logpos.Is(at) || logpos.IsEnd(at) { // Sluice's sources copy whole tables
		w.Table.Log.Info("removed rows that the database no longer has", "rows", rows, "snapshot", end.Change.Record.EventID())
		return
	}
	w.Table.Log.Warn("removed rows that a snapshot does not contain; if the snapshot had a filter, get them back with a snapshot of the "+
		"whole table, or run: "+w.Table.Rebuild("silver.snapshot.sweep", "false"), "rows", rows, "snapshot", end.Change.Record.EventID())
}

// maxElsewhere limits the ghost rows that one merge stores as possibly moved to another key.
const maxElsewhere = 1 << 14

// ghostEnd returns the delete for a ghost row.
func (w *Work) ghostEnd(s *mergestate.Truncate) *replay.Event {
	gone := &replay.Event{Stamp: s.Stamp, Op: connectors.Delete}
	if s.Loose && w.elsewhere < maxElsewhere {
		gone.To = fold.Elsewhere
		w.elsewhere++
	}
	return gone
}

// endLate handles a late event that is older than the complete snapshot s. If a key change after the snapshot may need its row, the row
// is ended and stored just as if the event had been on time (D7). Otherwise endLate returns false, and the event can be dropped.
func (w *Work) endLate(e *gather.Event, s *mergestate.Truncate) bool {
	if !s.Loose || e.Stamp.Epoch != s.Stamp.Epoch || !w.Table.Keyed() || w.Table.Soft() || w.elsewhere >= maxElsewhere {
		return false
	}
	c := w.markReplayed(e.Hash)
	if !slices.ContainsFunc(c.extra, func(x *replay.Event) bool { return x.Stamp == s.Stamp }) {
		c.extra = append(c.extra, w.ghostEnd(s))
	}
	return true
}

// inSnapshot reports whether this merge has a row of the snapshot for the key. In a table of current rows, a later snapshot also counts.
func (w *Work) inSnapshot(h fold.Hash, s *mergestate.Truncate) bool {
	groupIndex := w.findGroup(h)
	if groupIndex < 0 {
		return false
	}

	for i := w.Groups[groupIndex].head; i >= 0; i = w.Events[i].Next {
		if e := &w.Events[i]; e.Op == connectors.Read && e.Stamp.Pos != "" &&
			(s.Has(e.Stamp) || (!w.Table.History() && fold.Compare(e.Stamp, s.Stamp) >= 0)) {
			return true
		}
	}

	return false
}
