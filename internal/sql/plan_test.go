package sql

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

func planLake(t *testing.T) Lake {
	b := mem.New("lake")
	makeTable(t, b, "c", "id long, country string", "1 | PT\n2 | DE\n3 | PT")
	makeTable(t, b, "o", "id long, c long, total long, day date, tags string",
		"1 | 1 | 10 | 2026-01-01 | a,b\n2 | 1 | 30 | 2026-01-02 | a", "3 | 2 | 20 | 2026-01-05 | -\n4 | - | 20 | 2026-01-06 | b")
	makeTable(t, b, "p", "o long, amount long", "1 | 4\n1 | 6\n3 | 20\n9 | 5")
	return Lake{Bucket: b}
}

// TestPlannedQueries has the answers of DuckDB, with sorted rows.
func TestPlannedQueries(t *testing.T) {
	t.Parallel()
	lake := planLake(t)
	for _, c := range []struct{ query, want string }{
		{"SELECT o.id, amount FROM c, p, o WHERE p.o = o.id AND o.c = c.id AND country = 'PT'", "1 4; 1 6"},
		{"SELECT count(*) FROM c CROSS JOIN o", "12"},
		{"SELECT c.id, o.id FROM c FULL JOIN o ON o.total < c.id * 6", "1 null; 2 1; 3 1; null 2; null 3; null 4"},
		{"SELECT count(*), count(o.id) FROM c, o RIGHT JOIN p ON p.o = o.id", "12 9"},
		{"SELECT id, country, total FROM c FULL JOIN o USING (id)", `1 "PT" 10; 2 "DE" 30; 3 "PT" 20; 4 null 20`},
		{"SELECT * FROM c RIGHT JOIN (SELECT id, total FROM o) x USING (id)", `1 "PT" 10; 2 "DE" 30; 3 "PT" 20; 4 null 20`},
		{"SELECT c, n, s FROM (SELECT c, count(*) AS n FROM o GROUP BY 1) a JOIN (SELECT c, sum(total) AS s FROM o GROUP BY 1) b USING (c)",
			"1 2 40; 2 1 20"},
		{"SELECT a.id, b.id FROM o a JOIN o b ON a.c IS NOT DISTINCT FROM b.c AND a.total = b.total", "1 1; 2 2; 3 3; 4 4"},
		{"SELECT c.id, o.id FROM c LEFT JOIN o ON o.c = c.id AND o.id IN (SELECT o FROM p)", "1 1; 2 3; 3 null"},
		{"SELECT c.id, one FROM c LEFT JOIN (SELECT c, 1 AS one FROM o) x ON x.c = c.id WHERE one IS NULL", "3 null"},
		{"SELECT id FROM o WHERE NOT EXISTS (SELECT 1 FROM p WHERE p.o = o.id AND amount * 2 > total)", "2; 4"},
		{"SELECT id FROM c WHERE EXISTS (SELECT 1 FROM o WHERE o.c = c.id) OR id = 3", "1; 2; 3"},
		{"SELECT id, id IN (SELECT o.c FROM o WHERE total >= c.id * 10 - 10), id NOT IN (SELECT o.c FROM o WHERE total > 15) FROM c",
			"1 true false; 2 true false; 3 null null"},
		{"SELECT id, (SELECT count(*) + 1 FROM p WHERE p.o = o.id), (SELECT sum(amount) - total FROM p WHERE p.o = o.id) FROM o",
			"1 3 0; 2 1 null; 3 2 0; 4 1 null"},
		{"SELECT id, (SELECT count(*) FROM o x WHERE x.c < o.c OR o.c IS NULL) FROM o", "1 0; 2 0; 3 2; 4 4"},
		{"SELECT id, (SELECT count(*) FROM p WHERE p.o = o.id HAVING count(*) < 2) FROM o", "1 null; 2 0; 3 1; 4 0"},
		{"SELECT id, (SELECT amount FROM p WHERE p.o = o.id ORDER BY amount DESC LIMIT 1) FROM o", "1 6; 2 null; 3 20; 4 null"},
		{"SELECT id FROM o WHERE total > (SELECT avg(total) FROM o) OR id = ANY (SELECT o FROM p)", "1; 2; 3"},
		{"SELECT id FROM c WHERE NOT EXISTS (SELECT 1 FROM p WHERE NOT EXISTS (SELECT 1 FROM o WHERE o.c = c.id AND total > amount))", "1"},
		{"SELECT id, (SELECT sum(n) FROM (SELECT c.id AS n UNION ALL SELECT total FROM o WHERE o.c = c.id) x) FROM c", "1 41; 2 22; 3 3"},
		{"SELECT o.c, (SELECT country FROM c WHERE id = o.c), sum((SELECT count(*) FROM p WHERE p.o = o.id)) FROM o GROUP BY o.c",
			`1 "PT" 2; 2 "DE" 1; null null 0`},
		{"SELECT (SELECT country FROM c WHERE id = o.c) AS land, count(*) FROM o GROUP BY land HAVING count(*) > (SELECT 1)", `"PT" 2`},
		{"WITH w (a, b) AS (SELECT c, sum(total) FROM o GROUP BY 1) SELECT x, b FROM w t (x) WHERE b = (SELECT max(b) FROM w)", "1 40"},
		{"SELECT id, row_number() OVER w, lag(total, 1, 0) OVER w, lead(id) OVER w FROM o WINDOW w AS (PARTITION BY c ORDER BY id)",
			"1 1 0 2; 2 2 10 null; 3 1 0 null; 4 1 0 null"},
		{"SELECT id, rank() OVER w, dense_rank() OVER w, cume_dist() OVER w, sum(total) OVER w FROM o WINDOW w AS (ORDER BY total)",
			"1 1 1 0.25 10; 2 4 3 1 80; 3 2 2 0.75 50; 4 2 2 0.75 50"},
		{"SELECT id, ntile(3) OVER (ORDER BY id), percent_rank() OVER (PARTITION BY total ORDER BY id) FROM o", "1 1 0; 2 1 0; 3 2 0; 4 3 1"},
		{"SELECT id, min(total) OVER w, nth_value(id, 2) OVER w FROM o WINDOW w AS (ORDER BY id ROWS BETWEEN 1 FOLLOWING AND 2 FOLLOWING)",
			"1 20 3; 2 20 4; 3 20 null; 4 null null"},
		{"SELECT id, sum(total) OVER (ORDER BY day RANGE INTERVAL 3 DAY PRECEDING), count(*) OVER (ORDER BY" +
			" total DESC RANGE 10 PRECEDING) FROM o", "1 10 3; 2 40 1; 3 50 3; 4 40 3"},
		{"SELECT id, count(DISTINCT c) OVER (ORDER BY total GROUPS 1 PRECEDING), sum(id) FILTER (WHERE c = 1) OVER () FROM o",
			"1 1 3; 2 2 3; 3 2 3; 4 2 3"},
		{"SELECT id, string_agg(tags, '+') OVER (ORDER BY id DESC ROWS 1 PRECEDING), max_by(id, total) OVER () FROM o",
			`1 "a+a,b" 2; 2 "a" 2; 3 "b" 2; 4 "b" 2`},
		{"SELECT c, sum(total) AS s, sum(sum(total)) OVER () FROM o GROUP BY c HAVING c > 0 QUALIFY rank() OVER (ORDER BY s) = 1", "2 20 60"},
		{"SELECT id FROM (SELECT *, row_number() OVER (PARTITION BY c ORDER BY day DESC) AS r FROM o) t WHERE r = 1 AND total < 30", "3; 4"},
		{"SELECT c FROM o EXCEPT SELECT id FROM c", "null"},
		{"SELECT c FROM o EXCEPT ALL SELECT id FROM c", "1; null"},
		{"SELECT c FROM o INTERSECT ALL SELECT o FROM p", "1; 1"},
		{"SELECT 7 UNION SELECT c FROM o INTERSECT SELECT o FROM p", "1; 7"},
		{"SELECT tag, count(*) FROM o, unnest(string_split(tags, ',')) AS u(tag) GROUP BY tag", `"a" 2; "b" 2`},
		{"SELECT id, tag FROM o LEFT JOIN unnest(string_split(tags, ',')) AS u(tag) ON true WHERE id > 2", `3 null; 4 "b"`},
		{"SELECT id, unnest(string_split(tags, ',')), string_split(tags, ',')[2], count(*) OVER () FROM o WHERE id < 3",
			`1 "a" "b" 2; 1 "b" "b" 2; 2 "a" null 2`},
		{"SELECT n, country FROM (VALUES (1, 'one'), (2, 'two')) v (id, n) JOIN c USING (id) /* a comment */", `"one" "PT"; "two" "DE"`},
		{"SELECT substring(country FROM 2 FOR 1), position('E' IN country), trim(LEADING 'D' FROM country), country ~ '^D.$'" +
			" FROM c WHERE id = 2", `"E" 2 "E" true`},
		{`SELECT '{"a": [5, 6]}' -> 'a' ->> 1`, `"6"`},
	} {
		for _, repeatable := range []bool{false, true} {
			got, err := answer(lake, c.query, Options{Repeatable: repeatable})
			slices.Sort(got)
			if err != nil || strings.Join(got, "; ") != c.want {
				t.Errorf("%s\ngot   %s, %v\nwant  %s", c.query, strings.Join(got, "; "), err, c.want)
			}
		}
	}
}

