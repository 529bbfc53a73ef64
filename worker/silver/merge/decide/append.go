package decide

import (
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/progress"
)

// DecideAppends is Decide for cdc.format=append. It only adds rows. merged returns the value of a progress key.
func (w *Work) DecideAppends(ctx context.Context, merged func(progressKey string) int64) error {
	w.dropUnwanted()
	if err := w.dropRepeats(ctx, merged); err != nil {
		return err
	}

	w.Winners = slices.Grow(w.Winners, len(w.Events))
	areCopies := w.copiesRows()
	for i := range w.Events {
		switch {
		case w.Events[i].Drop:
		case !areCopies:
			w.addRow(i)
		default:
			if err := w.addCopiedRow(i); err != nil {
				return err
			}
		}
	}

	if areCopies {
		w.countCopies(merged)
	}
	return nil
}

// addRow makes an event a winner.
func (w *Work) addRow(i int) {
	e := &w.Events[i]
	if w.HasAllColumns(e) {
		w.Upsert(Winner{Hash: e.Hash, Event: int32(i), Stamp: e.Stamp})
		return
	}

	c := w.Peek(e)
	img := w.Image(c, c.After, c.Key)
	img.Stamp = e.Stamp
	w.Upsert(Winner{Hash: e.Hash, Event: -1, Image: img, Stamp: e.Stamp})
}

// dropRepeats drops the events that the table has already, and moves the offsets that it has appended.
func (w *Work) dropRepeats(ctx context.Context, merged func(progressKey string) int64) error {
	if w.Table.Keyed() {
		if err := w.dropKnownKeys(ctx); err != nil {
			return err
		}
	}

	doubtful := w.advanceOffsets(merged)
	if w.copiesRows() { // They are in the order of their files, whose position the progress has.
		return nil
	}
	if !w.Table.Keyed() {
		if err := w.dropRepeatedRecords(ctx, doubtful); err != nil {
			return err
		}
	}

	w.countLateRecords(doubtful, merged)
	return nil
}

// dropUnwanted drops the events that fail silver.filter, which arrive as deletes, and those that have expired already. So a rebuild does
// not bring expired rows back. Copied rows do not expire here, since package storedrows has decided on them and counted them.
func (w *Work) dropUnwanted() {
	retention := w.Table.Retention(w.NowMs)
	mayExpire := retention.Enabled() && !w.copiesRows()
	for i := range w.Events {
		e := &w.Events[i]
		if e.Op != connectors.Insert {
			e.Drop = true
		}
		if e.Drop || !mayExpire {
			continue
		}

		change := w.Peek(e)
		if !retention.ExpiresChange(change) {
			continue
		}

		e.Drop = true
		w.Counts.Expired++
	}
}

// dropKnownKeys drops all events of a key but the first, and that too if the table has the key (D5).
func (w *Work) dropKnownKeys(ctx context.Context) error {
	w.groupByKey()
	w.Counts.Stale = 0 // collect has counted the events that were dropped before
	if err := w.prefetch(ctx); err != nil {
		return err
	}

	for i := range w.Groups {
		g := &w.Groups[i]
		first := w.Events[g.head].Next
		if entry, known, _ := w.lookUp(g.hash); known && !entry.Gone() {
			first = g.head
		}
		for k := first; k >= 0; k = w.Events[k].Next {
			w.Events[k].Drop = true
			w.Counts.Duplicates++
		}
	}

	return w.Table.Index.Err() // D8
}

// recordID identifies a record. Its time, in µs, tells it from one with the same offset in a topic that was created again.
type recordID struct {
	fold.PartKey
	offset, us int64
}

func (w *Work) recordOf(e *gather.Event) recordID {
	r := e.Prototype().Record
	return recordID{fold.PartKey{Topic: r.Topic, Partition: r.Partition}, e.Stamp.Off, e.TimestampMs() * 1000}
}

// dropRepeatedRecords drops the events that have become rows before (D5).
//
// Progress alone does not rule those out: bronze is read again when it is replaced, when versions expire during a backlog, or when another
// table of the same topic is rebuilt. A record above the highest appended offset of its partition is new. A lower one is either repeated
// or late, like a retried dead letter, and only the table can tell which.
func (w *Work) dropRepeatedRecords(ctx context.Context, doubtful map[recordID]bool) error {
	if len(doubtful) == 0 {
		w.forgetFileOffsets()
		return nil
	}
	if err := w.markStored(ctx, doubtful); err != nil {
		return fmt.Errorf("look for the rows of repeated records: %w", err)
	}

	type eventID struct {
		recordID
		sub int32
	}

	inMerge := map[eventID]bool{}
	for i := range w.Events {
		e := &w.Events[i]
		id := w.recordOf(e)
		stored, isUnresolved := doubtful[id]
		if e.Drop || !isUnresolved {
			continue
		}

		event := eventID{id, w.Peek(e).Sub}
		if stored || inMerge[event] {
			e.Drop = true
			w.Counts.Duplicates++
		}
		inMerge[event] = true
	}

	return nil
}

// advanceOffsets adds the highest offset of each partition to the progress of the merge. It returns the records that are not above all
// earlier ones, each mapped to false.
func (w *Work) advanceOffsets(merged func(progressKey string) int64) (doubtful map[recordID]bool) {
	doubtful = map[recordID]bool{}
	nextOffsets := map[fold.PartKey]*int64{}
	var next *int64
	var previous *gather.Event

	var previousID recordID
	for i := range w.Events {
		e := &w.Events[i]
		if e.Drop {
			continue
		}

		id := w.recordOf(e)
		if previous == nil || id.PartKey != previousID.PartKey {
			if nextOffsets[id.PartKey] == nil {
				nextOffsets[id.PartKey] = new(merged(progress.AppendedKey(id.Topic, id.Partition)))
			}
			next = nextOffsets[id.PartKey]
		}

		switch {
		case id.offset >= *next:
			*next = id.offset + 1
		case previous == nil || id != previousID || !w.follows(e, previous):
			doubtful[id] = false
		}
		previous, previousID = e, id
	}

	for partition, next := range nextOffsets {
		if progressKey := progress.AppendedKey(partition.Topic, partition.Partition); *next > merged(progressKey) {
			w.Progress[progressKey] = max(*next, w.Progress[progressKey]) // a batch may move it beyond its last row
		}
	}
	return doubtful
}

// follows reports whether an event comes after another one within their record.
func (w *Work) follows(e, previous *gather.Event) bool {
	earlier := w.Peek(previous).Sub
	return w.Peek(e).Sub > earlier
}

// Remove marks stored rows for removal, by the ordinals of their files.
func (w *Work) Remove(byFile map[uint32]*roaring64.Bitmap) {
	w.truncatedRows = byFile
	w.removeTruncated()
}
