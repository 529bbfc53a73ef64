package jsontext

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/internal/testkit/expect"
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

func TestWhichNumbersAreShort(t *testing.T) {
	t.Parallel()

	for text, want := range map[string]string{
		"0,":                "0 0 1",
		"-12.90}":           "-1290 2 6",
		"0.5":               "5 1 3",
		"1234567890.12345":  "123456789012345 5 16",
		"1234567890.123456": "0 0 -1",
		"-0":                "0 0 -1",
	} {
		expect.Equal(t, fmt.Sprint(ShortNumber(text, 0)), want, text)
	}
}

func TestAPointOrAnExponentMakesAFraction(t *testing.T) {
	t.Parallel()

	for text, want := range map[string]string{"-12,": "3 false", "1.0": "3 true", "1e2": "3 true", "": "-1 false"} {
		expect.Equal(t, fmt.Sprint(Number(text, 0)), want, text)
	}
	expect.Equal(t, fmt.Sprint(Integer("", 0)), "0 -1")
}

func TestWhichNumbersADoubleHoldsExactly(t *testing.T) {
	t.Parallel()

	for text, want := range map[string]bool{
		"0.1":                          true,
		"9007199254740992":             true,
		"9007199254740993":             false,
		"9999999999999999":             false,
		"-0.30000000000000004":         true,
		"0.30000000000000001":          false,
		"0.10000000000000000000000":    true,
		"0.00000000000000000000001":    true,
		"0.00000000000000000000000":    true,
		"1.7976931348623157E308":       true,
		"1.00000000000000000001e5":     false,
		"0." + strings.Repeat("3", 70): false,
	} {
		expect.Equal(t, ExactFloat(text, expect.Must(strconv.ParseFloat(text, 64))), want, text)
	}
}
