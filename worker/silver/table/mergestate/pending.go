package mergestate

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Kind says why an event is pending.
type Kind uint8

const (
	// Left is the first half of a key change. It passes large values and late events on to the row's new key. Image holds the
	// columns that the second half may omit, until that half is merged.
	Left Kind = iota
	// Base is what a key had before rows shared it: a row, or a tombstone if Op is Delete.
	Base
	// Shared is an event of a key that a row took before the previous one had left it.
	Shared
	// Unmatched is a delete that no version of a history shows. In a keyless table of current rows it is a removal that waits for
	// a row again, although its stored tombstone still names an insert.
	Unmatched
)

// Event is a pending event: one that the table's rows do not show, and that must be replayed with the next event of its key.
type Event struct {
	Kind Kind
	// Stamp to Before are as in fold.Event. TsUs is stored only for an Unmatched event.
	Stamp         fold.Stamp
	Sub           int32
	Op            connectors.Op
	TsUs          int64
	Tx            string
	From, To      fold.Hash
	Image, Before *Row
	// Change and Born are as in replay.Event.
	Change, Born string
	// AtMs is the Kafka time from which retention counts. The Base and Shared events of a key have the same.
	AtMs int64
}

// Pending holds the pending events by key. The zero value is empty.
//
// One statement can change millions of keys, and their events stay for days. Later merges must not pay for them, so only recently
// changed keys are stored in the state object. The others are in immutable segments, and the newest record of a key is the valid one.
type Pending struct {
	recent   records
	segments []pendingSegment // oldest first
}

// records maps keys to their encoded events. An empty record hides those in older segments.
type records map[fold.Hash]string

type pendingSegment struct {
	Segment
	records records
}

const (
	// inlinePending is the size in bytes up to which recent records stay in the state object.
	inlinePending = 64 << 10
	// largestPending is the size in bytes up to which segments are combined, which delays the table's merge.
	largestPending = 16 << 20
)

func (p *Pending) clone() Pending { return Pending{maps.Clone(p.recent), slices.Clip(p.segments)} }

func (p *Pending) record(h fold.Hash) string {
	if r, ok := p.recent[h]; ok {
		return r
	}
	return findRecord(p.segments, h)
}

func findRecord(segments []pendingSegment, h fold.Hash) string {
	for _, segment := range slices.Backward(segments) {
		if r, ok := segment.records[h]; ok {
			return r
		}
	}
	return ""
}

// Has reports whether a key has pending events.
func (p *Pending) Has(h fold.Hash) bool { return p.record(h) != "" }

// Of returns a copy of the pending events of a key, ordered by kind.
func (p *Pending) Of(h fold.Hash) []Event {
	events, _ := decodeRecord(p.record(h)) // records are checked when they are loaded
	return events
}

// Set replaces the pending events of a key, and reports whether they changed.
func (p *Pending) Set(h fold.Hash, events []Event) bool {
	r := encodeRecord(h, events)
	if r == p.record(h) {
		return false
	}
	if p.recent == nil {
		p.recent = records{}
	}

	p.recent[h] = r
	if r == findRecord(p.segments, h) {
		delete(p.recent, h)
	}
	return true
}

// All yields each key that has pending events, in no particular order. The caller may Set the key that it is given.
func (p *Pending) All() iter.Seq2[fold.Hash, []Event] {
	return func(yield func(fold.Hash, []Event) bool) {
		for h, r := range p.newest(0) {
			if r != "" && !yield(h, p.Of(h)) {
				return
			}
		}
	}
}

// newest returns the valid record of each key that is recent or in a segment from index from on.
func (p *Pending) newest(from int) records {
	all := records{}
	for _, g := range p.segments[from:] {
		maps.Copy(all, g.records)
	}
	maps.Copy(all, p.recent)
	maps.DeleteFunc(all, func(h fold.Hash, r string) bool { return r == "" && findRecord(p.segments[:from], h) == "" })
	return all
}

// Expire drops the events older than limit, in ms, and reports whether there were any.
func (p *Pending) Expire(limit int64) (changed bool) {
	for len(p.segments) > 0 && p.segments[0].NewestMs < limit { // a newer segment may still hide records of an older one
		p.segments, changed = p.segments[1:], true
	}
	for h, events := range p.All() {
		if rest := slices.DeleteFunc(events, func(e Event) bool { return e.AtMs < limit }); len(rest) < len(events) {
			changed = p.Set(h, rest) || changed
		}
	}
	return changed
}

// Detach makes all records recent, so that the state can be saved in another table.
func (p *Pending) Detach() { p.recent, p.segments = p.newest(0), nil }

// due returns the records that must become a segment, or nil, and the number of segments that stay. The new segment replaces those
// of similar size, so that there are few and each record is rewritten only a few times.
func (p *Pending) due() (all records, stay int) {
	size := int64(0)
	for _, r := range p.recent {
		size += hashBytes + int64(len(r))
	}
	if size <= inlinePending {
		return nil, 0
	}

	for stay = len(p.segments); stay > 0; stay-- {
		older := p.segments[stay-1].Size
		if older > 2*size || older+size > largestPending {
			break
		}
		size += older
	}

	return p.newest(stay), stay
}

func (r records) keys() []fold.Hash { return slices.SortedFunc(maps.Keys(r), fold.ByHash) }

func byKind(a, b Event) int { return cmp.Compare(a.Kind, b.Kind) }
