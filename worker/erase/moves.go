package erase

import (
	"cmp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// moves follows erased rows back through their key changes. A former key may have belonged to other rows before and after, so only some
// of its events are erased.
type moves struct {
	// former holds all keys that the rows have left.
	former map[fold.Hash]bool
	// due are the key changes whose old keys are still to be searched, and current those that are searched now, by old key.
	due, current map[fold.Hash][]moment
	seen         map[departure]bool
	events       map[fold.Hash][]event
}

// moment is when a change happened.
type moment struct {
	position connectors.Position
	us       int64
}

func (m moment) after(o moment) bool {
	if m.position != "" && o.position != "" {
		return m.position > o.position
	}
	return m.us > o.us
}

type departure struct {
	key fold.Hash
	moment
}

// event is a change of a former key.
type event struct {
	place
	moment
	fingerprint uint64
	deletes     bool
	tombstone   bool
	// from is the key that the row arrives from, or zero.
	from fold.Hash
	// foreign is set if the record is that of the row's arrival at its next key, and shared if it has changes of other rows.
	foreign, shared bool
}

func newMoves() *moves {
	return &moves{former: map[fold.Hash]bool{}, due: map[fold.Hash][]moment{}, seen: map[departure]bool{}}
}

// add notes that an erased row arrives from a key with the change c.
func (m *moves) add(from fold.Hash, c *connectors.Change) {
	m.leave(departure{from, moment{connectors.Position(strings.Clone(string(c.Position))), gather.Micros(c)}})
}

func (m *moves) leave(d departure) {
	if !m.seen[d] {
		m.seen[d] = true
		m.former[d.key] = true
		m.due[d.key] = append(m.due[d.key], d.moment)
	}
}

// next begins a search for the keys that are due, and reports whether there are any.
func (m *moves) next() bool {
	m.current = m.due
	m.due = map[fold.Hash][]moment{}
	m.events = map[fold.Hash][]event{}
	return len(m.current) > 0
}

func (m *moves) wanted(key fold.Hash) bool { return has(m.current, key) }

// note takes an event if its key is wanted.
func (m *moves) note(key fold.Hash, e event) {
	if m.wanted(key) {
		m.events[key] = append(m.events[key], e)
	}
}

// settle ends a search, and returns the events of the erased rows. Keys that they came from are due.
func (m *moves) settle() (out []event) {
	for key, departures := range m.current {
		all := lives(m.events[key])
		for _, at := range departures {
			var ours *life
			for _, l := range all {
				if l.ended && !l.end.after(at) {
					ours = l
				}
			}

			if ours == nil { // the delete was not sent, or is gone: then it is the row that had the key last
				for _, l := range all {
					if !l.events[0].after(at) {
						ours = l
					}
				}
			}

			if ours == nil {
				continue
			}

			for _, e := range ours.events {
				if !e.foreign && (ours.ended || !e.after(at)) {
					out = append(out, e)
					if !e.from.IsZero() {
						m.leave(departure{e.from, e.moment})
					}
				}
			}
		}
	}

	return out
}

// life holds the events of one row under a key.
type life struct {
	events []event
	ended  bool
	end    moment
}

// lives divides the events of a key by rows, in the order in which these got the key.
func lives(events []event) (all []*life) {
	slices.SortStableFunc(events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	})
	type identity struct {
		fingerprint uint64
		deletes     bool
	}

	var open []*life
	var last *life
	first := map[identity]*life{}
	for _, e := range events {
		id := identity{e.fingerprint, e.deletes}
		switch {
		case e.tombstone:
			if last == nil {
				continue
			}
		case e.position != "" && first[id] != nil: // a repeat
			last = first[id]
		default:
			// Within a transaction a row may take the key before the previous one has left it. A delete is then of the older one.
			if len(open) == 0 || !e.from.IsZero() {
				all = append(all, &life{})
				open = append(open, all[len(all)-1])
			}

			last = open[len(open)-1]
			if e.deletes {
				last, open = open[0], open[1:]
				last.ended, last.end = true, e.moment
			}
			first[id] = last
		}

		last.events = append(last.events, e)
	}

	return all
}
