package expr

import (
	"strings"
	"testing"
)

// Negative positions and lengths give the answers of DuckDB, and at the MySQL port those of MariaDB.
func TestPartsOfTexts(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][2]string{
		"left('äbcde', 2)":           {"äb", "äb"},
		"left('äbcde', -2)":          {"äbc", ""},
		"left('äbcde', -9)":          {"", ""},
		"right('äbcde', 9)":          {"äbcde", "äbcde"},
		"right('äbcde', -2)":         {"cde", ""},
		"substring('äbcde', -2)":     {"de", "de"},
		"substring('äbcde', -9)":     {"äbcde", ""},
		"substring('äbcde', -9, 2)":  {"", ""},
		"substring('äbcde', -9, 6)":  {"äb", ""},
		"substring('äbcde', 0, 2)":   {"ä", ""},
		"substring('äbcde', 3, -9)":  {"äb", ""},
		"substring('äbcde', -2, -2)": {"bc", ""},
		"substring('äbcde', 9, -5)":  {"de", ""},

		"substring('äbcde', 2, 9223372036854775807)": {"bcde", "bcde"},
	} {
		for i, mysql := range []bool{false, true} {
			if got := valueIn(t, text, mysql); got != "string "+want[i] {
				t.Errorf("%s, MySQL %v: %s, want %q", text, mysql, got, want[i])
			}
		}
	}
}

// %M is refused where strftime has the minutes, whatever separates the parts.
func TestMonthInPlaceOfMinutes(t *testing.T) {
	t.Parallel()
	for format, refused := range map[string]bool{
		"%Y%m%d_%H-%M": true,
		"%k.%M":        true,
		"%Hh%M":        true,
		"%l %M %p":     true,
		"%M.%S":        true,
		"%H:%i, %M %e": false,
		"%M %e, %H h":  false,
		"%l %p %M":     false,
		"%H %%M":       false,
	} {
		if got := value(t, "date_format(DATE '2026-03-04', '"+format+"')"); strings.Contains(got, "write %i") != refused {
			t.Errorf("%s: %s", format, got)
		}
	}
}
