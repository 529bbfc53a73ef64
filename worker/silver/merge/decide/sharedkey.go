package decide

import (
	"math"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sort"
)

// This file handles rows that share a key within a transaction, when the older row's delete is merged before the newer row's insert
// arrives. The tombstone keeps the stamp of the row that the delete removed. An insert in the same transaction that sorts between that
// row and the delete is a different row, and survives.
//
// That conclusion is wrong if the older row had left before the transaction, and its own delete or truncate is late too. So any late event
// between the removed row and the delete makes the key's events pending, and each further one replays them all (D5).

// mayShift reports whether shared keys can be detected for the delete e: its position identifies the transaction, and
// it has a full before image.
func (w *Work) mayShift(e *gather.Event) bool {
	n := fold.TxLen(e.Prototype().Source)
	return n > 0 && len(e.Stamp.Pos) >= n && w.CarriesOldRow(e) && e.Prototype().Kind == connectors.RowChange
}

// removedStamp returns the stamp of the row removed by the delete e, the newest event of its group. The stamp is zero if there was no row
// or it does not matter, and the start of the transaction if the row is older than that. ok is false if the row would have to be read.
func (w *Work) removedStamp(g *Group, e *gather.Event, entry index.Entry, live bool) (st fold.Stamp, ok bool) {
	if !w.mayShift(e) {
		return fold.Stamp{}, true
	}

	first := g.beforeTail
	if g.flags&needsSorting != 0 {
		first = g.head
	}

	// The delete removed the row of the event before it, unless the stored row is newer than that event.
	var newest *gather.Event
	for i := first; i >= 0; i = w.Events[i].Next {
		if o := &w.Events[i]; fold.Compare(o.Stamp, e.Stamp) < 0 && (newest == nil || fold.Compare(o.Stamp, newest.Stamp) > 0) {
			newest = o
		}
	}

	if newest != nil && (!live || w.compareWithStored(entry, newest.Stamp) == index.Newer) {
		if newest.Op == connectors.Delete {
			return fold.Stamp{}, true
		}
		return newest.Stamp, true
	}

	if !live || entry.Unpositioned() {
		return fold.Stamp{}, true
	}
	// The index lacks the exact stamp of the stored row, and reading it would slow down every delete. If the row is older than the
	// transaction, the start of that stands for it. That has no offset, so the field carries the index's mark of the row.
	begin := fold.Stamp{Epoch: e.Stamp.Epoch, Pos: e.Stamp.Pos[:fold.TxLen(e.Prototype().Source)]}
	isOlder := w.compareWithStored(entry, begin) == index.Newer
	begin.Off = int64(entry.Prefix)
	return begin, isOlder
}

// removedRow returns the stamp of the row that the delete of a tombstone has removed. If removedStamp knew only its mark, that is the
// newest stamp which the row can have had. Tombstones from before release 0.9 have no mark.
func removedRow(g *index.Tombstone, txLen int) fold.Stamp {
	if len(g.Add.Pos) != txLen || g.Add.Off == 0 {
		return g.Add
	}

	mark, epoch := uint64(g.Add.Off), g.Add.Epoch
	for fold.Mark(epoch, "") > mark {
		epoch--
	}

	// Marks rise with positions, so each byte in turn gets the highest value that does not exceed the mark.
	pos := make([]byte, len(g.Stamp.Pos))
	for i := range pos {
		tooHigh := sort.Search(math.MaxUint8+1, func(b int) bool {
			pos[i] = byte(b)
			return fold.Mark(epoch, string(pos)) > mark
		})
		pos[i] = byte(tooHigh - 1)
	}
	return fold.Stamp{Epoch: epoch, Pos: string(pos)}
}

// sameTx reports whether two stamps are from one transaction. Their positions must have at least txLen bytes.
func sameTx(a, b fold.Stamp, txLen int) bool {
	return a.Epoch == b.Epoch && a.Pos[:txLen] == b.Pos[:txLen]
}

