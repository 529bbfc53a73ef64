package vec

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
)

// HasSpellings reports whether different texts of a column can be equal: numbers such as 1.5 and 1.50, or chars of any length.
func (v *Vec) HasSpellings() bool {
	return numeral.Is(v.Type) || (v.Type.Fields != nil && pgtype.IsChar(v.Type) && pgtype.Length(v.Type) == 0)
}

// Canonical returns the column with one text for all texts that are equal. Other columns stay as they are.
func (v *Vec) Canonical() *Vec {
	switch {
	case !v.HasSpellings():
		return v
	case numeral.Is(v.Type):
		return &Vec{Type: v.Type, Null: v.Null, Strs: numeral.AllCanonical(v.Strs)}
	}

	out := &Vec{Type: v.Type, Null: v.Null, Strs: make([]string, len(v.Strs))}
	for i, s := range v.Strs {
		out.Strs[i] = pgtype.Trim(s)
	}
	return out
}

// Groups numbers the distinct combinations of values of some columns, from 0 and in the order of their appearance. Null
// counts as a value.
type Groups struct {
	// Keys are the values of each group.
	Keys []*Vec

	slots  []slot   // a hash table with linear probing that is at most half full; its size is a power of two
	hashes []uint32 // of the rows of the current batch
	n      int32
	bytes  int64
}

type slot struct {
	hash uint32
	next int32 // the group plus 1; 0: the slot is free
}

// NewGroups returns groups for columns with the types of keys.
func NewGroups(keys []*Vec) *Groups {
	g := &Groups{slots: make([]slot, 16)}
	for _, v := range keys {
		g.Keys = append(g.Keys, New(v.Type, 0))
	}
	return g
}

// Len returns the number of groups.
func (g *Groups) Len() int { return int(g.n) }

// Bytes returns about how much memory they use.
func (g *Groups) Bytes() int64 { return g.bytes }

// Of returns the group of each of n rows, and adds new groups.
func (g *Groups) Of(keys []*Vec, n int) []int32 { return g.number(keys, n, true) }

// Find returns the group of each of n rows, or -1 if there is none.
func (g *Groups) Find(keys []*Vec, n int) []int32 { return g.number(keys, n, false) }

func (g *Groups) number(keys []*Vec, n int, add bool) []int32 {
	out := make([]int32, n)
	if len(keys) == 0 {
		if add && n > 0 {
			g.n = 1
		}
		return out
	}

	g.hashes = slices.Grow(g.hashes[:0], n)[:n]
	clear(g.hashes)
	for _, v := range keys {
		v.Canonical().hash(g.hashes)
	}

	// Most rows belong to the first group with their hash. Short loops check that, in which the processor can wait for many at once.
	g.guess(out)
	for k, v := range keys {
		confirm(out, v, g.Keys[k])
	}

	for i, h := range g.hashes {
		if out[i] >= 0 {
			continue
		}

		mask := uint32(len(g.slots) - 1)
		at := h & mask
		s := g.slots[at]
		for s.next != 0 && (s.hash != h || !g.equal(keys, i, int(s.next-1))) {
			at = (at + 1) & mask
			s = g.slots[at]
		}

		out[i] = s.next - 1
		if s.next == 0 && add {
			out[i] = g.n
			g.slots[at] = slot{h, g.n + 1}
			g.add(keys, i)
		}
	}

	return out
}

// guess sets the group of each row to the first one with its hash, or to -1.
func (g *Groups) guess(groups []int32) {
	slots, mask := g.slots, uint32(len(g.slots)-1)
	for i, h := range g.hashes {
		at := h & mask
		for slots[at].hash != h && slots[at].next != 0 {
			at = (at + 1) & mask
		}
		groups[i] = slots[at].next - 1
	}
}

// confirm sets the group of each row to -1 unless its value is identical to the group's key.
func confirm(groups []int32, v, keys *Vec) {
	confirmValues(groups, v.Ints, keys.Ints)
	confirmValues(groups, v.Floats, keys.Floats)
	confirmValues(groups, v.Decs, keys.Decs)
	confirmValues(groups, v.Strs, keys.Strs)
	if v.Null == nil && keys.Null == nil && v.Nested == nil {
		return
	}

	for i, group := range groups {
		if group >= 0 && (v.Nested != nil || v.IsNull(i) != keys.IsNull(int(group))) {
			groups[i] = -1
		}
	}
}

func confirmValues[T comparable](groups []int32, values, keys []T) {
	if len(values) == 0 || len(keys) == 0 { // The column has another class.
		return
	}
	for i, group := range groups {
		if group >= 0 && values[i] != keys[group] {
			groups[i] = -1
		}
	}
}

