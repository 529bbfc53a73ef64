package vec

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
)

// corners returns a column of each class with values that are easily confused.
func corners() []*Vec {
	return []*Vec{
		{Type: schema.Of(schema.Long), Ints: []int64{0, 1, -1, math.MinInt64, math.MaxInt64, 1 << 32}},
		{
			Type: schema.Of(schema.Double),
			Floats: []float64{0, math.Copysign(0, -1), math.NaN(), -math.NaN(),
				math.Inf(-1), math.Inf(1), -2, -1, 1},
		},
		{
			Type: schema.DecimalOf(38, 0),
			Decs: []decimal128.Num{{}, decimal128.FromI64(-1), decimal128.New(0, math.MaxUint64),
				decimal128.New(1, 0)},
		},
		{Type: schema.Of(schema.String), Strs: []string{"", "\x00", "a", "a\x00", "a\x00\x00", "a\x01", "a\xff", "1.5", "1.50"}},
		{Type: numeral.Type, Strs: []string{"0", "-0.0", "1.5", "1.50", "01.5", "1.55", "-1.5", "-1.55", "-10", "10", "9", ".1", "NaN", ""}},
	}
}

func TestBytesHaveTheOrderOfValues(t *testing.T) {
	t.Parallel()
	for _, v := range corners() {
		for i := range v.Len() {
			for j := range v.Len() {
				a := v.AppendOrder(nil, i)
				b := v.AppendOrder(nil, j)
				want := v.Compare(i, v, j)
				if bytes.Compare(a, b) != want || (want != 0 && bytes.HasPrefix(a, b)) {
					t.Errorf("%s: values %d and %d are %x and %x", v.Type, i, j, a, b)
				}
			}
		}
	}
}

func TestGroupsNumberEqualRowsAlike(t *testing.T) {
	t.Parallel()
	const rows = 1000
	r := rand.New(rand.NewPCG(1, 2))
	for columns := 1; columns <= len(corners()); columns++ {
		g, known := NewGroups(corners()[5-columns:]), map[string]int32{}
		for range 5 {
			keys, places := corners()[5-columns:], make([]int32, rows)
			for k, v := range keys {
				for i := range places {
					places[i] = int32(r.IntN(v.Len()+1) - 1)
				}
				keys[k] = v.Take(places)
			}

			before := int32(len(known))
			found, got := g.Find(keys, rows), g.Of(keys, rows)
			for i := range rows {
				var key []byte
				for _, v := range keys {
					key = v.Slice(i, i+1).Canonical().AppendKey(key, 0)
				}

				want, ok := known[string(key)]
				if !ok {
					want = int32(len(known))
					known[string(key)] = want
				}
				if got[i] != want || (want < before && found[i] != want) || (want >= before && found[i] != -1) {
					t.Fatalf("%d columns, row %d: group %d, found %d, want %d", columns, i, got[i], found[i], want)
				}
			}
		}
	}
}

// Among so many values, about ten pairs have the same hash.
func TestGroupsSeparateValuesWithEqualHashes(t *testing.T) {
	t.Parallel()
	const rows = 300_000
	for _, kind := range []schema.Kind{schema.Long, schema.Double, schema.String} {
		r, v := rand.New(rand.NewPCG(1, 2)), New(schema.Of(kind), 1000)
		g := NewGroups([]*Vec{v})
		for range rows / v.Len() {
			for i := range v.Ints {
				v.Ints[i] = r.Int64()
			}
			for i := range v.Floats {
				v.Floats[i] = r.Float64()
			}

			for i := range v.Strs {
				v.Strs[i] = strconv.FormatInt(r.Int64(), 16)
			}
			g.Of([]*Vec{v}, v.Len())
		}

		if g.Len() != rows {
			t.Errorf("%d different values of type %s are in %d groups", rows, v.Type, g.Len())
		}
	}
}
