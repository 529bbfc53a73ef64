package vec

import (
	"encoding/binary"
	"math"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
)

// A *rank* is an integer that stands for a value with a natural order. The value with the lower rank comes first, but values with equal
// ranks may differ. Integers compare several times faster than values of any type.

// Rank returns the rank of a value that is not null.
func (v *Vec) Rank(i int) int64 {
	switch {
	case v.Ints != nil:
		return v.Ints[i]
	case v.Floats != nil:
		return reverseNegatives(FloatKey(v.Floats[i]))
	case v.Decs != nil:
		low := int64(v.Decs[i].LowBits())
		if high := v.Decs[i].HighBits(); high != low>>63 { // Beyond 64 bits, only the sign counts.
			return high>>63 ^ math.MaxInt64
		}
		return low
	}

	var start [8]byte
	copy(start[:], v.Strs[i])
	return int64(binary.BigEndian.Uint64(start[:])) ^ math.MinInt64
}

// reverseNegatives converts between the bits of a double and its rank, in both directions.
func reverseNegatives(bits int64) int64 {
	if bits < 0 {
		return bits ^ math.MaxInt64
	}
	return bits
}

// HasExactRanks reports whether only equal values of a type have equal ranks.
func HasExactRanks(t schema.Type) bool {
	const digitsOfLong = 18
	class := ClassOf(t)
	return HasNaturalOrder(t) && class != Strs && (class != Decs || t.Precision <= digitsOfLong)
}

// SetRank sets a value to the one with a rank. The type must have exact ranks.
func (v *Vec) SetRank(i int, rank int64) {
	switch {
	case v.Ints != nil:
		v.Ints[i] = rank
	case v.Floats != nil:
		v.Floats[i] = math.Float64frombits(uint64(reverseNegatives(rank)))
	default:
		v.Decs[i] = decimal128.FromI64(rank)
	}
}
