package js

import (
	"strings"

	"sluice.io/sluice/connectors"
)

const (
	// A Slot starts again when its gaps take maxSlotBytes, so that memory stays bounded (D9). Each takes gapBytes besides its text.
	maxSlotBytes, gapBytes = 512 << 10, 192
	// maxChoices limits the gaps that are tried before the text is scanned.
	maxChoices = 4
)

// Slot remembers how rows of one kind, such as before, after or key, were written. The zero Slot is ready for use.
//
// It keeps the gaps between the values of rows that the parser has read. Those of {"a":1,"b":2} are {"a": and ,"b": and }. In a text that
// consists of known gaps, only the values need parsing. Each gap is kept once, so the Slot grows with the names of optional members, and
// not with their combinations.
//
// A row is first compared with the previous one. Where they differ, the gaps that have followed the last common one are tried.
type Slot struct {
	gaps   map[string]*gap
	fields map[string]*field
	bytes  int
	// start precedes the first gap of every row.
	start gap

	// path has the gaps of the previous row. shape is its list of columns, or nil if the path has changed since that was found.
	path  []*gap
	shape *connectors.Shape
	// paths counts the paths whose shape was looked for.
	paths uint64
}

// gap is the text before a value of a row, or after its last one.
type gap struct {
	text string
	// field is nil if the gap ends a row.
	field *field
	// next has gaps that have followed this one. The frequent ones move to the front.
	next [maxChoices]*gap
}

// field is the name of a member, which several gaps may spell.
type field struct {
	name string
	hash uint64
	// lastPath is the number of the last path that had the name.
	lastPath uint64
}

// isAt reports whether s has the gap at i, without further white space before the value.
func (g *gap) isAt(s string, i int) bool {
	end := i + len(g.text)
	if end >= len(s) {
		return g.field == nil && s[i:] == g.text
	}
	return s[i:end] == g.text && (s[end] > ' ' || g.field == nil)
}

// ReadKnownRow reads the JSON object at s[i] into row if the slot knows its gaps, and returns the index after it. For any other text it
// returns -1, and changes neither row nor Err.
func (r *Reader) ReadKnownRow(s string, i int, slot *Slot, row *connectors.Row) int {
	err, found, decimals := r.Err, r.Found, r.VarDecimals
	r.StartRow()

	values := r.Values(max(0, len(slot.path)-1))
	for column := 0; i >= 0; column++ {
		isAsBefore := column < len(slot.path) && slot.path[column].isAt(s, i)
		if !isAsBefore && !slot.branch(s, i, column) {
			break
		}

		g := slot.path[column]
		i += len(g.text)

		if g.field == nil {
			if slot.shape == nil && !r.findShape(slot) {
				break
			}
			r.unread(values[column:])
			r.FinishRow(row, slot.shape, values[:column:column])
			return i
		}

		if column == len(values) {
			values = r.extend(values, column+column/2+1)
		}
		i = r.PlainValue(s, i, &values[column], column)
	}

	// The caller will parse the text again, so give back the memory of the values, and undo what reading them has counted.
	r.unread(values)
	r.Err, r.Found, r.VarDecimals = err, found, decimals
	return -1
}

// branch replaces the path from a column on with the gap at s[i]. It reports whether that is known.
func (slot *Slot) branch(s string, i, column int) bool {
	previous := &slot.start
	if column > 0 {
		previous = slot.path[column-1]
	}

	g := previous.follower(s, i)
	if g == nil {
		g = slot.gaps[gapAt(s, i, column == 0)]
		previous.next[maxChoices-1] = g
	}
	if g == nil || column > maxColumns {
		return false
	}

	slot.path = append(slot.path[:column], g)
	slot.shape = nil
	return true
}

// follower returns the gap at s[i] if it is among those that have followed g, and otherwise nil.
func (g *gap) follower(s string, i int) *gap {
	for k, next := range &g.next {
		if next == nil || !next.isAt(s, i) {
			continue
		}
		if k > 0 {
			g.next[k-1], g.next[k] = next, g.next[k-1]
		}
		return next
	}

	return nil
}

// gapAt scans the gap at s[i]. It returns "" if there is none.
func gapAt(s string, i int, isFirst bool) string {
	end, more := -1, false
	if !isFirst {
		end, more = Next(s, i, '}')
	} else if strings.HasPrefix(s[i:], "{") {
		end, more = Open(s, i, '}')
	}

	if more {
		_, _, end = Member(s, end)
	}
	if end < 0 {
		return ""
	}
	return s[i:end]
}

// findShape sets the shape of the slot's path. It reports false if a name repeats.
func (r *Reader) findShape(slot *Slot) bool {
	slot.paths++
	r.names = r.names[:0]
	var hash uint64
	for _, g := range slot.path[:len(slot.path)-1] {
		if g.field.lastPath == slot.paths {
			return false
		}
		g.field.lastPath = slot.paths
		r.names = append(r.names, g.field.name)
		hash = extendHash(hash, g.field.hash)
	}

	slot.shape = r.sharedShape(r.names, hash, false)
	return true
}

// learn adds the gaps of the object s[start:end], in which no name repeats. names are those of its shape.
func (slot *Slot) learn(s string, start, end int, members []member, names []string) {
	if slot.gaps == nil || slot.bytes > maxSlotBytes {
		*slot = Slot{gaps: map[string]*gap{}, fields: map[string]*field{}}
	}

	for k, name := range names {
		f := slot.fields[name]
		if f == nil {
			f = &field{name: name, hash: hashName(name)}
			slot.fields[name] = f
			slot.bytes += len(name)
		}

		slot.addGap(s[start:members[k].at], f)
		start = members[k].end
	}

	slot.addGap(s[start:end], nil)
}

func (slot *Slot) addGap(text string, f *field) {
	if slot.gaps[text] != nil {
		return
	}

	g := &gap{text: strings.Clone(text), field: f}
	slot.gaps[g.text] = g
	slot.bytes += gapBytes + len(text)
}
