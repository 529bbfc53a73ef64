package agg

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestCollectHasTheNumbersThatRemainInTheirOrder(t *testing.T) {
	double := schema.Of(schema.Double)
	numbers := rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{math.Inf(-1), -2.5, -1, 0, 1, math.Inf(1)}))

	rapid.Check(t, func(t *rapid.T) {
		acc, model := newCollect(double), map[float64]int64{}
		acc.Grow(1)
		empty := acc.Bytes()

		change := func(x float64, sign int64) {
			if err := acc.Add([]int32{0}, &vec.Vec{Type: double, Floats: []float64{x}}, sign); err != nil {
				t.Fatal(err)
			}

			model[x] += sign
			if model[x] == 0 {
				delete(model, x)
			}
		}

		for _, x := range rapid.SliceOfN(numbers, 0, 200).Draw(t, "numbers") {
			if model[x] > 0 && rapid.Bool().Draw(t, "removes") {
				change(x, -1)
			} else {
				change(x, 1)
			}
		}

		var got, want []counted[float64]
		one := vec.New(double, 1)
		for rank, rows := range Collected(expect.Must(acc.Result([]int32{0})).Strs[0]) {
			one.SetRank(0, int64(binary.BigEndian.Uint64([]byte(rank))))
			got = append(got, counted[float64]{one.Floats[0], rows})
		}

		for _, x := range slices.Sorted(maps.Keys(model)) {
			want = append(want, counted[float64]{x, model[x]})
		}
		if !slices.Equal(got, want) {
			t.Fatalf("it has %v, want %v", got, want)
		}

		for x, rows := range maps.Clone(model) {
			for range rows {
				change(x, -1)
			}
		}
		if result := expect.Must(acc.Result([]int32{0})); !result.IsNull(0) || acc.Bytes() != empty {
			t.Fatalf("the emptied group has %q in %d bytes, want NULL in %d", result.Strs[0], acc.Bytes(), empty)
		}
	})
}
