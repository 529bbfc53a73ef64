package rows

import (
	"context"
	"fmt"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// wanted reports for each of n rows whether a predicate is true. cols returns a column of the table by its index in the
// schema.
func wanted(ctx context.Context, p Predicate, columns map[string]*boundColumn, cols func(int) arrow.Array, n int) ([]bool, error) {
	out := make([]truths, n)
	err := p.eval(out, func(t test, out []truths) error { return testRows(ctx, t, out, columns[t.term().Column], cols) })
	keep := make([]bool, n)
	for i, x := range out {
		keep[i] = x == yes
	}
	return keep, err
}

// testRows sets out to the result of a test for each row.
func testRows(ctx context.Context, of test, out []truths, c *boundColumn, cols func(int) arrow.Array) error {
	t, single := of.(Term)
	a := cols(c.path[0])
	parents := make([]*array.Struct, 0, 2)
	for _, i := range c.path[1:] {
		st, ok := a.(*array.Struct)
		if !ok {
			return fmt.Errorf("column %q: Arrow's %s is not a struct", of.term().Column, a.DataType())
		}
		parents = append(parents, st)
		a = st.Field(i)
	}

	var b bounds
	if !single || t.Op > Like || t.Value.State != connectors.Present || !t.fast(ctx, out, a) {
		for i := range out {
			if i%64 == 0 && ctx.Err() != nil {
				break
			}
			b = boundsOf(columnar.ValueAt(a, c.typ, i))
			out[i] = of.over(&b, c.typ)
		}
	}

	b = bounds{nulls: 1, rows: 1}
	ofNull := of.over(&b, c.typ)
	for _, p := range parents {
		for i := range out {
			if p.IsNull(i) {
				out[i] = ofNull
			}
		}
	}

	return ctx.Err()
}

// fast compares values of common types without converting them.
func (t Term) fast(ctx context.Context, out []truths, a arrow.Array) bool {
	switch a := a.(type) {
	case *array.Int16:
		compareAll(out, a.Int16Values(), t.Value.Int, t.Op)
	case *array.Decimal128:
		literal := connectors.Unscaled(t.Value.Str)
		if !literal.IsInt64() || t.Value.Int != int64(a.DataType().(*arrow.Decimal128Type).Scale) {
			return false
		}

		x, results := literal.Int64(), sides[t.Op]
		for i, v := range a.Values() {
			low, y := int64(v.LowBits()), x
			if v.HighBits() != low>>63 { // it is beyond all numbers of 64 bits, so its sign decides
				low, y = int64(v.Sign()), 0
			}
			out[i] = results[side(low, y)]
		}
	case *array.Int64:
		compareAll(out, a.Int64Values(), t.Value.Int, t.Op)
	case *array.Int32:
		compareAll(out, a.Int32Values(), t.Value.Int, t.Op)
	case *array.Timestamp:
		compareAll(out, a.TimestampValues(), t.Value.Int, t.Op)
	case *array.Date32:
		compareAll(out, a.Date32Values(), t.Value.Int, t.Op)
	case *array.String:
		t.compareTexts(ctx, out, a)
	default:
		return false
	}

	if a.NullN() > 0 {
		for i := range out {
			if a.IsNull(i) {
				out[i] = unknown
			}
		}
	}
	return true
}

// compareTexts is fast for texts. It ends early with its context.
func (t Term) compareTexts(ctx context.Context, out []truths, a *array.String) {
	literal := t.Value.Str
	switch t.Op {
	case Like:
		for i := range out {
			ok, err := MatchLikeContext(ctx, a.Value(i), literal)
			if err != nil || (i%64 == 0 && ctx.Err() != nil) {
				return
			}
			out[i] = sides[Eq][bit(ok)]
		}
	case Eq, Ne:
		results := sides[t.Op]
		for i := range out {
			out[i] = results[bit(a.Value(i) == literal)]
		}
	default:
		for i := range out {
			out[i] = sides[t.Op][strings.Compare(a.Value(i), literal)+1]
		}
	}
}

func compareAll[T ~int16 | ~int32 | ~int64](out []truths, values []T, literal int64, op Op) {
	results := sides[op]
	for i, v := range values {
		out[i] = results[side(int64(v), literal)]
	}
}

// side returns 0, 1 or 2 if x is less than y, equal or greater. It has no branch, which unsorted values would mispredict.
func side(x, y int64) int { return bit(x >= y) + bit(x > y) }

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// valueAt returns the value of a column or of a member of a struct.
func valueAt(a arrow.Array, path []int, t schema.Type, row int) connectors.Value {
	for _, i := range path {
		st, ok := a.(*array.Struct)
		if !ok || st.IsNull(row) {
			return connectors.NullValue()
		}
		a = st.Field(i)
	}
	return columnar.ValueAt(a, t, row)
}
