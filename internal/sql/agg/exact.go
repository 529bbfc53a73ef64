package agg

import (
	"fmt"
	"math"
	"math/big"
	"math/bits"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

// wide is a whole number of 192 bits: 2^64 numbers of 38 digits have room in it.
type wide struct {
	lo, mid uint64
	hi      int64
}

func (w *wide) add(hi int64, lo uint64) {
	var c uint64
	w.lo, c = bits.Add64(w.lo, lo, 0)
	w.mid, c = bits.Add64(w.mid, uint64(hi), c)
	w.hi += hi>>63 + int64(c)
}

func (w *wide) big() *big.Int {
	n := big.NewInt(w.hi)
	n.Lsh(n, 64).Add(n, new(big.Int).SetUint64(w.mid))
	return n.Lsh(n, 64).Add(n, new(big.Int).SetUint64(w.lo))
}

// exacts computes sums and averages of integers and decimals.
type exacts struct {
	of   schema.Type
	mean bool
	sums []wide
	n    []int64
}

func (s *exacts) Type() schema.Type {
	switch {
	case s.of.Kind == schema.Decimal && s.mean:
		return schema.DecimalOf(min(38, s.of.Precision+4), min(38, s.of.Scale+4))
	case s.of.Kind == schema.Decimal:
		return schema.DecimalOf(min(38, s.of.Precision+10), s.of.Scale)
	case s.mean:
		return schema.Of(schema.Double)
	}
	return schema.Of(schema.Long)
}

func (s *exacts) Bytes() int64 { return 32 * int64(cap(s.n)) }

func (s *exacts) Grow(n int) { s.sums, s.n = grow(s.sums, n), grow(s.n, n) }

func (s *exacts) Add(groups []int32, v *vec.Vec, sign int64) error {
	if sums, n := s.sums, s.n; v.Null == nil && sign == 1 { // the usual case
		for i, x := range v.Ints {
			n[groups[i]]++
			sums[groups[i]].add(x>>63, uint64(x))
		}
		for i, x := range v.Decs {
			n[groups[i]]++
			sums[groups[i]].add(x.HighBits(), x.LowBits())
		}
		return nil
	}

	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}
		s.n[g] += sign

		if v.Ints != nil {
			x := v.Ints[i]
			if sign < 0 && x == math.MinInt64 {
				s.sums[g].add(0, 1<<63)
				continue
			}
			x *= sign
			s.sums[g].add(x>>63, uint64(x))
			continue
		}

		x := v.Decs[i]
		if sign < 0 {
			x = x.Negate()
		}
		s.sums[g].add(x.HighBits(), x.LowBits())
	}

	return nil
}

func (s *exacts) Result(groups []int32) (*vec.Vec, error) {
	t := s.Type()
	out := vec.New(t, len(groups))
	for i, g := range groups {
		switch w := &s.sums[g]; {
		case s.n[g] < 0:
			return nil, &GroupError{g, ErrNegative}
		case s.n[g] == 0:
			out.SetNull(i)
		case t.Kind == schema.Double:
			out.Floats[i] = quotient(w, s.n[g])
		case t.Kind == schema.Long:
			if w.hi != int64(w.lo)>>63 || w.mid != uint64(w.hi) {
				return nil, &GroupError{g, redact.Errorf("the sum %s does not fit a long: write sum(CAST(x AS decimal(38,0)))",
					redact.Value(w.big()))}
			}
			out.Ints[i] = int64(w.lo)
		case !s.mean && w.hi == int64(w.mid)>>63 && int64(w.mid) != math.MinInt64 &&
			decimal128.New(int64(w.mid), w.lo).FitsInPrecision(int32(t.Precision)):
			out.Decs[i] = decimal128.New(int64(w.mid), w.lo)
		default:
			n := w.big()
			if s.mean {
				n = numeral.HalfUp(n.Mul(n, tenTo(t.Scale-s.of.Scale)), big.NewInt(s.n[g]))
			}
			if n.CmpAbs(tenTo(t.Precision)) >= 0 {
				return nil, &GroupError{g, fmt.Errorf("the result has more than the %d digits of a decimal: CAST the values to double or to a "+
					"decimal with fewer digits after the point", t.Precision)}
			}
			out.Decs[i] = decimal128.FromBigInt(n)
		}
	}

	return out, nil
}

func quotient(w *wide, n int64) float64 {
	if x := int64(w.lo); w.hi == x>>63 && w.mid == uint64(w.hi) && max(x, -x) < 1<<53 && n < 1<<53 {
		return float64(x) / float64(n)
	}
	f, _ := new(big.Rat).SetFrac(w.big(), big.NewInt(n)).Float64()
	return f
}

func tenTo(n int) *big.Int { return decimal128.GetScaleMultiplier(n).BigInt() }
