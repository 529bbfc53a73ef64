package expr

import (
	"math"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// expectValues checks the values of expressions without their types. An expected error is given as "error: " and a part of it.
func expectValues(t *testing.T, mysql bool, cases map[string]string) {
	t.Helper()

	for text, want := range cases {
		got := valueIn(t, text, mysql)
		if reason, isError := strings.CutPrefix(want, "error: "); isError {
			expect.Contains(t, got, reason, text)
			continue
		}

		_, got, _ = strings.Cut(got, " ")
		expect.Equal(t, got, want, text)
	}
}

func TestFunctionsAtTheEdgesOfTheirArguments(t *testing.T) {
	t.Parallel()

	const noon = "TIMESTAMP '2026-01-02 12:00:00'"
	expectValues(t, false, map[string]string{
		"7 / 2":                           "3.5",
		"1 + 0.5::double":                 "1.5",
		"true AND NULL":                   "null",
		"NULL::int IS DISTINCT FROM NULL": "false",
		"ceil(1.5)":                       "2",
		"ceil(-1.5)":                      "-1",
		"floor(1.5)":                      "1",
		"floor(-1.5)":                     "-2",
		"greatest(NULL, -3, -2, -4)":      "-2",
		"least(NULL, 3, 2, 4)":            "2",
		"ARRAY[1, 2] && ARRAY[3]":         "false",
		"ARRAY[1, 2] && ARRAY[3, 2]":      "true",
		"ARRAY[1, 2] @> ARRAY[3, 2]":      "false",
		"coalesce(ARRAY[true])::int[]":    "error: a cast for each element",
		"coalesce(ARRAY[1])::double[]":    "error: a cast for each element",
		"upper()":                         "error: wrong number of arguments",
		"upper('a', 'b')":                 "error: wrong number of arguments",

		"regexp_extract('aB', 'a(.)')":         "aB",
		"regexp_extract('aB', 'a(.)', 1)":      "B",
		"regexp_extract('aB', 'a(b)', 'i')":    "aB",
		"regexp_extract('aB', 'a(b)', 1, 'i')": "B",

		`regexp_matches('x a1', 'a\d')`:              "true",
		`regexp_matches('x A1', 'a\d', 'i')`:         "true",
		`regexp_matches('x b1', 'a\d')`:              "false",
		`regexp_replace('aba aa ', 'a\b', '-', 'g')`: "ab- a- ",

		"hour(" + noon + " + '1 hour')":                              "13",
		"hour('1 hour'::interval + " + noon + ")":                    "13",
		noon + " - DATE '2026-01-02' = '12 hours'::interval":         "true",
		"DATE '2026-01-03' - " + noon + " = 2 * '6 hours'::interval": "true",
		"DATE '2026-01-03' - DATE '2026-01-01'":                      "2",
	})
}

func TestMySQLAtTheEdgesOfItsArguments(t *testing.T) {
	t.Parallel()

	hourOf := func(text, format string) string {
		return "hour(str_to_date('2026-01-02 " + text + "', '%Y-%m-%d " + format + "'))"
	}
	expectValues(t, true, map[string]string{
		"substring('äbc', 0)":     "",
		"substring('äbc', -3)":    "äbc",
		"substring('äbc', -4)":    "",
		"substring('äbc', 2, 1)":  "b",
		"substring('äbc', 2, -1)": "",

		"CAST('abc' AS char)":       "abc",
		"CAST('abc' AS char(0))":    "",
		"CAST('abc' AS char(1))":    "a",
		"CAST('abc' AS varchar(2))": "ab",

		"7 / 2":           "3.5000",
		"7 / 2::double":   "3.5",
		"7::double / 2":   "3.5",
		"1 / 3 * 3":       "1.0000",
		"3 * (1 / 3)":     "1.0000",
		"round(25, 2)":    "25",
		"round(25, -1)":   "30",
		"round(1 / 3, 6)": "0.333333",

		hourOf("12 AM", "%h %p"): "0",
		hourOf("01 PM", "%h %p"): "13",
		hourOf("11", "%h"):       "11",
		hourOf("00 AM", "%h %p"): "null",
		hourOf("13 AM", "%h %p"): "null",
		hourOf("01 XM", "%h %p"): "null",

		"timediff('2026-01-02 00:00:00', '2026-01-03 01:00:00')": "-25:00:00",
		"timediff('2026-01-02 00:00:00', '2026-01-03')":          "error: use datediff",
		"timediff(current_date, now())":                          "error: use datediff",
	})

	for number, want := range map[float64]string{0: "0", 1e-15: "0.000000000000001", 9e-16: "9e-16", -9e14: "-900000000000000", 1e15: "1e15"} {
		expect.Equal(t, string(AppendMySQLFloat(nil, number, 64)), want)
	}
}

func TestOnlyTheSmallestLongOverflowsInADivision(t *testing.T) {
	t.Parallel()

	for operands, want := range map[[2]int64]bool{{math.MinInt64, -1}: false, {math.MinInt64, 2}: true, {7, -1}: true} {
		_, fits := divided(operands[0], operands[1])
		expect.Equal(t, fits, want, operands)
	}
}
