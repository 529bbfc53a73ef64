package agg

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/vec"
)

// ErrSpent means that all remembered minima or maxima of a group have been subtracted, so the group must be computed
// again.
var ErrSpent = errors.New("all remembered values of a group were deleted")

func newExtreme(of schema.Type, most bool, keep int) Acc {
	switch vec.ClassOf(of) {
	case vec.Floats:
		compare := func(a, b float64) int { // the sign decides between -0 and 0, so that the order of rows does not
			if a == 0 && b == 0 {
				a, b = math.Copysign(1, a), math.Copysign(1, b)
			}
			return vec.CompareFloats(a, b)
		}

		return &extreme[float64]{
			of:      of,
			most:    most,
			keep:    keep,
			compare: compare,
			values:  func(v *vec.Vec) []float64 { return v.Floats },
		}
	case vec.Decs:
		return &extreme[decimal128.Num]{
			of:      of,
			most:    most,
			keep:    keep,
			compare: decimal128.Num.Cmp,
			values:  func(v *vec.Vec) []decimal128.Num { return v.Decs },
		}
	case vec.Strs:
		compare := strings.Compare
		if numeral.Is(of) { // the text decides between 1.5 and 1.50, so that the order of rows does not
			compare = func(a, b string) int { return cmp.Or(numeral.Compare(a, b), strings.Compare(a, b)) }
		} else if pgtype.Collated(of) {
			compare = func(a, b string) int { return cmp.Or(pgtype.Compare(of, a, b), strings.Compare(a, b)) }
		}

		return &extreme[string]{
			of:      of,
			most:    most,
			keep:    keep,
			compare: compare,
			values:  func(v *vec.Vec) []string { return v.Strs },
			own:     strings.Clone,
		}
	}

	return &extreme[int64]{of: of, most: most, keep: keep, compare: cmp.Compare[int64], values: func(v *vec.Vec) []int64 { return v.Ints }}
}

// extreme keeps the best values of each group, with their numbers of rows.
type extreme[T any] struct {
	of      schema.Type
	most    bool
	keep    int
	compare func(a, b T) int
	values  func(*vec.Vec) []T
	own     func(T) T // copies a value so that it outlives its batch; nil if that is not necessary
	groups  []best[T]
	bytes   int64
}

type best[T any] struct {
	values []counted[T] // the best first
	more   bool         // there may be others, worse than all of these
}

type counted[T any] struct {
	value T
	n     int64
}

// size returns about how much memory a value uses.
func size[T any](x T) int64 {
	if s, ok := any(x).(string); ok {
		return 32 + int64(len(s))
	}
	return 32
}

func (e *extreme[T]) Type() schema.Type { return e.of }
func (e *extreme[T]) Bytes() int64      { return 32*int64(cap(e.groups)) + e.bytes }
func (e *extreme[T]) Grow(n int)        { e.groups = grow(e.groups, n) }

func (e *extreme[T]) order(a, b T) int {
	if e.most {
		return e.compare(b, a)
	}
	return e.compare(a, b)
}

func (e *extreme[T]) Add(groups []int32, v *vec.Vec, sign int64) error {
	values := e.values(v)
	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}

		b, x := &e.groups[g], values[i]
		last := len(b.values) - 1
		if last >= 0 && (b.more || last+1 == e.keep) && e.order(x, b.values[last].value) > 0 {
			b.more = b.more || sign > 0
			if !b.more {
				return &GroupError{g, ErrNegative}
			}
			continue
		}

		at, found := slices.BinarySearchFunc(b.values, x, func(c counted[T], x T) int { return e.order(c.value, x) })
		switch {
		case found:
			b.values[at].n += sign
			if b.values[at].n == 0 {
				e.bytes -= size(x)
				b.values = slices.Delete(b.values, at, at+1)
			}
		case sign < 0 && !b.more:
			return &GroupError{g, ErrNegative}
		case sign < 0, last < 0 && b.more: // it was not kept, or better values are not known
		default:
			if e.own != nil {
				x = e.own(x)
			}
			if last+1 == e.keep {
				e.bytes -= size(b.values[last].value)
				b.values = b.values[:last]
				b.more = true
			}

			b.values = slices.Insert(b.values, at, counted[T]{x, 1})
			e.bytes += size(x)
		}
	}

	return nil
}

func (e *extreme[T]) Result(groups []int32) (*vec.Vec, error) {
	out := vec.New(e.of, len(groups))
	values := e.values(out)
	for i, g := range groups {
		switch b := &e.groups[g]; {
		case len(b.values) > 0:
			values[i] = b.values[0].value
		case b.more:
			return nil, &GroupError{g, ErrSpent}
		default:
			out.SetNull(i)
		}
	}

	return out, nil
}