func TestPlansThatAreRefused(t *testing.T) {
	t.Parallel()
	lake := planLake(t)
	for query, want := range map[string]string{
		"SELECT (SELECT amount FROM p WHERE p.o = o.id) FROM o": "more than one row",
		"SELECT (SELECT 1, 2)":                                                                   "must have one column",
		"SELECT (SELECT max(o.total) FROM p) FROM o":                                             "only columns of the outer query",
		"SELECT c, (SELECT count(*) FROM p WHERE p.o = id) FROM o GROUP BY c":                    "id is neither in GROUP BY",
		"SELECT 1 FROM c LEFT JOIN o ON EXISTS (SELECT 1 FROM p WHERE amount = c.id + o.c)":      "only one side",
		"SELECT id FROM o WHERE rank() OVER () = 1":                                              "QUALIFY",
		"SELECT c FROM o GROUP BY c HAVING rank() OVER () = 1":                                   "use QUALIFY",
		"SELECT sum(rank() OVER ()) OVER () FROM o":                                              "cannot use another one",
		"SELECT sum(id) OVER w FROM o WINDOW w AS (ORDER BY sum(id) OVER w)":                     "cannot contain a window function",
		`SELECT id FROM c WHERE country = "PT"`:                                                  "single quotes: 'PT'",
		"SELECT id FROM o WHERE tags -> 'n' > '4'":                                               "->>",
		"SELECT n FROM (SELECT tags -> 'n' AS n FROM o) x ORDER BY n":                            "->>",
		"SELECT max(tags -> 'n') FROM o":                                                         "->>",
		"SELECT rank() OVER (ORDER BY tags -> 'n') FROM o":                                       "->>",
		"SELECT CAST(country AS int) FROM c":                                                     "NULL for it (at character 8",
		"SELECT rank() FROM o":                                                                   "needs a window",
		"SELECT abs(id) OVER () FROM o":                                                          "cannot have OVER",
		"SELECT rank() OVER w FROM o":                                                            `there is no window "w"`,
		"SELECT sum(id) OVER (ROWS -1 PRECEDING) FROM o":                                         "not negative",
		"SELECT sum(id) OVER (RANGE 1 PRECEDING) FROM o":                                         "needs ORDER BY",
		"SELECT sum(id) OVER (ROWS 1 FOLLOWING) FROM o":                                          "ends before it starts",
		"SELECT sum(id) OVER (ROWS 1 PRECEDING EXCLUDE TIES) FROM o":                             "EXCLUDE is not supported",
		"SELECT lag(id) IGNORE NULLS OVER () FROM o":                                             "IGNORE NULLS is not supported",
		"SELECT ntile(0) OVER () FROM o":                                                         "positive number",
		"SELECT * EXCLUDE (c) FROM o":                                                            "name the columns",
		"SELECT c FROM o GROUP BY ROLLUP (c)":                                                    "UNION ALL",
		"SELECT id FROM o WHERE total > ALL (SELECT amount FROM p)":                              "SELECT max",
		"SELECT id FROM o WHERE (id, c) IN (SELECT 1, 2)":                                        "EXISTS",
		"SELECT 1 FROM o, LATERAL (SELECT 1) x":                                                  "LATERAL is not supported",
		"SELECT 1 FROM o, unnest(tags) u":                                                        "needs an array, but this is string",
		"SELECT 1 FROM o JOIN c":                                                                 "CROSS JOIN",
		"WITH w (a, b) AS (SELECT 1) SELECT * FROM w":                                            "1 columns, but 2 names",
		"SELECT 1 FROM (SELECT 1)" + strings.Repeat(", (SELECT 1)", 501):                         "more than 500 joins",
		"SELECT " + times(30, "(SELECT count(*) FROM p WHERE amount < total)", ", ") + " FROM o": "would run again",
	} {
		_, err := answer(lake, query, Options{})
		if !AtFault(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.100s: %v, want %q", query, err, want)
		}
	}
}

