package decide

import (
	"context"
	"maps"
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// A tombstone is *old* for an event that reaches Kafka more than silver.tombstone.retention.ms after its delete. It then stops only the
// events that predate the delete. Any other begins a new row, even if its stamp is lower, as when a version starts at 1 again. That row
// takes the place of the tombstone, so it stops the resent events that were committed so long before it.

// decidingEvent is the newest event of a key so far.
type decidingEvent struct {
	stamp fold.Stamp
	// atMs is the commit time of a row, or the Kafka time of a delete.
	atMs      int64
	isDeleted bool
}

// reuseKeys applies these rules to the keys of a table of current rows. Stamps with log positions follow them by themselves.
func (w *Work) reuseKeys(ctx context.Context) error {
	t := w.Table
	isSequenced := t.Sequenced()
	if t.Config.SilverTombstoneLife == 0 || t.Soft() || (!isSequenced && !w.hasUnpositionedRead) {
		return nil
	}

	stored := map[uint32]map[int64]*Group{} // by the file and the position of their rows
	for i := range w.Groups {
		w.prefetchAhead(i)
		group := &w.Groups[i]
		mayBeReused := isSequenced || group.flags&(hasRead|hasUnpositioned) == hasRead|hasUnpositioned
		if !mayBeReused || group.head < 0 || t.Settled[group.hash] {
			continue
		}

		switch entry, found, duplicated := w.lookUp(group.hash); {
		case duplicated:
		case found && entry.File == index.Dead:
			tombstone := t.Index.Tombstone(entry)
			w.reuseKey(group, decidingEvent{tombstone.Stamp, tombstone.AtMs, true})
		case !w.maySpanRows(group):
		case !found:
			w.reuseKey(group, decidingEvent{})
		case stored[entry.File] == nil:
			stored[entry.File] = map[int64]*Group{entry.Position(): group}
		default:
			stored[entry.File][entry.Position()] = group
		}
	}

	for file, groups := range stored {
		reader := record.NewKeyReader(t.Snap.Schema(), t.Identity()).WithOrigin()
		if err := t.Files().KeysAt(ctx, reader, t.Index.File(file).Path, slices.Sorted(maps.Keys(groups)), func(k *record.Key) error {
			w.reuseKey(groups[k.Row], decidingEvent{stamp: k.Stamp, atMs: k.Us / 1000})
			return nil
		}); err != nil {
			return err
		}
	}

	return nil
}

// maySpanRows reports whether a group has a resent event, or a delete that is old for a later event.
func (w *Work) maySpanRows(group *Group) bool {
	oldFromMs := int64(math.MaxInt64)
	for i := group.head; i >= 0; i = w.Events[i].Next {
		e := &w.Events[i]
		if w.IsResent(e) || e.TimestampMs() > oldFromMs {
			return true
		}
		if e.Op == connectors.Delete {
			oldFromMs = min(oldFromMs, e.TimestampMs()+w.Table.Config.SilverTombstoneRetention.Milliseconds())
		}
	}

	return false
}

// reuseKey follows the events of a key in the order of their arrival, so that one in this merge counts like a stored one (D7).
func (w *Work) reuseKey(group *Group, newest decidingEvent) {
	retentionMs := w.Table.Config.SilverTombstoneRetention.Milliseconds()
	flags := uint8(0)
	kept := w.order[:0]

	for i := group.head; i >= 0; i = w.Events[i].Next {
		e := &w.Events[i]
		commitMs := gather.Micros(w.Peek(e)) / 1000
		isOld := newest.isDeleted && e.TimestampMs()-newest.atMs > retentionMs
		deletesNewest := e.Op == connectors.Delete && e.Stamp.Pos != "" && e.Stamp.Pos == newest.stamp.Pos && !w.IsResent(e)

		switch {
		case w.IsResent(e) && newest.atMs-commitMs > retentionMs:
			continue
		case newest.isDeleted && w.Predates(e, newest.stamp, newest.atMs):
			if isOld {
				continue
			}
		case isOld && deletesNewest:
			continue // This repeat must not make the tombstone younger.
		case isOld && e.Op != connectors.Delete:
			kept = kept[:0]
			flags = isReused
			newest = decidingEvent{stamp: e.Stamp, atMs: commitMs}
		case fold.Compare(e.Stamp, newest.stamp) > 0, deletesNewest && w.Table.DeletesWinTies():
			newest = decidingEvent{e.Stamp.Lift(newest.stamp), commitMs, e.Op == connectors.Delete}
			newest.stamp.Lifted = false // A row with the same values may follow.
			if newest.isDeleted {
				newest.atMs = e.TimestampMs()
			}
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
