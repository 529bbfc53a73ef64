package sql

import (
	"math"
	"math/bits"
	"slices"

	"sluice.io/sluice/internal/sql/vec"
)

// rank returns the rank of value i of v in an order. Package vec defines *rank*.
func (o ordering) rank(v *vec.Vec, i int) int64 {
	switch {
	case v.IsNull(i) && o.nullsFirst:
		return math.MinInt64
	case v.IsNull(i):
		return math.MaxInt64
	case o.desc:
		return ^v.Rank(i)
	}

	return v.Rank(i)
}

// minRanked is the number of rows from which sorting by ranks pays.
const minRanked = 6

// sortByRanks orders the positions of some rows that are equal in the orderings before the kth. It sorts integers that consist of a rank
// and a position, and then each run of equal ranks. What ranks cannot tell apart is left to sortByValues. keys is space for one integer a
// row.
func (s *sorter) sortByRanks(places []int32, keys []uint64, k int) {
	if len(places) < minRanked || k == len(s.order) || !vec.HasNaturalOrder(s.values.Cols[k].Type) || s.isStopped() {
		s.sortByValues(places)
		return
	}

	o, v := s.order[k], s.values.Cols[k]
	low, high := int64(math.MaxInt64), int64(math.MinInt64)
	for i, place := range places {
		rank := o.rank(v, int(place))
		keys[i] = uint64(rank)
		low, high = min(low, rank), max(high, rank)
	}

	if low == high {
		if slices.ContainsFunc(places, func(place int32) bool { return o.compare(v, int(place), v, int(places[0])) != 0 }) {
			s.sortByValues(places)
		} else {
			s.sortByRanks(places, keys, k+1)
		}
		return
	}

	// If the ranks need more than 32 bits, their last bits only count within the runs.
	shift := max(bits.Len64(uint64(high-low))-32, 0)
	for i, place := range places {
		keys[i] = (keys[i]-uint64(low))>>shift<<32 | uint64(place)
	}
	slices.Sort(keys)

	for start := 0; start < len(places); {
		end, rank := start, keys[start]>>32
		for ; end < len(places) && keys[end]>>32 == rank; end++ {
			places[end] = int32(uint32(keys[end]))
		}
		if end-start > 1 {
			s.sortByRanks(places[start:end], keys[start:end], k)
		}
		start = end
	}
}
