package timetext

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheLimitsOfEachForm(t *testing.T) {
	t.Parallel()

	for last, beyond := range map[string]string{
		"[1000,1,1]":                              "[999,1,1]",
		"[9999,1,1]":                              "[10000,1,1]",
		"[2025,1,1,0,0,0,0]":                      "[2025,1,1,0,0,0,0,0]",
		`{"seconds":100000000}`:                   `{"seconds":99999999}`,
		`{"seconds":9999999999}`:                  `{"seconds":10000000000}`,
		`{"seconds":100000000,"nanos":0}`:         `{"seconds":100000000,"nanos":-1}`,
		`{"seconds":100000000,"nanos":1}`:         `{"seconds":100000000,"nanos":1,"n":1}`,
		`{"seconds":100000000,"nanos":999999999}`: `{"seconds":100000000,"nanos":1000000000}`,
		"2025/01/31 10:00:00 -1800":               "2025/01/31 10:00:00 -1900",
		"2025/01/31 10:00:00 +1800":               "2025/01/31 10:00:00 +1900",
		`{"seconds":100000001}`:                   `{"seconds":100000001,"nanos":"a"}`,
		"19000101000000":                          "18991231235959",
	} {
		for text, want := range map[string]bool{last: true, beyond: false} {
			_, ok := Parse(text)
			expect.Equal(t, ok, want, text)
		}
	}
}

func TestEachCharacterOfAnISODateCounts(t *testing.T) {
	t.Parallel()

	const date = "2025-01-31"
	for i := range date {
		expect.Equal(t, HasISODate(date[:i]+"x"+date[i+1:]), false, i)
	}

	_, ok := ParseISO("20250131T100000Z")
	expect.Equal(t, ok, true)
}

func TestOnlyTextsThatBeginWithAnISODateAreISO(t *testing.T) {
	t.Parallel()

	for text, want := range map[string]bool{
		"2025-01-31":       true,
		"2025-01-31 10:00": true,
		"2025-01-3":        false,
		"20250131":         false,
		"20250131100000":   false,
		"31.1.2025":        false,
	} {
		_, ok := ParseISO(text)
		expect.Equal(t, ok, want, text)
	}
}
