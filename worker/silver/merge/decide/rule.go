package decide

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// Each event has a stamp, which orders the changes of its key. That is mainly its position in the source's log (Pos). Events without one
// are ordered by their offsets if they came through the same partition of the same topic (Stream), and otherwise by their times. Part is
// the Stream together with a number that rises when the topic is recreated.
//
// The events of one key form a Group, a linked list that begins at head, which is -1 if it is empty. The table's index has an Entry for
// each key: the file and position of its row, or index.Dead for a deleted key, which then has a tombstone (index.Tombstone).
//
// Two rows can share a key for a moment, as when a transaction swaps the keys of two rows under a deferred constraint. Events that wait for
// the rest of such a change are pending. D5 and D7 are rules in ARCHITECTURE.md.

// Winner is a row to be written. Usually it comes directly from an event. A row that is assembled from several is an image.
type Winner struct {
	Hash  fold.Hash
	Event int32       // index into Work.Events, or -1
	Image *fold.Image // used if Event is -1
	Stamp fold.Stamp
	// Carried reports whether the row has inherited values that its own event omitted.
	Carried bool
	// Old is the entry that the row replaces, if Replaces is set.
	Old      index.Entry
	Replaces bool
	// Life is the period in which the row was valid. It is set in a history table (SCD 2), except for a current version that is written
	// directly from its event.
	Life *lifetime
}

// Deletion is a key to be deleted.
type Deletion struct {
	Hash      fold.Hash
	Tombstone index.Tombstone // the tombstone that takes the place of the row
	old       index.Entry
	hasOld    bool
}

// cancelCheckInterval is the number of keys that are decided between two checks of the context.
const cancelCheckInterval = 4096

// decideGroups applies the rule to each key, and marks for replay those that it cannot decide.
func (w *Work) decideGroups(ctx context.Context) error {
	if err := w.reuseKeys(ctx); err != nil {
		return err
	}

	w.markRelated() // If a row has changed its key, the old and the new key depend on each other, and are replayed together.
	w.Winners = slices.Grow(w.Winners, len(w.Groups))

	for groupIndex := range w.Groups {
		if groupIndex%cancelCheckInterval == 0 && ctx.Err() != nil {
			return ctx.Err()
		}

		w.prefetchAhead(groupIndex)
		group := &w.Groups[groupIndex]
		// The key may be marked for replay already, or an earlier commit of this merge may have settled it.
		if group.head < 0 || group.replayed >= 0 || (group.flags&hasKeyChange == 0 && w.Table.Settled[group.hash]) {
			continue
		}

		// Combined rows stay in memory until they are written. Once they fill the budget, the other keys wait for the next commit. A
		// merge with a truncate is not divisible in that way.
		if w.memory.combined > 0 && w.memory.combined >= w.budget() && w.divisible() {
			w.Partial = true
			break
		}
		if !w.applyRule(int32(groupIndex)) {
			w.markReplayed(group.hash)
		}
	}

	return w.fillOmitted(ctx)
}

// applyRule decides a key by the rule: the newest change wins, and omitted values come from earlier changes and the stored row (D5). If
// that is not enough, it does nothing and returns false, and all events of the key are replayed one by one.
//
// Suppose that the table has a row from position 20 of the source's log. The order in which its events arrive does not matter:
//
//	events                   result
//	update@30, update@25     the row of update@30 replaces the stored one
//	update@10                nothing, since the event is stale
//	update@20                nothing, since the event is a duplicate
//	delete@40, update@30     the row is removed, and a tombstone at 40 keeps late events from bringing it back
//	insert@30                a replay, since the key is taken: a transaction may be swapping the keys of two rows
func (w *Work) applyRule(groupIndex int32) bool {
	group := &w.Groups[groupIndex]
	entry, found, duplicated := w.lookUp(group.hash)
	if duplicated || !w.hasSimpleHistory(group, entry, found) {
		return false
	}

	live := found && entry.File != index.Dead
	softDeletes := w.Table.Soft()
	newest := w.newestEvent(group)
	event := &w.Events[newest]

	// A soft delete keeps the last image of the row, which may need values of the stored one.
	if event.Op == connectors.Delete && softDeletes && (live || !w.CarriesOldRow(event)) {
		return false
	}

	// An event that is older than a tombstone is normally stale, but not if it belongs to a second row with that key (sharedkey.go).
	if found && !live && w.lateEventOfSharedKey(groupIndex, entry, found, nil) != nil {
		return false
	}

	superseded := int(group.count) - 1
	if found {
		switch w.compareWithStored(entry, event.Stamp) {
		case index.Unsure:
			return false // The index knows too little about the stored row or tombstone to compare it with the event.
		case index.Older:
			if softDeletes && live && group.flags&(hasInsert|hasDelete) != 0 {
				return false // The stored row may be the last image of a deleted one, which stands for a tombstone.
			}
			w.Counts.Stale += int(group.count)
			return true
		case index.Same:
			if softDeletes {
				return false // It may be the last image of a row that a record without a position has deleted.
			}
			w.Counts.Duplicates++
			w.Counts.Stale += superseded
			return true
		}
	}

	if event.Op == connectors.Delete {
		if softDeletes {
			return false
		}

		// The tombstone records which row it removed, so that a late insert of another row with this key can be recognized.
		removed, ok := w.removedStamp(group, event, entry, live)
		if !ok {
			return false
		}
		tombstone := index.Tombstone{Stamp: event.Stamp, Add: removed, AtMs: event.TimestampMs()}
		w.Counts.Stale += superseded
		w.delete(Deletion{Hash: group.hash, Tombstone: tombstone, old: entry, hasOld: found})
		return true
	}

	if !w.HasAllColumns(event) {
		return w.combine(groupIndex, entry, found)
	}

	original := w.originalOf(group, newest)
	w.Counts.Stale += superseded
	w.Upsert(Winner{Hash: group.hash, Event: original, Stamp: w.Events[original].Stamp, Old: entry, Replaces: found})
	return true
}

