package erase

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Of the events of a former key only those of the row that has left it are erased.
func TestFormerKeys(t *testing.T) {
	key, earlier := fold.Hash{Lo: 1}, fold.Hash{Lo: 2}
	// An event is a letter and its position: c inserts, u updates, d deletes, m arrives from the earlier key, t is a tombstone.
	for _, c := range []struct {
		name, events, left, want string
		goesOn                   bool
	}{
		{name: "the only row", events: "c1 u2 d3 t", left: "3", want: "[0 1 2 3]"},
		{name: "rows before and after", events: "c1 d2 t c3 d4 t c5 u6 d7", left: "4", want: "[3 4 5]"},
		{name: "another row arrives before it has left", events: "c1 m2 d3 t u4", left: "3", want: "[0 2 3]"},
		{name: "it came from another key", events: "c1 d2 m3 d4", left: "4", want: "[2 3]", goesOn: true},
		{name: "repeats", events: "c1 d2 c3 c1 d2 c3", left: "2", want: "[0 1 3 4]"},
		{name: "its beginning has expired", events: "u2 d3 c4", left: "3", want: "[0 1]"},
		{name: "no delete was sent", events: "c1 u2 u4", left: "3", want: "[0 1]"},
		{name: "all of it has expired", events: "c4", left: "3", want: "[]"},
	} {
		m := newMoves()
		m.leave(departure{key, moment{position: connectors.Position(c.left)}})
		m.next()

		for i, text := range strings.Fields(c.events) {
			e := event{
				offset:      int64(i),
				position:    connectors.Position(text[1:]),
				deletes:     text[0] == 'd',
				tombstone:   text == "t",
				fingerprint: uint64(text[len(text)-1]),
			}
			if text[0] == 'm' {
				e.from = earlier
			}
			m.note(key, e)
		}

		var offsets []int64
		for _, e := range m.settle() {
			offsets = append(offsets, e.offset)
		}
		if got := fmt.Sprint(offsets); got != c.want || m.next() != c.goesOn {
			t.Errorf("%s: %s, and then %v", c.name, got, m.current)
		}
	}
}

// Some sources give their events no position. Then their times decide which row had a key.
func TestFormerKeyWithoutPositions(t *testing.T) {
	key := fold.Hash{Lo: 1}
	m := newMoves()
	m.leave(departure{key, moment{us: 4}})
	m.next()

	for i := range int64(6) { // three rows, each with an insert and a delete
		m.note(key, event{offset: i, us: i + 1, deletes: i%2 == 1})
	}
	if got := m.settle(); len(got) != 2 || got[0].offset != 2 || got[1].offset != 3 {
		t.Errorf("got %+v, want the events of the second row", got)
	}
}