// TestExplain checks that conditions reach the scans, that only needed columns are read, and that no tables are joined
// without their equality.
func TestExplain(t *testing.T) {
	t.Parallel()
	got, err := answers(planLake(t), "EXPLAIN WITH all_orders AS (SELECT * FROM o) SELECT country FROM c, p, all_orders x WHERE p.o = x.id "+
		"AND (x.c = c.id AND total = 10 AND country = 'PT' OR x.c = c.id AND total = 20)", Options{})
	plan := strings.Join(slices.Concat(got...), "\n")
	if err != nil || strings.Count(plan, "inner join on") != 2 ||
		!strings.Contains(plan, "scan o, version 2, reads (id, c, total) skips by (total = 10 OR total = 20)") {
		t.Errorf("%v:\n%s", err, plan)
	}
}

// TestJoinHoldsTheSideThatFits joins a large table of which few rows remain to a smaller one that exceeds the memory.
func TestJoinHoldsTheSideThatFits(t *testing.T) {
	t.Parallel()
	got, err := answer(limitLake(t), "SELECT length(s) FROM silver.big JOIN silver.t USING (k) WHERE id = 7", Options{Memory: 100_000})
	if err != nil || !slices.Equal(got, []string{"200000"}) {
		t.Error(got, err)
	}
}

