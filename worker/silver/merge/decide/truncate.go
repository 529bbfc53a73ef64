package decide

import (
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// applyTruncates adds this merge's truncates to the state, and drops the events that a new or stored truncate supersedes.
func (w *Work) applyTruncates() {
	for i := range w.Truncates {
		t := &w.Truncates[i]
		if t.Stamp.Pos == "" {
			w.dropPreceding(t)
			continue
		}
		w.putTruncate(w.StateTruncate(t))
	}

	for i := range w.sweeps {
		// A late change that is older than a complete snapshot is either in it or obsolete.
		w.putTruncate(w.StateTruncate(&w.sweeps[i]))
	}

	// A history drops no event for its position: an older one still becomes a version, which the truncate ends.
	if len(w.State.Truncates) == 0 || w.Table.History() {
		return
	}

	for i := range w.Events {
		e := &w.Events[i]
		if e.Drop || e.Stamp.Pos == "" {
			continue
		}

		for k := range w.State.Truncates {
			t := &w.State.Truncates[k]
			if fold.Compare(e.Stamp, t.Stamp) < 0 && w.OfChange(t, e.Prototype()) && t.Takes(e.Stamp, gather.Micros(w.Peek(e))) {
				e.Drop = e.Drop || (!w.sweepsSoftly(t) && !w.endLate(e, t))
			}
		}
	}
}

// dropPreceding drops the events that came before a truncate without a position. Such a truncate cannot be kept for late events.
func (w *Work) dropPreceding(t *gather.Truncate) {
	for k := range w.Events {
		e := &w.Events[k]
		precedes := k < t.After
		if w.isTimed(t) && !inPartitionOf(t, e.Stamp) {
			precedes = gather.Micros(w.Peek(e)) < gather.Micros(t.Change)
		}
		e.Drop = e.Drop || (precedes && sameTable(e.Prototype(), t.Change))
	}
}

// isTimed reports whether commit times say what came before a truncate in other partitions than its own. Under silver.sequence.by, rows
// do not store their log positions. Equal times count as later, because a transaction often fills the table again.
func (w *Work) isTimed(t *gather.Truncate) bool {
	return w.Table.Sequenced() && !w.Table.History() && t.Change.SourceTsNs != 0
}

func inPartitionOf(t *gather.Truncate, at fold.Stamp) bool {
	return at.Part&fold.PartitionMask == t.Stamp.Part&fold.PartitionMask
}

// sameTable reports whether a change is from the source table of a truncate. A truncate that names no table stands for its topic.
func sameTable(c, truncate *connectors.Change) bool {
	a, b := c.Source, truncate.Source
	if b != nil && b.Table == "" {
		return c.Record.Topic == truncate.Record.Topic
	}
	return a == b || a == nil || b == nil || record.TableKey(a) == record.TableKey(b)
}

func (w *Work) putTruncate(t *mergestate.Truncate) {
	for k := range w.State.Truncates {
		s := &w.State.Truncates[k]
		if !gather.OfTable(s, t.Table, t.Topic) || s.Snapshot != t.Snapshot {
			continue
		}

		switch is := fold.Compare(s.Stamp, t.Stamp); {
		case is == 0:
			return
		case !w.Table.History(): // a history keeps every truncate
			if is < 0 {
				*s, w.StateChanged = *t, true
			}
			return
		}
	}

	w.State.Truncates = append(w.State.Truncates, *t)
	w.StateChanged = true
}

// isTruncated reports whether a truncate of this merge removes the row.
func (w *Work) isTruncated(e index.Entry) bool {
	b := w.truncatedRows[e.File]
	return b != nil && b.Contains(uint64(e.Position()))
}

// findTruncated finds the rows that this merge's truncates end, from the index if possible and otherwise by scanning the table. A
// truncate ends only the rows of its own source table.
func (w *Work) findTruncated(ctx context.Context) error {
	if len(w.Truncates) == 0 {
		return nil
	}
	if w.Table.History() {
		return w.truncateHistory(ctx)
	}

	w.truncatedRows = rowSet{}
	if w.Table.Snap == nil {
		return nil // a truncate before the first row: there is no table yet
	}

	if !w.truncatesWholeTable() || !w.truncateByIndex() {
		clear(w.truncatedRows) // truncateByIndex may have given up halfway
		if err := w.truncateByScan(ctx); err != nil {
			return err
		}
	}

	w.removeTruncated()
	if w.Table.Keyed() {
		w.replayTruncates()
		return nil
	}
	w.truncated.Any = true // removals may have to be matched again
	return nil
}

// removeTruncated marks the truncated rows for removal. Only entries in memory are listed, since those in runs go with their rows.
func (w *Work) removeTruncated() {
	x := w.Table.Index
	for o, rows := range w.truncatedRows {
		live := rows.Clone()
		if deleted := x.File(o).Deleted; deleted != nil {
			live.AndNot(deleted)
		}
		if live.IsEmpty() {
			continue
		}

		w.Counts.Deleted += int(live.GetCardinality())
		if before := w.Gone[o]; before != nil {
			live.Or(before)
		}
		w.Gone[o] = live
	}

	x.Table.All(func(e *index.Entry) bool {
		if !e.Gone() && w.isTruncated(*e) {
			w.TruncatedEntries = append(w.TruncatedEntries, *e)
		}
		return true
	})
}

// replayTruncates adds the truncates to the replay of keys whose rows depend on something older: carried values, or a shadowed row.
func (w *Work) replayTruncates() {
	hashes := w.sharedKeys()
	w.Table.Index.All(func(e *index.Entry) bool {
		if e.Carried() && !w.isTruncated(*e) {
			hashes = append(hashes, e.Hash)
		}
		return true
	})
	slices.SortFunc(hashes, fold.ByHash)

	for _, h := range slices.Compact(hashes) {
		for i := range w.Truncates {
			t := &w.Truncates[i]
			if t.Stamp.Pos == "" {
				continue
			}
			c := w.markReplayed(h)
			c.extra = append(c.extra, w.TruncateEvent(w.StateTruncate(t)))
		}
	}
}

// truncatesWholeTable reports whether each truncate of this merge applies to the source table of every row, whatever its commit time.
func (w *Work) truncatesWholeTable() bool {
	if w.SeveralSources() {
		return false
	}
	for i := range w.Truncates {
		t := w.StateTruncate(&w.Truncates[i])
		if t.Loose || t.Stamp.Epoch > fold.FirstEpoch || w.isTimed(&w.Truncates[i]) || !w.OfRows(t, w.State.Topics[0].Name, "") {
			return false
		}
	}

	return true
}

func (w *Work) truncateByIndex() bool {
	sure := true
	w.Table.Index.All(func(e *index.Entry) bool {
		if e.Gone() {
			return true
		}

		for i := range w.Truncates {
			t := w.Truncates[i].Stamp
			v := index.Newer
			if t.Pos != "" {
				v = index.Judge(*e, t)
			}

			switch v {
			case index.Newer:
				w.truncatedRows.add(e.File, e.Position())
			case index.Unsure:
				sure = false
				return false
			}
		}

		return true
	})
	return sure
}

// stateTruncates returns the truncates of this merge in the form that the state keeps.
func (w *Work) stateTruncates() []*mergestate.Truncate {
	out := make([]*mergestate.Truncate, len(w.Truncates))
	for i := range out {
		out[i] = w.StateTruncate(&w.Truncates[i])
	}
	return out
}

// truncateByScan finds the truncated rows by reading the key and origin of every row.
func (w *Work) truncateByScan(ctx context.Context) error {
	r, truncates := w.keyReader(), w.stateTruncates()
	for _, o := range w.Table.IndexedFiles() {
		if err := w.Table.Files().Keys(ctx, r, w.Table.Index.File(o).Path, nil, func(k *record.Key) error {
			for i, t := range truncates {
				isLater := w.isTimed(&w.Truncates[i]) && !inPartitionOf(&w.Truncates[i], k.Stamp) && k.Us >= t.Us
				if !isLater && (w.takes(t, k) || (t.Stamp.Pos == "" && w.OfRows(t, k.Topic, k.Source))) {
					w.truncatedRows.add(o, k.Row)
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}

	return nil
}

// takes reports whether a truncate or a complete snapshot applies to a stored row, and is newer.
func (w *Work) takes(t *mergestate.Truncate, k *record.Key) bool {
	return fold.Compare(k.Stamp, t.Stamp) < 0 && w.OfRows(t, k.Topic, k.Source) && t.Takes(k.Stamp, k.Us)
}

func (w *Work) keyReader() *record.KeyReader {
	return record.NewKeyReader(w.Table.Snap.Schema(), w.Table.Identity()).WithOrigin()
}

// keyBatch is the most rows that eachKey reads at once.
const keyBatch = 1 << 16

// eachKey calls do with the key and origin of each of the rows.
func (w *Work) eachKey(ctx context.Context, rows rowSet, do func(*record.Key)) error {
	r := w.keyReader()
	for _, o := range slices.Sorted(maps.Keys(rows)) {
		path := w.Table.Index.File(o).Path
		at := make([]int64, 0, min(rows[o].GetCardinality(), keyBatch))
		for it := rows[o].Iterator(); it.HasNext(); at = at[:0] {
			for it.HasNext() && len(at) < keyBatch {
				at = append(at, int64(it.Next()))
			}
			if err := w.Table.Files().KeysAt(ctx, r, path, at, func(k *record.Key) error { do(k); return nil }); err != nil {
				return err
			}
		}
	}

	return nil
}
