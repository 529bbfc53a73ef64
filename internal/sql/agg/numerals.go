package agg

import (
	"math/big"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/vec"
)

// numerals computes sums and averages of numbers that are stored as text. A sum has the largest scale of its values,
// also after some were subtracted, so each group has a sum for each scale.
type numerals struct {
	mean   bool
	groups [][]scaled
	parts  int64
}

// scaled is the sum of n values of one scale.
type scaled struct {
	sum numeral.Number
	n   int64
}

func (s *numerals) Type() schema.Type { return numeral.Type }
func (s *numerals) Bytes() int64      { return 24*int64(cap(s.groups)) + 100*s.parts }
func (s *numerals) Grow(n int)        { s.groups = grow(s.groups, n) }

func (s *numerals) Add(groups []int32, v *vec.Vec, sign int64) error {
	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}
		x, err := numeral.Parse(v.Strs[i])
		if err != nil {
			return err
		}

		at := slices.IndexFunc(s.groups[g], func(p scaled) bool { return p.sum.Scale == x.Scale })
		if at < 0 {
			at = len(s.groups[g])
			s.groups[g] = append(s.groups[g], scaled{sum: numeral.Number{Unscaled: new(big.Int), Scale: x.Scale}})
			s.parts++
		}

		if sign < 0 {
			x = x.Neg()
		}
		p := &s.groups[g][at]
		p.sum.Unscaled.Add(p.sum.Unscaled, x.Unscaled)
		p.n += sign
	}

	return nil
}

func (s *numerals) Result(groups []int32) (*vec.Vec, error) {
	out := vec.New(numeral.Type, len(groups))
	for i, g := range groups {
		sum, n := numeral.Whole(0), int64(0)
		for _, p := range s.groups[g] {
			if p.n < 0 {
				return nil, &GroupError{g, ErrNegative}
			}
			if p.n > 0 {
				sum, n = sum.Add(p.sum), n+p.n
			}
		}

		switch {
		case n == 0:
			out.SetNull(i)
		case s.mean:
			out.Strs[i] = sum.Div(numeral.Whole(n)).String()
		default:
			out.Strs[i] = sum.String()
		}
	}

	return out, nil
}