func TestRepeatableIgnoresTheOrderOfFiles(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	makeTable(t, b, "up", "k long, v string", "1 | a\n1 | b\n1 | c")
	makeTable(t, b, "down", "k long, v string", "1 | c\n1 | b\n1 | a")

	for _, query := range []string{"SELECT v FROM @ LIMIT 1", "SELECT v FROM @ ORDER BY k LIMIT 1",
		"SELECT v FROM @ QUALIFY row_number() OVER (ORDER BY k) = 1", "SELECT DISTINCT first_value(v) OVER (PARTITION BY k) FROM @"} {
		for _, table := range []string{"up", "down"} {
			got, err := answer(Lake{Bucket: b}, strings.Replace(query, "@", table, 1), Options{Repeatable: true})
			if err != nil || !slices.Equal(got, []string{`"a"`}) {
				t.Error(query, table, got, err)
			}
		}
	}
}

// TestGroupByKey checks that the other columns of a table go with its key.
func TestGroupByKey(t *testing.T) {
	t.Parallel()
	lake := numeralLake(t)
	const self = " FROM silver.a JOIN silver.a b ON b.id <= a.id WHERE a.id <= 2 GROUP BY "
	for query, want := range map[string]string{
		"SELECT count(*), a.s, a.n + 1" + self + "a.id ORDER BY a.n":  `2 "100" 10; 1 "9.5" 101`,
		"SELECT count(*) AS n FROM silver.a GROUP BY id HAVING n > 1": "",
	} {
		if got, err := answer(lake, query, Options{}); err != nil || strings.Join(got, "; ") != want {
			t.Errorf("%s: %v, %v", query, got, err)
		}
	}

	if _, err := answer(lake, "SELECT b.s"+self+"a.id", Options{}); err == nil || !strings.Contains(err.Error(), "b.s is neither") {
		t.Error(err)
	}
}

// denying is a Catalog that refuses one path.
type denying struct {
	Lake
	path string
}

var errDenied = errors.New("no access")

func (d denying) Table(ctx context.Context, name []string) (*delta.Table, error) {
	if Path(name) == d.path {
		return nil, errDenied
	}
	return d.Lake.Table(ctx, name)
}

func TestEachTableReachesTheCatalog(t *testing.T) {
	t.Parallel()
	lake := denying{planLake(t), "p"}
	const sub = "(SELECT max(amount) FROM p)"
	for _, query := range []string{
		"SELECT " + sub, "SELECT id FROM o WHERE false AND id IN " + sub, "SELECT c FROM o GROUP BY c HAVING EXISTS " + sub,
		"SELECT id FROM o QUALIFY rank() OVER (PARTITION BY " + sub + ") = 1", "SELECT rank() OVER w FROM o WINDOW w AS (ORDER BY " + sub + ")",
		"SELECT first(id ORDER BY " + sub + ") FROM o", "SELECT 1 FROM unnest((SELECT list(amount) FROM p)) u", "VALUES (1), (" + sub + ")",
		"SELECT 1 FROM o LEFT JOIN c ON c.id = " + sub, "SELECT 1 EXCEPT " + sub, "EXPLAIN SELECT 1 FROM p", "SELECT 1 ORDER BY " + sub,
		"WITH p AS (SELECT * FROM p) SELECT * FROM p", "SELECT 1 FROM (WITH p AS (SELECT 1) SELECT * FROM p) x, p",
	} {
		paths, err := Reads(query)
		if _, denied := answer(lake, query, Options{}); !errors.Is(denied, errDenied) || err != nil || !slices.Contains(paths, "p") {
			t.Errorf("%s: %v; it reads %v, %v", query, denied, paths, err)
		}
	}
}

func TestUnderscoresForDots(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	paths := []string{"silver/a.b", "silver/c.d", "silver/c_d", "silver/e.f_g", "silver/e_f.g", "silver/top.secret"}
	for _, p := range paths {
		makeTable(t, b, p, "path string", p)
	}

	o := Options{Tables: func(context.Context) ([]string, error) { return paths, nil }}
	for name, want := range map[string]string{
		"a_b":        `"silver/a.b"`,
		"A.B":        `"silver/a.b"`,
		"c_d":        `"silver/c_d"`,
		"e_f_g":      "",
		"top_secret": "",
	} {
		got, err := answer(denying{Lake{Bucket: b}, "silver/top.secret"}, "SELECT path FROM silver."+name, o)
		if strings.Join(got, "") != want || errors.Is(err, delta.ErrNotTable) != (want == "") {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}
