package decide

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// A large merge spends most of its time waiting for memory that is not in the CPU's cache. The functions in this file load what the next
// few dozen steps will need, in loops that are so short that the CPU waits for many loads at once. Go has no instruction for that, so they
// read a word of each place. The words are added to a counter only to keep the compiler from removing the reads.

// FetchAhead is the number of keys whose slots in the index are prefetched together.
const FetchAhead = 64

// prefetchGroups loads what groupByKey will read for some events: the slot of each key, its group, and the first event of that.
func (w *Work) prefetchGroups(events []gather.Event) {
	if len(w.Groups) == 0 {
		return
	}

	var heads [FetchAhead]int32
	mask := uint64(len(w.Slots) - 1)
	for i := range events {
		heads[i] = w.Groups[max(w.Slots[events[i].Hash.Lo&mask]-1, 0)].head
	}
	for _, head := range heads[:len(events)] {
		w.prefetchEvent(head)
	}
}

// prefetchAhead calls prefetchKeys when it is due in a loop over all groups.
func (w *Work) prefetchAhead(group int) {
	if group%FetchAhead == 0 {
		w.prefetchKeys(w.Groups[group:min(group+FetchAhead, len(w.Groups))])
	}
}

// prefetchKeys loads what applyRule will read for some keys.
func (w *Work) prefetchKeys(groups []Group) {
	for i := range groups {
		w.Table.Touched += w.Table.Index.Touch(groups[i].hash)
		w.prefetchEvent(groups[i].tail)
	}

	for i := range groups {
		if group := &groups[i]; group.flags&hasDelete != 0 && w.Events[group.tail].Op == connectors.Delete {
			w.Table.Touched += uint64(w.Events[group.tail].TimestampMs())
			w.prefetchEvent(group.beforeTail)
		}
	}
}

// prefetchEvent loads the event with an index, which may be -1, and its position.
func (w *Work) prefetchEvent(i int32) {
	if i >= 0 && w.Events[i].Stamp.Pos != "" {
		w.Table.Touched += uint64(w.Events[i].Op) + uint64(w.Events[i].Stamp.Pos[0])
	}
}
