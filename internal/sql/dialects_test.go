package sql

import (
	"strings"
	"testing"
)

// TestOtherDialects checks that what other dialects write has their meaning or is refused, and is never taken for a name
// or for text.
func TestOtherDialects(t *testing.T) {
	t.Parallel()
	lake := shopLake(t)
	const orders, joined = ` FROM silver."shop.public.orders" `, ` silver."shop.public.customers" c ON customer_id = c.id`

	const day = "DATE '2025-12-29'"
	for query, want := range map[string]string{
		"SELECT total ISNULL, total NOTNULL, total NOT NULL" + from + "WHERE status ISNULL":            "false true true",
		"SELECT 1_000, 1_000.000_1, 1e1_0 > 1, 2 AS x_1 LIMIT 1_0":                                     `1000 "1000.0001" true 2`,
		"SELECT 1AS a, 2 b, 3 year, count(*) semi, 4 AS null" + orders + "anti WHERE id=1OR anti.id=2": "1 2 3 2 4",
		"SELECT count(*)" + orders + "AS semi JOIN" + joined:                                           "4",
		"SELECT date_format(" + day + ", '%Y-%u %x-%v %U')":                                            `"2025-53 2026-01 52"`,
		"SELECT date_format(DATE '2027-01-01', '%Y-%u, day %d')":                                       `"2027-00, day 01"`,
		"SELECT date_parse('26-03-04', '%Y-%m-%d'), date_parse('2026-03', '%Y-%m-%d')":                 `"2026-03-04" null`,
		"SELECT 1.98::numeric, round((2e0 / 3)::numeric, 2), '1.5'::decimal > 1.4":                     `"1.98" "0.67" true`,
		"SELECT -id AS id" + from + "ORDER BY id + 0 LIMIT 1":                                          "-1",
		"SELECT log10(1000)": "3",

		"SELECT 'ab' ~ '^a(b|x)$', 'ab' !~ '.*b.*', 'ab' ~* 'B', 'ab' !~* 'B'":        "true false true false",
		"SELECT to_char(TIMESTAMP '2026-03-04 17:05:06', 'yyyy-MM-dd HH24:MI:SS HH')": `"2026-03-04 17:05:06 05"`,

		"SELECT second(date_bin(INTERVAL '10 seconds', TIMESTAMP '2026-03-04 17:05:16', TIMESTAMP '2000-01-01 00:00:01'))": "11",
		`SELECT item ->> 'a' FROM unnest('{"items": [{"a": 1}, {"a": 2}]}' -> '$.items[*]') AS u(item)`:                    `"1"; "2"`,
		"SELECT second(date_add('second', -2 * n, time_bucket(INTERVAL 2 SECOND, created_at))) FROM (VALUES (0), (1)) AS v(n), " +
			"(SELECT *" + from + "WHERE id = 6) t ORDER BY 1": "28; 30",
	} {
		if got, err := answer(lake, query, Options{}); err != nil || strings.Join(got, "; ") != want {
			t.Errorf("%s\ngot   %s, %v\nwant  %s", query, got, err, want)
		}
	}

	refused := map[string]string{
		"SELECT strftime(now(), 'YYYY-MM')":             "'%Y-%m'",
		"SELECT 'abc' ~ 'b'":                            "regexp_matches",
		"SELECT 'abc' ~ '^a|c$'":                        "regexp_matches",
		`SELECT 'a$c' !~ '^a\$'`:                        "regexp_matches",
		"SELECT to_char(now(), 'DDD')":                  "strftime",
		"SELECT substring('a1' FROM '([0-9])')":         "regexp_extract",
		"SELECT * FROM TUMBLE(t, ts, 10)":               "time_bucket",
		"SELECT 1::int unsigned":                        "UNSIGNED is not supported",
		"SELECT 1::int ARRAY":                           "ARRAY is not supported",
		"SELECT CAST(-1 AS unsigned)":                   "does not fit",
		"SELECT now() + INTERVAL '1 day' HOUR":          "two units",
		"SELECT date_format(" + day + ", 'yyyy-MM-dd')": "not a format of MySQL",
		"SELECT date_format(" + day + ", 'EEEE')":       "not a format of MySQL",
		"SELECT date_format(" + day + ", '%Y-MM')":      "not a format of MySQL",
		"SELECT date_format(" + day + ", '%H:%M:%S')":   "write %i",
		"SELECT date_parse('2025-12-29', 'YYYY-MM-DD')": "not a format of MySQL",
	}

	for _, number := range []string{"0x1F", "0b101", "0o17", "10L", "1.5D", "2BD", "1e", "1__0", "1_", "5k"} {
		refused["SELECT "+number] = number + " is not a number"
	}

	for join, want := range map[string]string{
		"ANTI":       "IS NULL",
		"LEFT ANTI":  "IS NULL",
		"semi":       "IN (SELECT",
		"LEFT SEMI":  "IN (SELECT",
		"OUTER":      "needs a side",
		"ASOF":       "kind of join",
		"ASOF LEFT":  "kind of join",
		"POSITIONAL": "kind of join",
		"ANY LEFT":   "kind of join",
	} {
		for _, table := range []string{orders, from, " FROM (SELECT *" + from + ") "} {
			refused["SELECT count(*)"+table+join+" JOIN"+joined] = want
		}
	}

	for query, want := range refused {
		if got, err := answer(lake, query, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %s, %v, want %q", query, got, err, want)
		}
	}
}
