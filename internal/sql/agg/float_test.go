package agg

import (
	"math"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestCarryingKeepsASumAndMakesRoomInItsDigits(t *testing.T) {
	for _, term := range []float64{0.1, -0.1, 3.9, -3.9, -1e300, math.SmallestNonzeroFloat64} {
		const count = 1 << 14
		sum := Exact{adds: carryAfter - count}
		for range count {
			sum.Add(term, 1)
		}

		expect.Equal(t, sum.Float64(), term*count)
		for _, digit := range sum.digits {
			expect.Equal(t, max(digit, -digit) <= 1<<32, true, term, sum.digits)
		}
	}
}
