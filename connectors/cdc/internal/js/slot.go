package js

import (
	"strings"

	"sluice.io/sluice/connectors"
)

const (
	// A Slot starts again when its gaps take maxSlotBytes, so that memory stays bounded (D9). Each takes gapBytes besides its text.
	maxSlotBytes, gapBytes = 128 << 10, 48
	// maxChoices limits the gaps that are tried in one place.
	maxChoices = 16
)

// Slot remembers how rows of one kind, such as before, after or key, were written. The zero Slot is ready for use.
//
// It keeps the gaps between the values of rows that the parser has read. A text with the same gaps has the same shape, so only its values
// need parsing. Rows that begin alike share their first gaps. After {"a":1,"b":2} and {"a":3, "c": 4}, the tree is:
//
//	{"a": ─┬─ ,"b":  ── }
//	       └─ , "c": ── }
type Slot struct {
	first *gap
	bytes int
}

// gap is the text before a value of a row, or after its last one.
type gap struct {
	text string
	// next follows the value, and other is tried if the text does not match.
	next, other *gap
	// columns is the number of values in the shortest row with this gap.
	columns int
	// shape is the list of the row's columns. It is set only if the gap ends a row.
	shape *connectors.Shape
}

// isAt reports whether s has the gap at i, without further white space before the value.
func (g *gap) isAt(s string, i int) bool {
	end := i + len(g.text)
	if end >= len(s) {
		return g.shape != nil && s[i:] == g.text
	}
	return s[i:end] == g.text && (s[end] > ' ' || g.shape != nil)
}

// ReadKnownRow reads the JSON object at s[i] into row if the slot knows its gaps, and returns the index after it. For any other text it
// returns -1, and changes neither row nor Err.
func (r *Reader) ReadKnownRow(s string, i int, slot *Slot, row *connectors.Row) int {
	err, found, decimals := r.Err, r.Found, r.VarDecimals
	r.StartRow()

	var values []connectors.Value
	for g, column := slot.first, 0; g != nil && i >= 0; {
		if !g.isAt(s, i) {
			g = g.other
			continue
		}

		i += len(g.text)
		if g.shape != nil {
			r.FinishRow(row, g.shape, values)
			return i
		}

		if column == len(values) {
			values = r.extend(values, g.columns)
		}
		i = r.PlainValue(s, i, &values[column], column)
		column++
		g = g.next
	}

	// The caller will parse the text again, so give back the memory of the values, and undo what reading them has counted.
	r.unread(values)
	r.Err, r.Found, r.VarDecimals = err, found, decimals
	return -1
}

// learn adds the gaps of the object s[start:end], in which no name repeats.
func (slot *Slot) learn(s string, start, end int, members []member, shape *connectors.Shape) {
	if slot.bytes > maxSlotBytes {
		*slot = Slot{}
	}

	choices := &slot.first
	for _, m := range members {
		choices = &slot.gapAmong(choices, s[start:m.at], len(members)).next
		start = m.end
	}
	slot.gapAmong(choices, s[start:end], len(members)).shape = shape
}

// gapAmong returns the gap with a text from a list of choices. It adds the gap if necessary, in place of the last one if the list is full.
func (slot *Slot) gapAmong(choice **gap, text string, columns int) *gap {
	for tried := 1; *choice != nil; tried++ {
		g := *choice
		if g.text == text {
			g.columns = min(g.columns, columns)
			return g
		}
		if tried == maxChoices {
			break
		}
		choice = &g.other
	}

	*choice = &gap{text: strings.Clone(text), columns: columns}
	slot.bytes += gapBytes + len(text)
	return *choice
}
