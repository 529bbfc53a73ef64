package agg

import (
	"math"
	"math/big"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// Exact is the sum of floats without any rounding: a fixed-point number with digits of 32 bits, of which only those in
// use are stored.
type Exact struct {
	digits []int64 // the first one counts 2^(32*base-1074); between carries they may exceed 32 bits
	base   int32
	adds   int32 // since the last carry
	// These are counted, since they have no place among the digits.
	nan, up, down int64
}

// carryAfter is the number of additions after which digits are reduced to 32 bits. They have room for 2^30.
const carryAfter = 1 << 30

// Add adds f (sign 1) or subtracts it (sign -1).
func (e *Exact) Add(f float64, sign int64) {
	b := math.Float64bits(f)
	exp, frac := int32(b>>52&0x7ff), int64(b&(1<<52-1))
	switch {
	case exp == 0x7ff && frac != 0:
		e.nan += sign
		return
	case exp == 0x7ff && b>>63 == 0:
		e.up += sign
		return
	case exp == 0x7ff:
		e.down += sign
		return
	case exp == 0:
		exp = 1
	default:
		frac |= 1 << 52
	}

	if frac == 0 {
		return
	}
	if b>>63 != 0 {
		sign = -sign
	}

	at, shift := (exp-1)>>5, uint(exp-1)&31
	d := e.reach(at)
	lo := uint64(frac) << shift // the low 64 bits of the shifted number, which has up to 84
	d[0] += sign * int64(lo&0xffff_ffff)
	d[1] += sign * int64(lo>>32)
	d[2] += sign * (frac >> (64 - shift) & (1<<32 - 1))
	e.adds++
	if e.adds >= carryAfter {
		e.carry()
	}
}

// reach returns the three digits starting at position at.
func (e *Exact) reach(at int32) []int64 {
	if e.digits == nil {
		e.base = at
		e.digits = make([]int64, 3)
	}
	if less := e.base - at; less > 0 {
		e.digits = append(make([]int64, less, int(less)+len(e.digits)), e.digits...)
		e.base = at
	}

	i := int(at - e.base)
	if more := i + 3 - len(e.digits); more > 0 {
		e.digits = append(e.digits, make([]int64, more)...)
	}
	return e.digits[i : i+3]
}

// carry reduces all digits but the last to 32 bits.
func (e *Exact) carry() {
	e.adds = 0
	for i := 0; i < len(e.digits); i++ {
		up := e.digits[i] >> 32
		if up == 0 || (up == -1 && i == len(e.digits)-1) {
			continue
		}
		if i == len(e.digits)-1 {
			e.digits = append(e.digits, 0)
		}
		e.digits[i] -= up << 32
		e.digits[i+1] += up
	}
}

// Float64 rounds the sum, once.
func (e *Exact) Float64() float64 {
	switch {
	case e.nan > 0, e.up > 0 && e.down > 0:
		return math.NaN()
	case e.up > 0:
		return math.Inf(1)
	case e.down > 0:
		return math.Inf(-1)
	}

	f, _ := e.big().Float64()
	return f
}

// big returns the sum of the finite values.
func (e *Exact) big() *big.Float {
	n := new(big.Int)
	d := new(big.Int)
	for _, v := range slices.Backward(e.digits) {
		n.Lsh(n, 32).Add(n, d.SetInt64(v))
	}
	f := new(big.Float).SetInt(n) // as many bits as n has
	return f.SetMantExp(f, int(e.base)*32-1074)
}

// floats computes sums and averages of float and double.
type floats struct {
	mean   bool
	sums   []Exact
	n      []int64
	digits int
}

func (s *floats) Type() schema.Type { return schema.Of(schema.Double) }
func (s *floats) Bytes() int64      { return 64*int64(cap(s.n)) + 8*int64(s.digits) }
func (s *floats) Grow(n int)        { s.sums, s.n = grow(s.sums, n), grow(s.n, n) }

func (s *floats) Add(groups []int32, v *vec.Vec, sign int64) error {
	for i, g := range groups {
		if !v.IsNull(i) {
			s.n[g] += sign
			s.digits -= cap(s.sums[g].digits)
			s.sums[g].Add(v.Floats[i], sign)
			s.digits += cap(s.sums[g].digits)
		}
	}
	return nil
}

func (s *floats) Result(groups []int32) (*vec.Vec, error) {
	out := vec.New(s.Type(), len(groups))
	for i, g := range groups {
		switch {
		case s.n[g] < 0:
			return nil, &GroupError{g, ErrNegative}
		case s.n[g] == 0:
			out.SetNull(i)
		case s.mean:
			out.Floats[i] = s.sums[g].Float64() / float64(s.n[g])
		default:
			out.Floats[i] = s.sums[g].Float64()
		}
	}

	return out, nil
}
