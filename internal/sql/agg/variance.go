package agg

import (
	"math"
	"math/big"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// variance computes variances of doubles from the exact sums of the values and of their squares. Nothing is rounded
// before these are subtracted from each other, so values that are large and close together lose no digits.
type variance struct {
	sample        bool // and not a population
	sums, squares []Exact
	n             []int64
	digits        int
}

func (s *variance) Type() schema.Type { return schema.Of(schema.Double) }
func (s *variance) Bytes() int64      { return 120*int64(cap(s.n)) + 8*int64(s.digits) }

func (s *variance) Grow(n int) {
	s.sums = grow(s.sums, n)
	s.squares = grow(s.squares, n)
	s.n = grow(s.n, n)
}

func (s *variance) Add(groups []int32, v *vec.Vec, sign int64) error {
	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}

		x := v.Floats[i]
		square := float64(x * x)
		s.n[g] += sign
		s.digits -= cap(s.sums[g].digits) + cap(s.squares[g].digits)
		s.sums[g].Add(x, sign)
		s.squares[g].Add(square, sign)
		s.squares[g].Add(math.FMA(x, x, -square), sign) // what rounding has taken from the square
		s.digits += cap(s.sums[g].digits) + cap(s.squares[g].digits)
	}

	return nil
}

func (s *variance) Result(groups []int32) (*vec.Vec, error) {
	out, less := vec.New(s.Type(), len(groups)), int64(0)
	if s.sample {
		less = 1
	}

	for i, g := range groups {
		switch n, squares := s.n[g], &s.squares[g]; {
		case n < 0:
			return nil, &GroupError{g, ErrNegative}
		case n <= less:
			out.SetNull(i)
		case squares.nan+squares.up > 0:
			out.Floats[i] = math.NaN()
		default:
			const bits = 4400 // hold the square of any sum
			count, sum := new(big.Float).SetInt64(n), s.sums[g].big()
			x := new(big.Float).SetPrec(bits).Mul(count, squares.big())
			x.Sub(x, new(big.Float).SetPrec(bits).Mul(sum, sum))
			pairs := new(big.Float).SetPrec(128).Mul(count, new(big.Float).SetInt64(n-less))
			f, _ := new(big.Float).SetPrec(53).Quo(x, pairs).Float64()
			out.Floats[i] = max(f, 0) // squares can be too small for a double
		}
	}

	return out, nil
}
