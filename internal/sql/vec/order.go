package vec

import (
	"cmp"
	"encoding/binary"
	"math"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
)

// Compare orders value i of v and value j of another column of the same type, neither of them null.
func (v *Vec) Compare(i int, o *Vec, j int) int {
	switch ClassOf(v.Type) {
	case Ints:
		return cmp.Compare(v.Ints[i], o.Ints[j])
	case Floats:
		return CompareFloats(v.Floats[i], o.Floats[j])
	case Decs:
		return v.Decs[i].Cmp(o.Decs[j])
	case Strs:
		if numeral.Is(v.Type) {
			return numeral.Compare(v.Strs[i], o.Strs[j])
		}
		if v.Type.Fields != nil && pgtype.Collated(v.Type) {
			return pgtype.Compare(v.Type, v.Strs[i], o.Strs[j])
		}
		return strings.Compare(v.Strs[i], o.Strs[j])
	}

	return 0
}

// HasNaturalOrder reports whether Compare orders the values of a type as numbers, or by their bytes.
func HasNaturalOrder(t schema.Type) bool {
	return ClassOf(t) != Nested && t.Kind != schema.Void && !numeral.Is(t) && !pgtype.Collated(t)
}

// CompareFloats orders numbers with NaN above all and equal to itself.
func CompareFloats(a, b float64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	case a == b:
		return 0
	}
	return cmp.Compare(bit(math.IsNaN(a)), bit(math.IsNaN(b)))
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// FloatKey returns the same bits for numbers that are equal.
func FloatKey(f float64) int64 {
	switch {
	case f != f:
		return 0x7ff8_0000_0000_0001
	case f == 0:
		return 0
	}
	return int64(math.Float64bits(f))
}

// AppendOrder appends bytes that have the order of Compare, for a value that is neither null nor nested. Equal values
// have equal bytes, and those of one value never begin those of another.
func (v *Vec) AppendOrder(dst []byte, i int) []byte {
	const top = 1 << 63
	switch {
	case v.Ints != nil:
		return binary.BigEndian.AppendUint64(dst, uint64(v.Ints[i])^top)
	case v.Floats != nil:
		bits := FloatKey(v.Floats[i])
		return binary.BigEndian.AppendUint64(dst, uint64(bits)^(uint64(bits>>63)|top))
	case v.Decs != nil:
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(v.Decs[i].HighBits())^top), v.Decs[i].LowBits())
	}

	s := v.Strs[i]
	if numeral.Is(v.Type) {
		s = numeral.Key(s)
	} else if v.Type.Fields != nil && pgtype.Collated(v.Type) {
		s = pgtype.Key(v.Type, s)
	}
	return append(append(dst, strings.ReplaceAll(s, "\x00", "\x00\xff")...), 0, 0)
}
