package sql

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestResultsKeepTheirDigits(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		"2::decimal(38,2) / 5000000::decimal(38,2) = 4e-7":               "true",
		"1::decimal(38,2) / 3e20::decimal(38,2) * 1e20::decimal(38,0)":   "0.3333333333333333",
		"1e30::decimal(38,2) / 0.01::decimal(38,2) = 1e32":               "true",
		"0.000000000000000123::decimal(38,18) / 7 * 1000000000000000000": "17.571428571428573",
		"19.99::decimal(12,2) / 1e37::decimal(38,0) > 1.9e-36":           "true",
		"10::decimal(22,2) / 4::bigint":                                  `"2.500000000000000000"`,
		"1::decimal(38,2) / 0::decimal(38,2)":                            "null",
		"round(2.01::decimal(38,2) / 2, 2)":                              `"1.01"`,
		"round(2.01::decimal(38,2) / 200 * 100, 2)":                      `"1.01"`,
		"(12345678901234567890.12::decimal(38,2) / 2)::decimal(38,2)":    `"6172839450617283945.06"`,
		"0.0012::decimal(38,10) * 0.001::decimal(38,10)":                 `"0.00000120000000000000"`,
		"0.0000012::decimal(38,18) * 0.000001::decimal(38,18) = 1.2e-12": "true",
		"1000000::decimal(38,18) * 1000000::decimal(38,18) = 1e12":       "true",
		"1::decimal(10,2) / 8::decimal(10,2)":                            `"0.1250000000000"`,
		"extract(epoch FROM TIMESTAMP '1970-01-01 00:01:00.25')":         "60.25",
		"epoch(TIMESTAMP '1969-12-31 23:59:59.5')":                       "-0.5",
		"'k-' || epoch(DATE '2020-01-01')":                               `"k-1577836800"`,
		"epoch(TIMESTAMP '2020-01-01 00:00:00.5')::text":                 `"1577836800.5"`,
		"date_part('epoch', DATE '1970-01-02')":                          "86400",
	} {
		got, err := answer(Lake{Bucket: mem.New("lake")}, "SELECT "+expression, Options{})
		expect.NoError(t, err)
		expect.Equal(t, strings.Join(got, ""), want, expression)
	}
}

func TestAggregatesFollowASortedSubquery(t *testing.T) {
	t.Parallel()
	const query = `SELECT string_agg(name, ','), array_agg(n) FROM
		(SELECT * FROM (VALUES ('a', 1), ('c', 2), ('b', 3)) v(name, n) ORDER BY n DESC) q`
	got, err := answer(Lake{Bucket: mem.New("lake")}, query, Options{})
	expect.NoError(t, err)
	expect.Equal(t, strings.Join(got, ""), `"b,c,a" [3,2,1]`)
}

func TestQuotedNameReadsTheFieldWithItsCase(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	makeTable(t, b, "silver/ticks", "b long, "+lakeformat.CaseVariant("B")+" long", "1|20\n2|10")

	for query, want := range map[string]string{
		`SELECT "b", "B", B FROM silver.ticks t WHERE t."B" = 20`: "1 20 1",
		`SELECT "b", "B" FROM silver.ticks ORDER BY "B"`:          "2 10,1 20",
		`SELECT sum("B") FROM (SELECT * FROM silver.ticks) q`:     "30",

		`SELECT sum(q."B"), sum(b) FROM (SELECT b, "B" FROM silver.ticks) q`:          "30 3",
		`SELECT b FROM silver.ticks ORDER BY "B"`:                                     "2,1",
		`SELECT "B" FROM silver.ticks ORDER BY b`:                                     "20,10",
		`SELECT -b AS "B" FROM silver.ticks ORDER BY b`:                               "-2,-1",
		`SELECT t.b FROM silver.ticks t JOIN (SELECT 10 AS "B") q USING ("B")`:        "2",
		`SELECT l."B" FROM silver.ticks l JOIN silver.ticks r USING ("B") ORDER BY 1`: "10,20",
	} {
		got, err := answer(Lake{Bucket: b}, query, Options{})
		expect.NoError(t, err)
		expect.Equal(t, strings.Join(got, ","), want, query)
	}
}
