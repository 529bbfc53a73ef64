package fold

import (
	"maps"
	"math"
)

// Floors is Image.From for the columns that the table does not have yet. An update that omits such a column says nothing about it, so an
// older event that arrives later may still supply its value. That event must be newer than the column's *floor*: the row's last delete, its
// last full image, or the last event with an explicit NULL in that field.
//
// A row without Floors is a full image, whose own stamp is the floor of all such columns. Floors are never changed in place.
type Floors struct {
	// Named has the floors of single fields by their names in the source, and Rest is that of all others.
	Named map[string]Stamp
	Rest  Stamp
}

// OwnStamp stands for the stamp of the image itself in Floors, which is not final until its events are sorted.
var OwnStamp = Stamp{Epoch: math.MaxUint32}

// maxNamedFloors limits Floors.Named (D9). A row that would have more counts as a full image, so that no value returns.
const maxNamedFloors = 1024

// Floor returns the floor of a field that has no column, by its name in the source.
func (m *Image) Floor(name string) Stamp {
	if m.Floors != nil {
		if floor, isNamed := m.Floors.Named[name]; isNamed {
			return m.resolve(floor)
		}
	}
	return m.RestFloor()
}

// RestFloor returns the floor of the fields that Floors does not name.
func (m *Image) RestFloor() Stamp {
	if m.Floors == nil {
		return m.Stamp
	}
	return m.resolve(m.Floors.Rest)
}

func (m *Image) resolve(floor Stamp) Stamp {
	if floor == OwnStamp {
		return m.Stamp
	}
	return floor
}

// RaiseFloors raises the floors of m to those of an earlier image of its row. A delete is passed as an image that has only a stamp.
func (m *Image) RaiseFloors(earlier *Image) {
	if m.Floors == nil {
		return
	}

	raised := Floors{Rest: newer(m.RestFloor(), earlier.RestFloor())}
	for _, of := range []*Floors{m.Floors, earlier.Floors} {
		if of == nil {
			continue
		}
		for name := range of.Named {
			raised.name(name, newer(m.Floor(name), earlier.Floor(name)))
		}
	}

	isFull := len(raised.Named) == 0 && sameSeq(raised.Rest, m.Stamp)
	switch {
	case isFull || len(raised.Named) > maxNamedFloors:
		m.Floors = nil
	case raised.Rest != m.Floors.Rest || len(raised.Named)+len(m.Floors.Named) > 0:
		m.Floors = new(raised)
	}
}

// name records the floor of a field, unless Rest covers it.
func (f *Floors) name(field string, floor Stamp) {
	if sameSeq(floor, f.Rest) {
		return
	}
	if f.Named == nil {
		f.Named = map[string]Stamp{}
	}
	f.Named[field] = floor
}

func newer(a, b Stamp) Stamp {
	if Compare(a, b) < 0 {
		return b
	}
	return a
}

// sameSeq reports whether two stamps are stored as the same sequence.
func sameSeq(a, b Stamp) bool {
	a.Ts, a.Exact = b.Ts, b.Exact
	return a == b
}

// OmitAlike reports whether the events of two partial images mention the same fields. Equal values alone do not make one a repeat of the
// other, since an omitted value may equal that of the other event.
func OmitAlike(a, b *Image) bool {
	if a.Floors == nil || b.Floors == nil {
		return true
	}

	for col := range min(len(a.Vals), len(b.Vals)) {
		if a.omits(col) != b.omits(col) {
			return false
		}
	}
	return maps.Equal(a.ownFields(), b.ownFields())
}

// ownFields returns the fields without a column that the image's own event has set to NULL.
func (m *Image) ownFields() map[string]bool {
	own := map[string]bool{}
	for name, floor := range m.Floors.Named {
		if floor == OwnStamp || (floor.Set() && sameSeq(floor, m.Stamp)) {
			own[name] = true
		}
	}
	return own
}

func sameFloors(a, b *Image) bool {
	if a.Floors == nil || b.Floors == nil {
		return a.Floors == b.Floors
	}
	same := func(x, y Stamp) bool { return sameSeq(a.resolve(x), b.resolve(y)) }
	return same(a.Floors.Rest, b.Floors.Rest) && maps.EqualFunc(a.Floors.Named, b.Floors.Named, same)
}
