package decide

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// Some changes omit columns: PostgreSQL omits unchanged large values, and read models of events omit nearly everything. Such a change is
// combined with earlier changes in the merge and with the stored row. Only columns that some change omits are read, once for all keys.
//
// For example, with a dash for an omitted value:
//
//	            name  photo  bio
//	stored row  Ann   p1     b1
//	update@30   Ann   p2     -
//	update@40   Anna  -      -
//	new row     Anna  p2     b1
//
// Only bio is read from the table. Had the row been deleted and inserted again at 25, nothing could come from the stored row.

// partialRow is a new row that still needs columns from the stored row it replaces.
type partialRow struct {
	storedKey
	image *fold.Image
}

// combine merges the changes of a key whose newest change omits columns. If their order or their omissions need a
// replay, it does nothing and returns false.
func (w *Work) combine(groupIndex int32, entry index.Entry, found bool) bool {
	group := &w.Groups[groupIndex]
	if group.flags&hasKeyChange != 0 || (group.flags&hasDelete != 0 && w.Table.Soft()) {
		return false
	}

	order := w.inOrder(group)
	for k, i := range order {
		if k > 0 && samePosition(&w.Events[order[k-1]].Stamp, &w.Events[i].Stamp) {
			return false
		}
	}

	// Values are passed on from the stored row through the events, which is right only if all of them are newer than that row.
	if found && w.compareWithStored(entry, w.Events[order[0]].Stamp) != index.Newer {
		return false
	}
	live := found && entry.File != index.Dead
	var floor fold.Stamp // No event that is older than this may supply an omitted value.
	if found && !live {
		floor = w.TombstoneStamp(w.Table.Index.Tombstone(entry), &w.Events[order[0]])
	}

	// Search backwards for the event with which the values of the row begin. Nothing before a delete, an insert or a whole row can supply
	// any, and then the stored row need not be read.
	first := 0
	for k, i := range slices.Backward(order) {
		e := &w.Events[i]
		if e.Op == connectors.Delete {
			first = k + 1
			live = false
			floor = w.timedStamp(e)
			break
		}

		if e.Op == connectors.Insert || w.HasAllColumns(e) {
			first = k
			live = false
			for _, j := range order[:k] {
				if w.Events[j].Op == connectors.Delete {
					floor = w.timedStamp(&w.Events[j])
				}
			}
			break
		}
	}

	var image *fold.Image
	for _, i := range order[first:] {
		e := &w.Events[i]
		c := w.Peek(e)
		next := w.Image(c, c.After, c.Key)
		next.Stamp = w.timedStamp(e)
		// Inherit fills only whole columns. Gaps within a nested value need the replay.
		if slices.ContainsFunc(next.Vals, func(v connectors.Value) bool { return v.State == connectors.Present && fold.Gaps(&v) }) {
			return false
		}
		next.Inherit(image)
		image = next
	}

	w.Counts.Stale += first
	w.memory.combined += w.imageBytes()
	if live { // fillOmitted completes the row.
		w.partialRows = append(w.partialRows, partialRow{storedKey{groupIndex, entry}, image})
		return true
	}
	w.Counts.Unfilled += image.BlankSince(floor)
	w.UpsertImage(group.hash, image, entry, found)
	return true
}

// timedStamp returns the stamp of an event. Without a position it includes the time, so that a late event of another partition can be
// compared with the values that this one passes on.
func (w *Work) timedStamp(e *gather.Event) fold.Stamp {
	stamp := e.Stamp
	if stamp.Pos == "" {
		stamp.Ts = gather.Micros(w.Peek(e))
	}
	return stamp
}

// samePosition reports whether two events may be repeats of each other, or are ordered only by arrival.
func samePosition(a, b *fold.Stamp) bool {
	return fold.Compare(*a, *b) == 0 || (a.Pos != "" && a.Pos == b.Pos && a.Epoch == b.Epoch)
}

// fillOmitted completes the partial rows from the stored rows. If those exceed the budget, the next commit does the rest.
func (w *Work) fillOmitted(ctx context.Context) error {
	if len(w.partialRows) == 0 {
		return nil
	}

	rows := w.partialRows
	columns := w.omittedColumns()

	// In the order of storage, the rows that fit into the budget come from few row groups.
	slices.SortFunc(rows, func(a, b partialRow) int { return a.compare(b.storedKey) })
	keys := make([]storedKey, len(rows))
	for i := range rows {
		keys[i] = rows[i].storedKey
	}
	admitted, err := w.admit(ctx, keys, 0)
	if err != nil {
		return err
	}

	var stored fold.Image
	var bytesRead int64
	fill := func(p partialRow, r *record.ImageReader, row int) error {
		if err := r.Read(&stored, row); err != nil {
			return err
		}
		bytesRead += stored.Bytes() - w.imageBytes()
		w.fillRow(p, &stored)
		return nil
	}

	// The estimate is too low if these are the largest rows of their groups, so the real size is checked after every few groups.
	done := 0
	for done < admitted && (bytesRead < w.budget() || !w.divisible()) {
		n := w.firstGroups(keys[done:admitted])
		if err := gather.ReadEach(ctx, w.Table, columns, rows[done:done+n], partialRow.location, fill); err != nil {
			return err
		}
		done += n
	}

	w.Partial = w.Partial || done < len(rows)
	return nil
}

// omittedColumns returns the names of the columns that any partial row lacks, and of those that describe their values.
func (w *Work) omittedColumns() (names []string) {
	cols := w.Table.Columns
	for i := range cols.Source {
		if slices.ContainsFunc(w.partialRows, func(p partialRow) bool { return fold.Unknown(&p.image.Vals[i]) }) {
			names = append(names, cols.Schema.Fields[cols.Source[i].At].Name)
		}
	}

	for _, name := range []string{lakeformat.ColSequence, lakeformat.ColRescued, lakeformat.ColCarried, lakeformat.ColDeleted} {
		if cols.Schema.Index(name) >= 0 {
			names = append(names, name)
		}
	}

	if slices.ContainsFunc(w.partialRows, func(p partialRow) bool { return p.image.Stamp.Pos == "" }) {
		names = append(names, lakeformat.ColTimestamp)
	}
	return names
}

// fillRow completes a partial row from the row it replaces, and adds it to the commit.
func (w *Work) fillRow(partial partialRow, row *fold.Image) {
	g := &w.Groups[partial.group]
	floor := fold.Stamp{}
	if row.Stamp.Pos == "" {
		row.Stamp.Ts = row.Meta.TsUs
	}

	// The last image of a soft-deleted row belongs to another row than the new one, so it supplies nothing.
	if row.Deleted {
		floor = row.Stamp
	} else {
		partial.image.Inherit(row)
		partial.image.Origin = row.Origin
		partial.image.Tidy()
	}
	w.Counts.Unfilled += partial.image.BlankSince(floor)
	w.UpsertImage(g.hash, partial.image, partial.entry, true)
}