// add makes row i the next group.
func (g *Groups) add(keys []*Vec, i int) {
	for k, v := range keys {
		g.Keys[k].Append(v, i)
		g.bytes += 48
		if v.Strs != nil {
			g.bytes += int64(len(v.Strs[i])) + 16
		} else if v.Nested != nil {
			g.bytes += int64(len(v.AppendKey(nil, i)))
		}
	}

	g.n++
	if 2*int(g.n) <= len(g.slots) {
		return
	}

	old := g.slots
	g.slots = make([]slot, 2*len(old))
	mask := uint32(len(g.slots) - 1)
	for _, s := range old {
		if s.next == 0 {
			continue
		}
		at := s.hash & mask
		for g.slots[at].next != 0 {
			at = (at + 1) & mask
		}
		g.slots[at] = s
	}
}

// equal reports whether row i has the values of a group.
func (g *Groups) equal(keys []*Vec, i, group int) bool {
	for k, v := range keys {
		var same bool
		switch o := g.Keys[k]; {
		case v.IsNull(i) || o.IsNull(group):
			same = v.IsNull(i) == o.IsNull(group)
		case v.Ints != nil:
			same = v.Ints[i] == o.Ints[group]
		case v.Strs != nil && len(v.Strs[i]) == 1 && len(o.Strs[group]) == 1: // flags are common keys
			same = v.Strs[i][0] == o.Strs[group][0]
		case v.Nested != nil:
			same = bytes.Equal(v.AppendKey(nil, i), o.AppendKey(nil, group))
		default:
			same = (v.Strs != nil && v.Strs[i] == o.Strs[group]) || v.Compare(i, o, group) == 0
		}

		if !same {
			return false
		}
	}

	return true
}

// The seeds differ between processes, so that no table can have values that always collide.
var seed, wordSeed = maphash.MakeSeed(), maphash.Comparable(maphash.MakeSeed(), 0)

// hash mixes the value of each row into its hash.
func (v *Vec) hash(hashes []uint32) {
	if v.Null == nil && v.Ints != nil {
		for i, x := range v.Ints[:len(hashes)] {
			hashes[i] = mix(hashes[i], uint64(x))
		}
		return
	}

	for i, h := range hashes {
		var x uint64
		switch {
		case v.IsNull(i):
		case v.Ints != nil:
			x = uint64(v.Ints[i])
		case v.Strs != nil && len(v.Strs[i]) < 4:
			for k := range len(v.Strs[i]) {
				x = x<<8 + uint64(v.Strs[i][k]) + 1
			}
		case v.Strs != nil:
			x = maphash.String(seed, v.Strs[i])
		case v.Floats != nil:
			x = uint64(FloatKey(v.Floats[i]))
		case v.Decs != nil:
			x = maphash.Comparable(seed, v.Decs[i])
		default:
			x = maphash.Bytes(seed, v.AppendKey(nil, i))
		}

		hashes[i] = mix(h, x)
	}
}

func mix(hash uint32, x uint64) uint32 {
	hi, lo := bits.Mul64(x^wordSeed, 0x9e37_79b9_7f4a_7c15)
	return uint32((hi ^ lo + uint64(hash)) * 0xbf58_476d_1ce4_e5b9 >> 32)
}

// AppendKey appends bytes that are the same for equal values of the column's type, and no other's begin.
func (v *Vec) AppendKey(dst []byte, i int) []byte {
	if v.IsNull(i) {
		return append(dst, 0)
	}

	dst = append(dst, 1)
	switch ClassOf(v.Type) {
	case Ints:
		return binary.LittleEndian.AppendUint64(dst, uint64(v.Ints[i]))
	case Floats:
		return binary.LittleEndian.AppendUint64(dst, uint64(FloatKey(v.Floats[i])))
	case Decs:
		dst = binary.LittleEndian.AppendUint64(dst, v.Decs[i].LowBits())
		return binary.LittleEndian.AppendUint64(dst, uint64(v.Decs[i].HighBits()))
	case Strs:
		dst = binary.AppendUvarint(dst, uint64(len(v.Strs[i])))
		return append(dst, v.Strs[i]...)
	}

	return appendNested(dst, v.Nested[i])
}

func appendNested(dst []byte, x connectors.Value) []byte {
	if x.State != connectors.Present {
		return append(dst, 0)
	}

	dst = append(dst, 1)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(x.Int))
	dst = binary.AppendUvarint(dst, uint64(len(x.Str)))
	dst = append(dst, x.Str...)
	dst = binary.AppendUvarint(dst, uint64(len(x.Kids())))
	for _, k := range x.Kids() {
		dst = appendNested(dst, k)
	}
	return dst
}