// hasSimpleHistory reports whether the events of a key are in an evident order, and concern only one row at a time. If found is set, entry
// is the key's stored row or tombstone.
func (w *Work) hasSimpleHistory(group *Group, entry index.Entry, found bool) bool {
	live := found && entry.File != index.Dead

	switch {
	case group.flags&isReused != 0:
		return false
	case group.flags&(hasDelete|hasRead) == hasDelete|hasRead && w.Table.Sequenced():
		return false // A snapshot's row may be the version that was deleted.
	case group.flags&hasUnpositioned != 0 && group.count > 1 && !orderedByOffset(w.Events, group):
		return false
	case w.isPending(group.hash):
		return false // An event may also concern a row that has moved to another key, or that shares this one.
	case live && entry.Carried() && !w.newerThanStored(group, entry):
		return false // The stored row has inherited a value that its own event omitted, and an older event may supply a better one.
	case group.flags&hasInsert != 0 && !w.insertsFindKeyFree(group, live):
		return false // Two rows may share the key. Only the delete of the older one, which may be yet to come, shows which stays.
	}

	// A change of the key arrives as a delete and an insert. The delete needs a replay, since the new key may need the old row's values.
	return group.flags&hasKeyChange == 0 || !w.hasKeyChangeDelete(group)
}

// newestEvent returns the index of the event with the highest stamp. Among equal stamps, a later change of the same record wins. One from
// another record is a repeat, and must not replace the first, because each row names the record that it came from (D7).
func (w *Work) newestEvent(group *Group) int32 {
	if group.flags&needsSorting == 0 {
		return group.tail
	}

	newest := group.head
	for i := w.Events[newest].Next; i >= 0; i = w.Events[i].Next {
		e, best := &w.Events[i], &w.Events[newest]
		order := fold.Compare(e.Stamp, best.Stamp)
		// Under silver.sequence.by a resent event equals all others with its values, such as the delete of its row.
		if order > 0 || (order == 0 && (e.SameRecord(best) || (w.IsResent(best) && !w.IsResent(e)))) {
			newest = i
		}
	}

	return newest
}

// originalOf returns the index of the event that a group's newest one repeats, or newest if that is no repeat.
//
// Different changes of MySQL or SQL Server can share a position, so the later offset wins. But a change that equals the one before it was
// sent twice. The replay keeps the first of the two if they are in different merges, so the rule must do so too (D7).
func (w *Work) originalOf(group *Group, newest int32) int32 {
	if group.flags&needsSorting == 0 || group.flags&hasUnpositioned != 0 || w.Events[newest].Stamp.Exact {
		return newest
	}

	order := w.inOrder(group)
	at := slices.Index(order, newest)
	for at > 0 && w.isResent(&w.Events[order[at-1]], &w.Events[order[at]]) {
		at--
	}
	return order[at]
}

// isResent reports whether two records of one partition have the same position, operation and row.
func (w *Work) isResent(first, second *gather.Event) bool {
	samePlace := samePosition(&first.Stamp, &second.Stamp) && first.Stamp.Part == second.Stamp.Part
	if !samePlace || first.Op != second.Op || first.SameRecord(second) || !w.HasAllColumns(first) {
		return false
	}

	row := w.Peek(first).After
	values := slices.Clone(row.Values) // The next Peek overwrites them.
	again := w.Peek(second).After
	return slices.Equal(row.Shape.Names, again.Shape.Names) && slices.EqualFunc(values, again.Values, connectors.Value.Equal)
}

