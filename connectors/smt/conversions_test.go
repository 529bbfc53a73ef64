package smt

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestNumbersAndHoursAreWrittenAndReadAsInJava(t *testing.T) {
	t.Parallel()

	for number, want := range map[float64]string{0: "0.0", 1e-3: "0.001", 9e-4: "9.0E-4", 9999999: "9999999.0", 1e7: "1.0E7"} {
		expect.Equal(t, javaText(connectors.Float(number), false), want)
	}

	for _, c := range []struct {
		pattern, text string
		hours         int64
	}{{"kk", "24", 0}, {"kk", "12", 12}, {"hh", "12", 0}, {"HH", "12", 12}} {
		got, _ := expect.Must(parseDatePattern(c.pattern)).parse(c.text)
		expect.Equal(t, got.Unix(), c.hours*3600, c)
	}
}

func TestTheReplacementOfADecimalHasItsShortestForm(t *testing.T) {
	t.Parallel()

	const masks = "transforms.m.type=MaskField$Value; transforms.m.fields=a; transforms.m.replacement="
	for replacement, want := range map[string]string{"0": "\x00", "1.27": "\x7f", "1.28": "\x00\x80", "-1.28": "\x80", "-1.29": "\xff\x7f"} {
		got := inserted(t, masks+replacement, typedRow("a:decimal(5,2)", connectors.Dec("\x01", 2)))
		expect.Equal(t, got.Values[0], connectors.Dec(want, 2), replacement)
	}
}
