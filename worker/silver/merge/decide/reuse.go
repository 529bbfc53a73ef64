package decide

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// A tombstone is *old* for an event that reaches Kafka more than silver.tombstone.retention.ms after its delete. It then stops only the
// events that predate the delete. Any other begins a new row, even if its stamp is lower, as when a version starts at 1 again.

// reuseKeys applies that rule to the keys of a table of current rows. Stamps with log positions follow it by themselves.
func (w *Work) reuseKeys() {
	t := w.Table
	isSequenced := t.Sequenced()
	if t.Config.SilverTombstoneLife == 0 || t.Soft() || (!isSequenced && !w.hasUnpositionedRead) {
		return
	}

	for i := range w.Groups {
		w.prefetchAhead(i)
		group := &w.Groups[i]
		mayBeReused := isSequenced || group.flags&(hasRead|hasUnpositioned) == hasRead|hasUnpositioned
		if mayBeReused && group.head >= 0 && !t.Settled[group.hash] {
			w.reuseKey(group)
		}
	}
}

// reuseKey follows the events of a key in the order of their arrival, so that a delete in this merge counts like a stored one (D7).
func (w *Work) reuseKey(group *Group) {
	entry, found, duplicated := w.lookUp(group.hash)
	isDeleted := found && entry.File == index.Dead
	if duplicated || (!isDeleted && (group.flags&hasDelete == 0 || group.count == 1)) {
		return
	}

	var newest index.Tombstone // the newest event so far, which is a delete if isDeleted is set
	if isDeleted {
		newest = *w.Table.Index.Tombstone(entry)
	}

	hasStoredRow := found && !isDeleted
	flags := uint8(0)
	kept := w.order[:0]
	for i := group.head; i >= 0; i = w.Events[i].Next {
		e := &w.Events[i]
		isOld := isDeleted && e.TimestampMs()-newest.AtMs > w.Table.Config.SilverTombstoneRetention.Milliseconds()
		switch {
		case isDeleted && w.Predates(e, &newest):
			if isOld {
				continue
			}
		case isOld && e.Op != connectors.Delete:
			kept = kept[:0]
			flags = isReused
			newest = index.Tombstone{Stamp: e.Stamp}
			isDeleted, hasStoredRow = false, false
		case fold.Compare(e.Stamp, newest.Stamp) > 0 && (!hasStoredRow || index.Judge(entry, e.Stamp) != index.Older):
			newest = index.Tombstone{Stamp: e.Stamp.Lift(newest.Stamp), AtMs: e.TimestampMs()}
			newest.Stamp.Lifted = false // A row with the same values may follow.
			isDeleted = e.Op == connectors.Delete
		}

		kept = append(kept, i)
	}

	w.order = kept
	if flags == 0 && len(kept) == int(group.count) {
		return
	}

	w.Counts.Stale += int(group.count) - len(kept)
	*group = Group{hash: group.hash, head: -1, tail: -1, replayed: group.replayed, flags: flags}
	for _, i := range slices.Backward(kept) {
		w.prepend(group, i)
	}
}