// compareWithStored compares a stamp with the index entry of a row or tombstone.
func (w *Work) compareWithStored(entry index.Entry, stamp fold.Stamp) index.Verdict {
	if entry.File != index.Dead {
		verdict := index.Judge(entry, stamp)
		if verdict != index.Newer && stamp.Pos == "" && w.SeveralTopics() {
			return index.Unsure // The row may be from another topic, which the stamps of earlier releases do not show.
		}
		return verdict
	}

	// A tombstone has the position and the offset of its delete, but not its time. The replay decides if the order depends on that time, or
	// on whether the event is a repeat.
	tombstone := w.Table.Index.Tombstone(entry).Stamp
	if tombstone.Pos == "" && tombstone.Stream() != stamp.Stream() {
		return index.Unsure // their times decide
	}
	if (tombstone.Pos == "") != (stamp.Pos == "") {
		return index.Unsure
	}

	// Equal positions prove a repeat only if the source gives each event its own (Exact). They also prove nothing if the delete had no
	// position and has borrowed that of the change before it (Lifted): the event may be that change. If positions are the values of a column
	// (Sequenced), the borrowed one is the deleted row's own, and the stamps can be compared.
	tied := tombstone.Pos != "" && tombstone.Pos == stamp.Pos
	if tied && (!stamp.Exact || (tombstone.Lifted && !w.Table.Sequenced())) {
		return index.Unsure
	}
	return index.Verdict(fold.Compare(stamp, tombstone))
}

// newerThanStored reports whether all events of a group are newer than the stored row or tombstone.
func (w *Work) newerThanStored(group *Group, entry index.Entry) bool {
	for i := group.head; i >= 0; i = w.Events[i].Next {
		if w.compareWithStored(entry, w.Events[i].Stamp) != index.Newer {
			return false
		}
	}
	return true
}

// orderedByOffset reports whether offsets order a group: no event has a position, and all came through one partition.
func orderedByOffset(events []gather.Event, group *Group) bool {
	for i := group.head; i >= 0; i = events[i].Next {
		if st := &events[i].Stamp; st.Pos != "" || st.Part != events[group.head].Stamp.Part {
			return false
		}
	}
	return true
}

// inOrder returns the indexes of a group's events in stamp order. The result is valid until the next call.
func (w *Work) inOrder(group *Group) []int32 {
	w.order = w.order[:0]
	for i := group.head; i >= 0; i = w.Events[i].Next {
		w.order = append(w.order, i)
	}
	w.Listed += len(w.order)

	if group.flags&needsSorting != 0 {
		slices.SortStableFunc(w.order, func(a, b int32) int { return fold.Compare(w.Events[a].Stamp, w.Events[b].Stamp) })
	}
	return w.order
}

// insertsFindKeyFree reports whether, in stamp order, no insert finds the key occupied. If so, no rows share the key within a transaction.
func (w *Work) insertsFindKeyFree(group *Group, live bool) bool {
	if group.flags&(needsSorting|insertsOverRow) == 0 {
		return !live || group.firstOp != connectors.Insert
	}

	order := w.inOrder(group)
	for k, i := range order {
		op := w.Events[i].Op
		// An insert with the stamp of the previous event is a repeat of it, and not a second row.
		if op == connectors.Insert && live && (k == 0 || fold.Compare(w.Events[order[k-1]].Stamp, w.Events[i].Stamp) != 0) {
			return false
		}
		live = op != connectors.Delete
	}

	return true
}

// Upsert adds a row to the commit and removes the one it replaces.
func (w *Work) Upsert(winner Winner) {
	w.Winners = append(w.Winners, winner)
	if winner.Replaces && winner.Old.File != index.Dead {
		w.removeRow(winner.Old)
	}
}

// UpsertImage makes img the row of key h. If replaces is set, old is the key's current index entry.
func (w *Work) UpsertImage(h fold.Hash, img *fold.Image, old index.Entry, replaces bool) {
	w.Upsert(Winner{Hash: h, Event: -1, Image: img, Stamp: img.Stamp, Carried: img.Noted(), Old: old, Replaces: replaces})
}

func (w *Work) delete(d Deletion) {
	// A tombstone lives for days. Without copies of its own, it would keep the positions of all changes of its pack in memory.
	d.Tombstone.Stamp.Pos = strings.Clone(d.Tombstone.Stamp.Pos)
	d.Tombstone.Add.Pos = strings.Clone(d.Tombstone.Add.Pos)

	w.Dels = append(w.Dels, d)
	if d.hasOld && d.old.File != index.Dead {
		w.removeRow(d.old)
		w.Counts.Deleted++
	}
}

// removeRow marks a stored row for removal.
func (w *Work) removeRow(e index.Entry) { w.Gone.add(e.File, e.Position()) }

// Was returns the location of the stored row that the winner replaces.
func (winner *Winner) Was() (file uint32, row int64, ok bool) {
	switch {
	case winner.Life != nil && winner.Life.storedRow != nil:
		file, row = winner.Life.storedRow.location()
		return file, row, true
	case winner.Replaces && winner.Old.File != index.Dead:
		return winner.Old.File, winner.Old.Position(), true
	}
	return 0, 0, false
}
