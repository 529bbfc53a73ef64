package jsontext

import (
	"math"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func compareWithStrconv(t rapid.TB, text string) {
	wantEnd, _ := Number(text, 0)
	number := text[:max(wantEnd, 0)]

	if digits, scale, end := ShortNumber(text, 0); end >= 0 {
		want, err := strconv.ParseFloat(number, 64)
		if err != nil {
			t.Fatalf("%q is taken for a short number: %v", text, err)
		}
		if got := ShortFloat(digits, scale); end != wantEnd || math.Float64bits(got) != math.Float64bits(want) {
			t.Fatalf("%q is read as %v up to %d", text, got, end)
		}
	}

	want, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		want, wantEnd = 0, -1
	}
	if got, end := Integer(text, 0); got != want || end != wantEnd {
		t.Fatalf("%q is read as the integer %d up to %d", text, got, end)
	}
}

func TestNumbersAreReadAsStrconvReadsThem(t *testing.T) {
	const edges = `- -0 -0.0 01 1. 1.} .5 1e 1E2 1.5e1 0.00000000000001 9223372036854775807 9223372036854775808 -9223372036854775808
		-9223372036854775809 18446744073709551617`
	for text := range strings.FieldsSeq(edges) {
		compareWithStrconv(t, text)
	}

	numbers := rapid.StringMatching(`-?[0-9]{1,20}(\.[0-9]{0,15})?(e1|,"next":1)?`)
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			compareWithStrconv(t, numbers.Draw(t, "text"))
		}
	})
}
