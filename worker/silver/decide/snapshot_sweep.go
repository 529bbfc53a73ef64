package decide

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/columnar"
	"sluice.io/sluice/worker/silver/fold"
	"sluice.io/sluice/worker/silver/gather"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/record"
	"sluice.io/sluice/worker/silver/replay"
	"sluice.io/sluice/worker/silver/state"
)

// detectLateSnapshots sets lateSnapshots from the sources of the events.
func (w *Work) detectLateSnapshots() {
	if w.Table.Sequenced() {
		return
	}
	var last *connectors.Source
	for i := range w.Events {
		if s := w.Events[i].Change.Source; s != last && s != nil {
			if last = s; !gather.CommitOrdered(s) {
				w.lateSnapshots = true
				return
			}
		}
	}
}

// sweepGhosts adds a delete, at the snapshot's position, for each ghost row. A ghost row is older than a complete snapshot, so the source
// no longer has it, although no delete arrived. Keys with a snapshot row in this merge are skipped. It must run before decideGroups.
func (w *Work) sweepGhosts(ctx context.Context) error {
	if w.Table.Delta == nil {
		return nil
	}
	for i := range w.sweeps {
		s := &w.sweeps[i]
		of := w.StateTruncate(s)
		byFile := rowSet{}
		w.Table.Index.All(func(e *index.Entry) bool {
			if e.File != index.Dead && !w.isTruncated(*e) && (e.Bound() || !w.inSnapshot(e.Hash, of)) {
				if v := index.Judge(*e, s.Stamp); v == index.Newer || v == index.Unsure {
					byFile.add(e.File, e.Position())
				}
			}
			return true
		})
		n := 0
		for _, o := range slices.Sorted(maps.Keys(byFile)) {
			k, err := w.sweepFile(ctx, s, o, byFile[o])
			if err != nil {
				return fmt.Errorf("sweep ghost rows: %w", err)
			}
			n += k
		}
		// A row that an insert shadowed, and that was gone by the time of the snapshot, no longer shares the key.
		for _, h := range w.sharedKeys() {
			c := w.markReplayed(h)
			c.extra = append(c.extra, w.TruncateEvent(of))
		}
		if n > 0 {
			w.Table.Log.Info("rows that a complete snapshot did not bring are gone from the source", "keys", n,
				"snapshot", s.Change.Record.EventID())
		}
	}
	return nil
}

// maxElsewhere limits the ghost rows that one merge stores as possibly moved to another key.
const maxElsewhere = 1 << 14

// ghostEnd returns the delete for a ghost row.
func (w *Work) ghostEnd(s *state.Truncate) *replay.Event {
	gone := &replay.Event{Event: fold.Event{Stamp: s.Stamp, Op: connectors.Delete}}
	if s.Loose && w.elsewhere < maxElsewhere {
		gone.To = fold.Elsewhere
		w.elsewhere++
	}
	return gone
}

// endLate handles a late event that is older than the complete snapshot s. If a key change after the snapshot may need its row, the row
// is ended and stored just as if the event had been on time (D7). Otherwise endLate returns false, and the event can be dropped.
func (w *Work) endLate(e *gather.Event, s *state.Truncate) bool {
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
func (w *Work) inSnapshot(h fold.Hash, s *state.Truncate) bool {
	gi := w.findGroup(h)
	if gi < 0 {
		return false
	}
	for i := w.Groups[gi].head; i >= 0; i = w.Events[i].Next {
		if e := &w.Events[i]; e.Op == connectors.Read && e.Stamp.Pos != "" &&
			(s.Has(e.Stamp) || !w.Table.History() && fold.Compare(e.Stamp, s.Stamp) >= 0) {
			return true
		}
	}
	return false
}

// sweepFile adds deletes for the ghosts among the given rows of a file, and returns their number. It reads each row's source table, exact
// stamp and commit time. If positions do not follow commits, the time shows whether the row is newer than the snapshot.
func (w *Work) sweepFile(ctx context.Context, s *gather.Truncate, o uint32, bits *roaring64.Bitmap) (int, error) {
	f := w.Table.Index.File(o)
	rows := make([]int64, 0, bits.GetCardinality())
	for it := bits.Iterator(); it.HasNext(); {
		rows = append(rows, int64(it.Next()))
	}
	sch := w.Table.Snap.Schema()
	r := record.NewKeyReader(sch, w.Table.Identity())
	k := len(r.Columns)
	cols := append(r.Columns, provenanceColumns(sch)...)
	rec, err := w.Table.Files().ReadRows(ctx, f.Path, cols, sch, rows)
	if err != nil {
		return 0, err
	}
	defer rec.Release()
	n := 0
	of := w.StateTruncate(s)
	for i, row := range rows {
		key, err := r.Key(columnar.Batch{Record: rec}, i)
		if err != nil {
			return n, fmt.Errorf("row %d of %s: %w", row, f.Path, err)
		}
		topic, table, ts := provenance(rec.Columns()[k:len(cols)], i)
		if key.Stamp.Pos == "" || fold.Compare(s.Stamp, key.Stamp) <= 0 || !w.OfRows(of, topic, table) || !of.Takes(key.Stamp, ts) ||
			w.inSnapshot(key.Hash, of) {
			continue
		}
		n++
		gone := w.ghostEnd(of)
		if w.Table.Soft() {
			gone.Image = &fold.Image{Meta: fold.Meta{Op: 'd', TsUs: gather.Micros(s.Change), EventID: s.Change.Record.EventID()}}
		}
		c := w.markReplayed(key.Hash)
		c.extra = append(c.extra, gone)
	}
	return n, nil
}
