package decide

import (
	"fmt"

	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/progress"
)

// A rebuild passes the rows of the old table to a merge as changes. The key of such a change's record is the row's _cdc_sequence. A row
// that no record has brought, because it was *imported* from another writer's table, has the offset -1, and its _event_id, if any, as
// the record's value.
//
// w.Progress has the new values of progress keys, and merged returns the last one, or -1.

// copiesRows reports whether the events are rows of the table that is rebuilt, or of an earlier version.
func (w *Work) copiesRows() bool {
	for progressKey := range w.Progress {
		if rebuildlog.HasCopiedRows(progressKey) {
			return true
		}
	}
	return false
}

// countCopies adds what has become of the copied rows to the progress of the merge.
func (w *Work) countCopies(merged func(progressKey string) int64) {
	for progressKey, n := range map[string]int{rebuildlog.CopiedKey: len(w.Winners), rebuildlog.RepeatsKey: w.Counts.Duplicates} {
		if n > 0 {
			w.Progress[progressKey] = max(merged(progressKey), 0) + int64(n)
		}
	}
}

// addCopiedRow makes an event a winner, which is a row to be written, with the metadata that it had in the old table. That includes its
// stamp, the decoded _cdc_sequence.
func (w *Work) addCopiedRow(i int) error {
	e := &w.Events[i]
	record := w.Peek(e).Record
	isImported := record.Offset < 0

	if len(record.Key) > 0 {
		stamp, err := fold.Parse(string(record.Key))
		if err != nil {
			return fmt.Errorf("the row %s: %w", record.EventID(), err)
		}
		e.Stamp = stamp
	} else if isImported {
		e.Stamp = w.importedStamp()
	}

	if !isImported {
		w.addRow(i)
		return nil
	}

	// A row that is written straight from its event gets the metadata of the record. This one is built in memory, as an image,
	// to keep its own.
	c := w.Peek(e)
	img := w.Image(c, c.After, c.Key)
	img.Stamp = e.Stamp
	img.Meta = fold.Meta{EventID: string(c.Record.Value)}
	if c.Record.TimestampMs >= 0 {
		img.Meta.TsUs = gather.Micros(c)
	}

	w.Upsert(Winner{Hash: e.Hash, Event: -1, Image: img, Stamp: e.Stamp})
	return nil
}

// importedStamp returns the stamp for a row that had none. Only a key index needs one.
func (w *Work) importedStamp() fold.Stamp {
	if w.Table.Keyed() {
		return fold.Stamp{Epoch: fold.FirstEpoch}
	}
	return fold.Stamp{}
}

// countLateRecords moves the progress.LateKey of each partition from which one of some records becomes a row.
// A record is late if the table has already passed its offset, as after a reset.
func (w *Work) countLateRecords(late map[recordID]bool, merged func(progressKey string) int64) {
	if len(late) == 0 {
		return
	}

	for i := range w.Events {
		id := w.recordOf(&w.Events[i])
		if _, isLate := late[id]; isLate && !w.Events[i].Drop {
			progressKey := progress.LateKey(id.Topic, id.Partition)
			w.Progress[progressKey] = max(merged(progressKey), 0) + 1
		}
	}
}
