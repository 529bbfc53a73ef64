package fold

import (
	"maps"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// Meta is what a row records about the event that produced it.
type Meta struct {
	Op      byte // 'c', 'u', 'r' or, under soft deletes, 'd'
	TsUs    int64
	EventID string
}

// Image is a row in memory, with one value for each source column of the table.
type Image struct {
	Vals []connectors.Value
	// Rescue holds the values that did not fit their columns, as raw JSON. It may be nil.
	Rescue map[int]string
	// Surplus holds the fields that have no column, as raw JSON by name. It may be nil, and is never changed in place.
	Surplus map[string]string
	// From holds, for each column that was carried over, the stamp of the event that supplied the value. It may be nil. The
	// zero Stamp marks a value that is unknown, or guessed from the old key's row before the delete arrived that shows which row moved.
	From map[int]Stamp
	// Floors is the same for the columns that the table does not have yet. It is nil in a full image.
	Floors *Floors
	// Unresolved is set if only all events of the row can show that its carried values are right: one turned out to belong to another row,
	// or was taken from a snapshot's row at the new key. It passes on with the values.
	Unresolved bool
	// Origin identifies the key change that moved the row to its key. It is kept as long as columns are carried over.
	Origin string

	Meta  Meta
	Stamp Stamp
	// Table names the source table. It is empty if unknown.
	Table string
	// Deleted marks the last image of a row under soft deletes.
	Deleted bool
	// Took is, for a deleted row, the stamp of the row that the delete removed if both are in one transaction, or if that row differs
	// from the before image. It is the delete's own stamp if it removed nothing, and otherwise zero.
	Took Stamp
}

// Noted reports whether the row needs an entry in _cdc_carried.
func (m *Image) Noted() bool { return len(m.From) > 0 || m.Took.Set() || m.Floors != nil }

// Clone returns a copy with its own Vals, Rescue and From.
func (m *Image) Clone() *Image {
	c := *m
	c.Vals = append([]connectors.Value(nil), m.Vals...)
	c.Rescue, c.From = nil, nil
	for k, v := range m.Rescue {
		c.SetRescue(k, v)
	}

	for k, v := range m.From {
		c.SetFrom(k, v)
	}
	return &c
}

// SetRescue records, as raw JSON, a value that does not fit its column.
func (m *Image) SetRescue(col int, raw string) {
	if m.Rescue == nil {
		m.Rescue = map[int]string{}
	}
	m.Rescue[col] = raw
}

// SetFrom records that the value of a column is carried over from the event at s.
func (m *Image) SetFrom(col int, s Stamp) {
	if m.From == nil {
		m.From = map[int]Stamp{}
	}
	m.From[col] = s
}

// StampAt returns the stamp of the event that supplied a column's value.
func (m *Image) StampAt(col int) Stamp {
	if s, ok := m.From[col]; ok {
		return s
	}
	return m.Stamp
}

// Take carries a column over from o. from is the stamp of the event that supplied the value.
func (m *Image) Take(col int, o *Image, from Stamp) {
	m.Vals[col] = o.At(col)
	delete(m.Rescue, col)
	if raw, ok := o.Rescue[col]; ok {
		m.SetRescue(col, raw)
	}
	m.SetFrom(col, from)
	m.Unresolved = m.Unresolved || o.Unresolved
}

// Forget sets a column to NULL. No event older than from may fill it.
func (m *Image) Forget(col int, from Stamp) {
	m.Vals[col] = connectors.NullValue()
	delete(m.Rescue, col)
	m.SetFrom(col, from)
}

// Tidy drops notes that are no longer needed: From for columns that the row's own event supplies, and Origin if all
// values are newer than the key change.
func (m *Image) Tidy() {
	since := true
	for col, from := range m.From {
		if m.Stamp.Set() && Compare(from, m.Stamp) >= 0 {
			delete(m.From, col)
		} else {
			since = since && from.Set() && compareOrigin(m.Origin, from) > 0
		}
	}

	if since {
		m.Origin = ""
	}
	m.Unresolved = m.Unresolved && len(m.From) > 0
}

// MarkGuessed marks the values that the row took along from its old key as guesses. The first release stores a flag for the whole
// row instead.
func (m *Image) MarkGuessed() {
	m.Unresolved = len(m.From) > 0
	for col, from := range m.From {
		if m.Origin == "" || !SinceOrigin(m.Origin, from) {
			m.From[col] = Stamp{}
		}
	}
}

// HasUnresolved reports whether a carried value may be wrong: Unresolved is set, or the row changed its key and a value is guessed or
// unknown.
func (m *Image) HasUnresolved() bool {
	for _, from := range m.From {
		if m.Unresolved || (m.Origin != "" && !from.Set()) {
			return !m.Deleted
		}
	}
	return false
}

// Bytes returns the approximate number of bytes that the values point to.
func (m *Image) Bytes() int64 { return bytesOf(m.Vals) }

func bytesOf(values []connectors.Value) (n int64) {
	const valueBytes = 40 // the size of a connectors.Value
	for i := range values {
		n += valueBytes + int64(len(values[i].Str))
		if values[i].Kind >= schema.Array {
			n += bytesOf(values[i].Kids())
		}
	}
	return n
}

// Inherit carries the columns that m omits over from o, which may be nil.
func (m *Image) Inherit(o *Image) {
	if o == nil {
		return
	}

	m.RaiseFloors(o)
	for i := range m.Vals {
		if Unknown(&m.Vals[i]) && i < len(o.Vals) && !Unknown(&o.Vals[i]) {
			// The value keeps the stamp of the event that first supplied it, so that a late event in between can still replace it.
			m.Take(i, o, o.StampAt(i))
		}
	}
}

// BlankSince sets unknown columns to NULL and returns their number. No event older than floor may fill them.
func (m *Image) BlankSince(floor Stamp) (n int) {
	m.RaiseFloors(&Image{Stamp: floor})
	for i := range m.Vals {
		if Unknown(&m.Vals[i]) {
			m.Vals[i] = connectors.NullValue()
			m.SetFrom(i, floor)
			n++
		}
	}
	return n
}

// At returns a column's value; columns that were added after the image was made are NULL.
func (m *Image) At(col int) connectors.Value {
	if col < len(m.Vals) {
		return m.Vals[col]
	}
	return connectors.NullValue()
}

// Unknown reports whether the event omitted the value.
func Unknown(v *connectors.Value) bool {
	return v.State == connectors.Unavailable || v.State == connectors.Absent
}

// Gaps reports whether a value, or any part of a nested value, is unknown.
func Gaps(v *connectors.Value) bool {
	if v.State != connectors.Present {
		return Unknown(v)
	}
	if v.Kind < schema.Array {
		return false
	}

	kids := v.Kids()
	for i := range kids {
		if Gaps(&kids[i]) {
			return true
		}
	}

	return false
}

// FillGaps fills the unknown parts of a nested value from an older one. It matches struct members by index, map entries by key, and array
// elements by index if the lengths are equal. Parts that remain unknown become NULL.
func FillGaps(v, old connectors.Value) connectors.Value {
	if Unknown(&v) {
		if old.State == connectors.Present {
			return old
		}
		return connectors.NullValue()
	}

	if v.State != connectors.Present || v.Kind < schema.Array || !Gaps(&v) {
		return v
	}

	kids := append([]connectors.Value(nil), v.Kids()...)
	same := old.State == connectors.Present && old.Kind == v.Kind
	was := old.Kids()
	for i := range kids {
		var o connectors.Value
		switch {
		case !same:
		case v.Kind == schema.Map:
			// The children of a map alternate between keys and values.
			if i%2 == 0 {
				continue
			}
			for k := 0; k+1 < len(was); k += 2 {
				if was[k].Equal(kids[i-1]) {
					o = was[k+1]
					break
				}
			}
		case v.Kind == schema.Array && len(was) != len(kids):
		case i < len(was):
			o = was[i]
		}

		kids[i] = FillGaps(kids[i], o)
	}

	return connectors.Nested(v.Kind, kids)
}

// Agrees reports whether row matches every value that e supplies.
func Agrees(e, row *Image) bool {
	for i := range e.Vals {
		v := &e.Vals[i]
		if Gaps(v) {
			continue
		}

		o := row.At(i)
		if v.State != connectors.Present && o.State != connectors.Present {
			continue
		}
		if !v.Equal(o) {
			return false
		}
	}

	return true
}

// Differ reports whether two images have different non-NULL values in some column, ignoring changes of its type. If so, they are
// different rows or different versions of one.
func Differ(a, b *Image) bool {
	var x, y []byte
	for i := range a.Vals {
		if v, o := a.Vals[i], b.At(i); v.State == connectors.Present && o.State == connectors.Present && !Gaps(&v) {
			x = AppendCanonical(x[:0], &v)
			y = AppendCanonical(y[:0], &o)
			if string(x) != string(y) {
				return true
			}
		}
	}

	for name, raw := range a.Surplus {
		if other := b.Surplus[name]; other != "" && other != raw {
			return true
		}
	}

	return false
}

// SameRow reports whether two images would be stored as the same row.
func SameRow(a, b *Image) bool {
	sameEvent := a.Stamp.Seq() == b.Stamp.Seq() && a.Meta == b.Meta && a.Deleted == b.Deleted && a.Took.Seq() == b.Took.Seq()
	if !sameEvent {
		return false
	}
	sameNotes := a.Origin == b.Origin && a.Unresolved == b.Unresolved && len(a.From) == len(b.From) && len(a.Rescue) == len(b.Rescue)
	if !sameNotes || !sameFloors(a, b) || !maps.Equal(a.Surplus, b.Surplus) {
		return false
	}

	for c, s := range a.From {
		if t, ok := b.From[c]; !ok || s.Seq() != t.Seq() {
			return false
		}
	}

	for c, r := range a.Rescue {
		if b.Rescue[c] != r {
			return false
		}
	}

	for i := 0; i < max(len(a.Vals), len(b.Vals)); i++ {
		x, y := a.At(i), b.At(i)
		if x.State != connectors.Present && y.State != connectors.Present {
			continue
		}
		if !x.Equal(y) {
			return false
		}
	}

	return true
}
