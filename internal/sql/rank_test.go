package sql

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/apache/arrow/go/v17/arrow/decimal128"
	"pgregory.net/rapid"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
)

// drawColumn returns values that are often equal, or have equal ranks.
func drawColumn(t *rapid.T, n int) *vec.Vec {
	types := []schema.Type{schema.Of(schema.Long), schema.Of(schema.Double), schema.DecimalOf(38, 0), schema.Of(schema.String)}
	v := vec.New(rapid.SampledFrom(types).Draw(t, "type"), n)
	for i := range n {
		k := rapid.IntRange(0, 7).Draw(t, "value")
		number := []int64{0, 1, -1, 1 << 40, 1<<40 + 1, math.MinInt64, math.MaxInt64, 0}[k]
		switch {
		case k == 7:
			v.SetNull(i)
		case v.Ints != nil:
			v.Ints[i] = number
		case v.Floats != nil:
			v.Floats[i] = []float64{0, math.Copysign(0, -1), -1.5, 1, math.Nextafter(1, 2), math.Inf(-1), math.NaN()}[k]
		case v.Decs != nil:
			v.Decs[i] = decimal128.FromI64(number).Mul(decimal128.FromI64(int64(1 + i%3)))
		default:
			v.Strs[i] = []string{"", "\x00", "a", "customer", "customer1", "customer2", "\xff\xff\xff\xff\xff\xff\xff\xff"}[k]
		}
	}

	return v
}

func TestRanksSortAsValuesDo(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 200).Draw(t, "rows")
		s := &sorter{r: &run{ctx: ctx, Query: &Query{}}, rows: &expr.Batch{N: n}, values: &expr.Batch{N: n}}
		for range rapid.IntRange(1, 3).Draw(t, "columns") {
			s.order = append(s.order, ordering{desc: rapid.Bool().Draw(t, "desc"), nullsFirst: rapid.Bool().Draw(t, "nulls first")})
			s.values.Cols = append(s.values.Cols, drawColumn(t, n))
		}

		want := sequence(0, n)
		slices.SortFunc(want, func(a, b int32) int {
			return cmp.Or(compareRows(s.order, s.values.Cols, int(a), s.values.Cols, int(b)), int(a-b))
		})
		if got, _ := s.sorted(); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}