// mayChangeRemoval reports whether e sorts between the delete of a tombstone and the row that it has removed, and may show that the delete
// was meant for another row.
func mayChangeRemoval(e *gather.Event, g *index.Tombstone) bool {
	n := fold.TxLen(e.Prototype().Source)
	if n == 0 || len(e.Stamp.Pos) < n || len(g.Stamp.Pos) < n || fold.Compare(e.Stamp, g.Stamp) >= 0 {
		return false
	}

	if sameTx(e.Stamp, g.Stamp, n) {
		return (e.Op == connectors.Insert || e.Op == connectors.Delete) && fold.Compare(e.Stamp, g.Add) > 0
	}
	return g.Add.Pos != "" && fold.Compare(e.Stamp, removedRow(g, n)) > 0
}

// tombstoneOf returns the tombstone of a key. The last image of a soft-deleted row counts as one.
func (w *Work) tombstoneOf(entry index.Entry, found bool, base *fold.Base) (g index.Tombstone, ok bool) {
	switch {
	case !found || !w.Table.Keyed():
		return g, false
	case entry.File == index.Dead:
		g = *w.Table.Index.Tombstone(entry)
		return g, g.Add.Pos != ""
	case base == nil || base.Image == nil || !base.Image.Deleted:
		return g, false
	}

	g = index.Tombstone{Stamp: base.Stamp, Add: base.Image.Took}
	if g.Add == (fold.Stamp{}) {
		g.Add.Epoch = g.Stamp.Epoch // older than the transaction
	}
	return g, true
}

// lateEventOfSharedKey returns an event of the group that mayChangeRemoval of a row that is already deleted, or nil if there is none.
func (w *Work) lateEventOfSharedKey(groupIndex int32, entry index.Entry, found bool, base *fold.Base) *gather.Event {
	tombstone, ok := w.tombstoneOf(entry, found, base)
	if !ok {
		return nil
	}

	for i := w.Groups[groupIndex].head; i >= 0; i = w.Events[i].Next {
		if e := &w.Events[i]; mayChangeRemoval(e, &tombstone) {
			return e
		}
	}

	return nil
}

// beforeDelete starts the replay of a key that has a lateEventOfSharedKey before the delete, with a placeholder for the removed row. It
// returns false for other keys.
func (w *Work) beforeDelete(c *currentKey, add func(replay.Kind, fold.Event)) bool {
	if c.base == nil {
		return false
	}
	late := w.lateEventOfSharedKey(c.group, c.entry, c.has, c.base)
	if late == nil {
		return false
	}

	tombstone, _ := w.tombstoneOf(c.entry, c.has, c.base)
	change := late.Unpack()
	txLen := fold.TxLen(change.Source)
	begin := fold.Stamp{Epoch: tombstone.Stamp.Epoch, Pos: tombstone.Stamp.Pos[:txLen]}
	row := &fold.Image{Vals: make([]connectors.Value, len(w.Table.Columns.Source)), Stamp: begin}

	// An older row may have been gone before the transaction, by a late delete or truncate. To find that out, the placeholder needs the
	// row's stamp, topic and source table. Its time is unknown, and must not make a complete snapshot take a row that it has spared.
	if removed := removedRow(&tombstone, txLen); removed.Pos != "" && fold.Compare(removed, begin) < 0 {
		row.Stamp = removed
		row.Meta.TsUs = gather.Micros(change)
		row.Meta.EventID = change.Record.EventID()
		row.Table = w.SourceOf(change)
	}

	gone := fold.Event{Stamp: tombstone.Stamp, Op: connectors.Delete, Tx: begin.Pos}
	if sameTx(late.Stamp, tombstone.Stamp, txLen) {
		gone.Tx = fold.TxKey(change)
	}
	if last := c.base.Image; last != nil {
		row.Vals = last.Vals
		gone.Image, gone.Before = &fold.Image{Meta: last.Meta}, last
	}

	add(replay.Base, fold.Event{Stamp: row.Stamp, Op: connectors.Update, Image: row})
	add(replay.Stored, gone)
	c.keep = true
	return true
}

// replayedRemovedStamp is like removedStamp for a replayed key.
func (w *Work) replayedRemovedStamp(c *currentKey) fold.Stamp {
	t := c.line.Took
	if t.Pos == "" {
		return fold.Stamp{}
	}
	for i := w.Groups[c.group].head; i >= 0; i = w.Events[i].Next {
		if e := &w.Events[i]; fold.Compare(e.Stamp, c.line.Stamp) == 0 && w.mayShift(e) {
			return t
		}
	}

	return fold.Stamp{}
}
