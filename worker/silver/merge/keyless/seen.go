package keyless

import (
	"slices"

	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// seenEvent is an event that a later one may repeat.
type seenEvent struct {
	at  fold.Stamp
	sub int32 // index of the change in its record, or earlier
}

// earlier is the sub of events from earlier merges. A record is never split between merges.
const earlier = -1

// repeats reports whether e repeats t: it has the same stamp or record, or t precedes the resend that e is part of (gather.Event.Again).
// One record can hold several equal rows (Canal). Within a merge, those are distinct unless they have the same exact position.
func repeats(e *gather.Event, t seenEvent) bool {
	a, b := &e.Stamp, &t.at
	log := a.Pos == b.Pos && a.Part&fold.PartitionMask == b.Part&fold.PartitionMask
	if log && a.Epoch == b.Epoch && b.Off < e.Again {
		return true
	}
	if !(log && a.Off == b.Off) && fold.Compare(*a, *b) != 0 {
		return false
	}
	return t.sub == earlier || a.Exact || t.sub == e.Unpack().Sub
}

// seen is a set of events. It switches from a slice to maps as it grows.
type seen struct {
	few       []seenEvent
	records   map[recordKey]bool
	positions map[positionKey][]seenEvent
	exact     bool // some event has an exact position
}

type recordKey struct {
	pos  string
	part uint32
	off  int64
	sub  int32
}

type positionKey struct {
	epoch uint32
	pos   string
}

const seenFew = 16

func recordOf(at *fold.Stamp, sub int32) recordKey {
	return recordKey{at.Pos, at.Part & fold.PartitionMask, at.Off, sub}
}

func (s *seen) put(t seenEvent) {
	s.exact = s.exact || t.at.Exact
	s.few = append(s.few, t)
	if s.records == nil && len(s.few) < seenFew {
		return
	}
	if s.records == nil {
		s.records, s.positions = map[recordKey]bool{}, map[positionKey][]seenEvent{}
	}

	for _, t := range s.few {
		s.records[recordOf(&t.at, t.sub)] = true
		place := positionKey{t.at.Epoch, t.at.Pos}
		s.positions[place] = append(s.positions[place], t)
	}

	s.few = s.few[:0]
}

// has reports whether e repeats an event in the set.
func (s *seen) has(e *gather.Event) bool {
	is := func(t seenEvent) bool { return repeats(e, t) }
	if s.records == nil {
		return slices.ContainsFunc(s.few, is)
	}
	if s.records[recordOf(&e.Stamp, earlier)] || s.records[recordOf(&e.Stamp, e.Unpack().Sub)] {
		return true
	}
	return (e.Stamp.Exact || s.exact || e.Again > 0) && slices.ContainsFunc(s.positions[positionKey{e.Stamp.Epoch, e.Stamp.Pos}], is)
}
