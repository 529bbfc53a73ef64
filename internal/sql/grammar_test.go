package sql

import "testing"

func TestSimilarSpellingsMeanDifferentThings(t *testing.T) {
	t.Parallel()

	const missing, window = "refused: a column, a value or a function expected", "refused: can only add ORDER BY or a frame"
	const frame = "ROWS 1 PRECEDING"

	lake, _, _ := pairLake(t)
	expectAnswers(t, lake, "", map[string]string{
		"SELECT 1 = ALL (ARRAY[1, 2]), 1 <> ANY (ARRAY[1, 2])":  "false true",
		"SELECT substr('abc' FROM 2), trim(LEADING FROM ' a ')": `"bc" "a "`,
		"SELECT trim(both) FROM (SELECT ' a ' AS \"both\") t":   `"a"`,
		"SELECT (WITH c AS (SELECT 1_000) SELECT * FROM c)":     "1000",
		"SELECT ALL (1), 2":                                         "1 2",
		"SELECT ALL * FROM b WHERE k = 1":                           "1 6",
		"SELECT ALL *, 2 FROM b WHERE k = 1":                        "1 6 2",
		`SELECT all * 2 FROM (SELECT 3 AS "all") t`:                 "6",
		`SELECT group + order FROM (SELECT 1 "group", 2 "order") t`: "3",
		"SELECT 1 UNION SELECT 1 UNION ALL SELECT 1":                "1;1",
		"(SELECT 1 UNION ALL SELECT 1 LIMIT 1) UNION ALL SELECT 1":  "1;1",

		"SELECT 1 + FROM b":                missing,
		"SELECT 1 + WHERE true":            missing,
		"SELECT k FROM b WHERE GROUP BY k": missing,
		"SELECT k FROM b WHERE ORDER BY k": missing,
		"SELECT upper('abc' FROM 2)":       "refused: FROM",
		"SELECT (ARRAY[1])[true]":          "refused: a key in brackets",
		"SELECT '3'::interval day":         "refused: fields or a precision",
		"SELECT '3'::interval(2)":          "refused: fields or a precision",

		"SELECT sum(m) OVER (w ORDER BY k " + frame + ") FROM b WINDOW w AS () ORDER BY 1":   "6;14",
		"SELECT sum(m) OVER w FROM b WINDOW w AS (ORDER BY abs(k) " + frame + ") ORDER BY 1": "6;14",
		"SELECT sum(m) OVER (w PARTITION BY k) FROM b WINDOW w AS ()":                        window,
		"SELECT sum(m) OVER (w ORDER BY k) FROM b WINDOW w AS (ORDER BY m)":                  window,
		"SELECT sum(m) OVER (w " + frame + ") FROM b WINDOW w AS (ORDER BY m " + frame + ")": window,
	})
}

func TestJoinsAndSubqueriesWithDuplicatesAndNulls(t *testing.T) {
	t.Parallel()

	const several = "refused: has more than one row"
	lake, _, _ := pairLake(t)
	expectAnswers(t, lake, "", map[string]string{
		"SELECT k, a.k, b.k FROM a RIGHT JOIN b USING (k) ORDER BY 1":               "1 1 1;1 1 1;3 null 3",
		"SELECT count(*) FROM a LEFT JOIN b ON a.k = b.k AND m > 99":                "4",
		"SELECT count(*) FROM a x JOIN a y USING (k)":                               "5",
		"SELECT m FROM b WHERE EXISTS (SELECT 1 FROM a WHERE a.k = b.k)":            "6",
		"SELECT m FROM b WHERE EXISTS (SELECT 1 FROM a WHERE n + 2 > m) ORDER BY 1": "6;8",
		"SELECT n FROM a WHERE EXISTS (SELECT 1 FROM b WHERE n < m) ORDER BY 1":     "5;5;7",
		"SELECT count(*) FROM b WHERE NOT k IN (SELECT k FROM a)":                   "0",
		"SELECT count(*) FROM b WHERE (SELECT max(n) > 99 FROM a)":                  "0",
		"SELECT (SELECT m FROM b WHERE a.k = b.k) AS m FROM a ORDER BY n":           "6;6;null;null",
		"SELECT (SELECT n FROM a WHERE n + 1 > m AND n > 8) AS n FROM b":            "9;9",
		"SELECT (SELECT n FROM a WHERE a.k = b.k) FROM b":                           several,
		"SELECT (SELECT m FROM b WHERE n < m) FROM a":                               several,
		"SELECT (SELECT max(n) FROM a WHERE m > 7) AS n FROM b ORDER BY k":          "null;9",
		"SELECT k IN (SELECT k FROM a), k IN (SELECT m FROM b) FROM b ORDER BY k":   "true false;null false",
		"SELECT count(*) FROM a x JOIN a y ON x.k IS NOT DISTINCT FROM y.k":         "6",
		"SELECT count(*) FROM b LEFT JOIN unnest(ARRAY[k, m]) u(e) ON true":         "4",
		"SELECT count(*) FROM b LEFT JOIN unnest(ARRAY[k, m]) u(e) ON false":        "refused: unnest is joined with a comma",
		"SELECT count(*) FROM b LEFT JOIN unnest(ARRAY[k, m]) u(e) ON e > 1":        "refused: unnest is joined with a comma",
	})
}
