package agg

import (
	"math/big"
	"slices"

	"sluice.io/sluice/internal/sql/internal/numeral"
)

// Storable is an accumulator whose state is a few numbers for each group: a count, sum, average or variance without DISTINCT. Gold tables
// store these numbers, so a change of them needs a new stateVersion in package sql.
type Storable interface {
	// Save appends the state of a group.
	Save(dst []int64, group int32) []int64
	// Load gives an empty group a state from Save.
	Load(state []int64, group int32)
}

var _ = []Storable{(*count)(nil), (*exacts)(nil), (*floats)(nil), (*variance)(nil), (*numerals)(nil)}

func (c *count) Save(dst []int64, g int32) []int64 { return append(dst, c.n[g]) }
func (c *count) Load(state []int64, g int32)       { c.n[g] = state[0] }

func (s *exacts) Save(dst []int64, g int32) []int64 {
	sum := s.sums[g]
	return append(dst, s.n[g], int64(sum.lo), int64(sum.mid), sum.hi)
}

func (s *exacts) Load(state []int64, g int32) {
	s.n[g] = state[0]
	s.sums[g] = wide{lo: uint64(state[1]), mid: uint64(state[2]), hi: state[3]}
}

func (e *Exact) save(dst []int64) []int64 {
	dst = append(dst, e.nan, e.up, e.down, int64(e.base), int64(e.adds), int64(len(e.digits)))
	return append(dst, e.digits...)
}

func (e *Exact) load(state []int64) (rest []int64) {
	*e = Exact{nan: state[0], up: state[1], down: state[2], base: int32(state[3]), adds: int32(state[4])}
	length, rest := state[5], state[6:]
	if length > 0 {
		e.digits = slices.Clone(rest[:length])
	}
	return rest[length:]
}

func (s *floats) Save(dst []int64, g int32) []int64 { return s.sums[g].save(append(dst, s.n[g])) }

func (s *floats) Load(state []int64, g int32) {
	s.n[g] = state[0]
	s.sums[g].load(state[1:])
	s.digits += cap(s.sums[g].digits)
}

func (s *variance) Save(dst []int64, g int32) []int64 {
	dst = s.sums[g].save(append(dst, s.n[g]))
	return s.squares[g].save(dst)
}

func (s *variance) Load(state []int64, g int32) {
	s.n[g] = state[0]
	rest := s.sums[g].load(state[1:])
	s.squares[g].load(rest)
	s.digits += cap(s.sums[g].digits) + cap(s.squares[g].digits)
}

func (s *numerals) Save(dst []int64, g int32) []int64 {
	for _, part := range s.groups[g] {
		if part.n == 0 {
			continue
		}

		magnitude := part.sum.Unscaled.Bytes()
		dst = append(dst, part.n, int64(part.sum.Scale), int64(part.sum.Unscaled.Sign()), int64(len(magnitude)))
		for _, b := range magnitude {
			dst = append(dst, int64(b))
		}
	}

	return dst
}

func (s *numerals) Load(state []int64, g int32) {
	for len(state) > 0 {
		n, scale, sign := state[0], state[1], state[2]
		magnitude := make([]byte, state[3])
		for i := range magnitude {
			magnitude[i] = byte(state[4+i])
		}
		state = state[4+len(magnitude):]

		sum := new(big.Int).SetBytes(magnitude)
		sum.Mul(sum, big.NewInt(sign))
		s.groups[g] = append(s.groups[g], scaled{numeral.Number{Unscaled: sum, Scale: int(scale)}, n})
		s.parts++
	}
}
