package agg

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// Collect is the name of the aggregate that keeps all values of a group, for results such as the median that no less state can give. The
// values are binary, or have exact ranks. Collected reads its result.
const Collect = "collect"

// Collected returns the different values in a result of Collect in their order, with their numbers of rows. A value with an exact rank is
// the eight bytes of that rank, the highest first.
func Collected(result string) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for rest := result; rest != ""; {
			n, end := binary.BigEndian.Uint64([]byte(rest[:8])), headBytes+int(binary.BigEndian.Uint32([]byte(rest[8:headBytes])))
			if !yield(rest[headBytes:end], int64(n)) {
				return
			}
			rest = rest[end:]
		}
	}
}

// headBytes is the size of what precedes each value in a result: its number of rows, and its length.
const headBytes = 8 + 4

func newCollect(of schema.Type) Acc {
	if vec.HasExactRanks(of) {
		encode := func(dst []byte, rank int64) []byte { return binary.BigEndian.AppendUint64(dst, uint64(rank)) }
		return &collect[int64]{value: (*vec.Vec).Rank, encode: encode}
	}

	return &collect[string]{
		value:  func(v *vec.Vec, i int) string { return strings.Clone(v.Strs[i]) },
		encode: func(dst []byte, s string) []byte { return append(dst, s...) },
	}
}

// collect appends each change to its group, and sorts the changes into the counts when there are as many of them as counts.
type collect[T cmp.Ordered] struct {
	value  func(v *vec.Vec, i int) T
	encode func(dst []byte, value T) []byte
	groups []multiset[T]
	bytes  int64
}

type multiset[T any] struct {
	counts         []counted[T] // in order, different, and not zero
	added, removed []T
}

// minChanges keeps a group with few different values from being merged for almost every row.
const minChanges = 8

func (c *collect[T]) Type() schema.Type { return schema.Of(schema.Binary) }
func (c *collect[T]) Bytes() int64      { return 72*int64(cap(c.groups)) + c.bytes }
func (c *collect[T]) Grow(n int)        { c.groups = grow(c.groups, n) }

func (c *collect[T]) Add(groups []int32, v *vec.Vec, sign int64) error {
	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}

		set, x := &c.groups[g], c.value(v, i)
		if sign > 0 {
			set.added = append(set.added, x)
		} else {
			set.removed = append(set.removed, x)
		}

		c.bytes += size(x)
		if len(set.added)+len(set.removed) >= max(len(set.counts), minChanges) {
			c.merge(set)
		}
	}

	return nil
}

func (c *collect[T]) merge(set *multiset[T]) {
	counts := c.counted(set.counts, set.added, 1)
	*set = multiset[T]{counts: c.counted(counts, set.removed, -1)}
}

// counted returns some counts, with sign added for each of the values.
func (c *collect[T]) counted(counts []counted[T], values []T, sign int64) []counted[T] {
	if len(values) == 0 {
		return counts
	}

	slices.Sort(values)
	out := make([]counted[T], 0, len(counts)+len(values))
	for _, x := range values {
		for len(counts) > 0 && counts[0].value <= x {
			out = append(out, counts[0])
			counts = counts[1:]
		}

		last := len(out) - 1
		switch {
		case last < 0 || out[last].value != x:
			out = append(out, counted[T]{x, sign})
		case out[last].n+sign != 0:
			out[last].n += sign
			c.bytes -= size(x)
		default:
			out = slices.Delete(out, last, last+1)
			c.bytes -= 2 * size(x)
		}
	}

	out = append(out, counts...)
	if len(out) < cap(out)/4 {
		return append([]counted[T](nil), out...)
	}
	return out
}

func (c *collect[T]) Result(groups []int32) (*vec.Vec, error) {
	out := vec.New(c.Type(), len(groups))
	var result, value []byte
	for i, g := range groups {
		set := &c.groups[g]
		c.merge(set)
		if len(set.counts) == 0 {
			out.SetNull(i)
			continue
		}

		result = slices.Grow(result[:0], len(set.counts)*(headBytes+8))
		for _, x := range set.counts {
			if x.n < 0 {
				return nil, &GroupError{g, ErrNegative}
			}

			value = c.encode(value[:0], x.value)
			result = binary.BigEndian.AppendUint64(result, uint64(x.n))
			result = binary.BigEndian.AppendUint32(result, uint32(len(value)))
			result = append(result, value...)
		}

		out.Strs[i] = string(result)
	}

	return out, nil
}
