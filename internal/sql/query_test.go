package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
)

const (
	from      = ` FROM silver."shop.public.orders" o `
	customers = ` FROM silver."shop.public.customers" `
)

// TestQueries compares the results of all parts of the language with expected ones.
func TestQueries(t *testing.T) {
	t.Parallel()
	lake := shopLake(t)
	for _, c := range []struct{ name, query, want string }{
		{"plain rows", "SELECT id, total" + from + "WHERE total > 5 ORDER BY total DESC", `4 "99.99"; 2 "20.00"; 1 "10.50"`},
		{"all columns", `SELECT * FROM silver."shop.public.customers" WHERE country IS NULL`, `13 null "Di"`},
		{"one table's columns", "SELECT c.*, o.id" + from + `JOIN silver."shop.public.customers" c ON o.customer_id = c.id WHERE o.id = 3`,
			`11 "FR" "Bo" 3`},
		{"groups", "SELECT status, count(*) AS n, sum(total)" + from + "GROUP BY status ORDER BY n DESC, status",
			`"PAID" 3 "11.00"; "CANCELLED" 1 "99.99"; "NEW" 1 "20.00"; null 1 "5.00"`},
		{"no groups, no rows", "SELECT count(*), sum(total), min(id), avg(weight)" + from + "WHERE id > 100", `0 null null null`},
		{"groups, no rows", "SELECT status, count(*)" + from + "WHERE id > 100 GROUP BY status", ``},
		{"aggregates", "SELECT count(total), count(DISTINCT customer_id), avg(total), max(status), min(created_at), max(weight)" + from,
			`5 4 "27.198000" "PAID" "2026-01-01T10:00:00.000000Z" "NaN"`},
		{"exact floats", "SELECT sum(weight), avg(id)" + from + "WHERE id < 4", `1.8 2`},
		{"arithmetic above aggregates",
			"SELECT status, sum(total) / count(*) AS mean, count(*) * 2 + 1" + from + "WHERE status = 'PAID' GROUP BY 1",
			`"PAID" "3.66666666666666666667" 7`},
		{"filter", "SELECT count(*) FILTER (WHERE status = 'PAID'), sum(total) FILTER (WHERE total > 50)" + from, `3 "99.99"`},
		{"having", "SELECT customer_id, count(*) n" + from + "GROUP BY customer_id HAVING n > 1 AND sum(total) > 1", `10 2`},
		{"group by an alias and by an expression", "SELECT date_trunc('day', created_at) AS day, count(*)" + from + "GROUP BY day ORDER BY " +
			"day NULLS FIRST LIMIT 3",
			`null 1; "2026-01-01T00:00:00.000000Z" 2; "2026-01-02T00:00:00.000000Z" 1`},
		{"group by a zone's day", "SELECT date_trunc('day', o.created_at, 'Europe/Berlin') d, count(*)" + from + "WHERE id < 4 GROUP BY " +
			"date_trunc('day', created_at, 'Europe/Berlin') ORDER BY 1",
			`"2025-12-31T23:00:00.000000Z" 1; "2026-01-01T23:00:00.000000Z" 2`},
		{"left join", `SELECT o.id, c.country` + from + `LEFT JOIN silver."shop.public.customers" c ON o.customer_id = c.id AND ` +
			`c.country = 'DE' ORDER BY o.id`,
			`1 "DE"; 2 "DE"; 3 null; 4 "DE"; 5 null; 6 null`},
		{"inner join", `SELECT o.id` + from + `JOIN silver."shop.public.customers" c ON o.customer_id = c.id AND o.total > 15 ORDER BY o.id`,
			`2; 4`},
		{"right join", `SELECT c.id, o.id AS o_id` + from + `RIGHT JOIN silver."shop.public.customers" c ON o.customer_id = c.id ORDER BY 1, 2`,
			`10 1; 10 2; 11 3; 12 4; 13 null`},
		{"full join", `SELECT c.id, o.id` + from + `FULL OUTER JOIN silver."shop.public.customers" c ON o.customer_id = c.id WHERE ` +
			`o.id IS NULL OR c.id IS NULL ORDER BY 1, 2`, `13 null; null 5; null 6`},
		{"what is missing, by a left join",
			`SELECT o.id` + from + `LEFT JOIN silver."shop.public.customers" c ON o.customer_id = c.id WHERE c.id IS NULL ORDER BY id`, `5; 6`},
		{"join using", `SELECT id, a.name, b.name FROM silver."shop.public.customers" a JOIN silver."shop.public.customers" b USING ` +
			`(id) WHERE id = 12`, `12 "Cy" "Cy"`},
		{"joins over joins", `SELECT a.id, count(*) FROM silver."shop.public.customers" a JOIN silver."shop.public.orders" o ON ` +
			`o.customer_id = a.id JOIN silver."shop.public.customers" b ON b.country = a.country GROUP BY a.id ORDER BY 1`,
			`10 4; 11 1; 12 2`},
		{"distinct", "SELECT DISTINCT status" + from + "ORDER BY status", `"CANCELLED"; "NEW"; "PAID"; null`},
		{"limit and offset", "SELECT id" + from + "ORDER BY id LIMIT 2 OFFSET 3", `4; 5`},
		{"limit without order", "SELECT count(*)" + from + "LIMIT 0", ``},
		{"reserved words are columns", "SELECT partition, o.partition" + from + "WHERE partition = 1 AND id = 3", `1 1`},
		{"three-valued logic", "SELECT id" + from + "WHERE NOT (status = 'PAID' OR total > 50) ORDER BY id", `2`},
		{"in with null", "SELECT id" + from + "WHERE status NOT IN ('PAID', NULL)", ``},
		{"distinct from", "SELECT id" + from + "WHERE status IS DISTINCT FROM 'PAID' ORDER BY id", `2; 4; 6`},
		{"like", "SELECT name" + ` FROM silver."shop.public.customers" WHERE name LIKE '_nne' OR name ILIKE 'b%'`, `"Änne"; "Bo"`},
		{"strings take the type of what they are beside",
			"SELECT id" + from + "WHERE shipped_on = '2026-01-05' OR created_at >= '2026-02-03 00:00:00' ORDER BY id", `3; 6`},
		{"case, coalesce, nullif", "SELECT CASE status WHEN 'PAID' THEN 'yes' WHEN 'NEW' THEN 'no' END, coalesce(total, 0), nullif(id, " +
			"5)" + from + "WHERE id IN (2, 5, 6) ORDER BY id",
			`"no" "20.00" 2; "yes" "0.00" null; null "5.00" 6`},
		{"only the branch that counts is computed",
			"SELECT CASE WHEN id < 9 THEN id ELSE CAST('x' || status AS long) END" + from + "WHERE id = 1", `1`},
		{"time", "SELECT now() - INTERVAL 1 MONTH, current_date - 30, year(created_at), extract(month FROM created_at), date_diff('day', " +
			"created_at, now())" + from + "WHERE id = 1",
			`"2025-12-31T12:30:00.000000Z" "2026-01-01" 2026 1 30`},
		{"text", `SELECT upper(name), substring(name, 2, 2), length(name), name || '!', replace(name, 'n', 'm'), left(name, 1), ` +
			`strpos(name, 'e') FROM silver."shop.public.customers" WHERE id = 10`,
			`"ÄNNE" "nn" 4 "Änne!" "Ämme" "Ä" 4`},
		{"numbers", "SELECT 7 / 2, 7 // 2, 7 % 4, 1.10 + 2, 1.5 * 1.5, round(2.345, 2), abs(-3), 1 / 0, CAST('12.345' AS decimal(5,1)), " +
			"'5'::long + 1, -2 * -3",
			`3.5 3 3 "3.10" "2.25" "2.35" 3 null "12.3" 6 6`},
		{"signs and casts at their ends", "SELECT -(-5), TRY_CAST('x' AS long), TRY_CAST('7' AS long), " +
			"CAST(-9223372036854775808::decimal(38,0) AS long)",
			`5 null 7 -9223372036854775808`},
		{"the text null is no NULL", "SELECT count('null'), count(CAST(NULL AS string))" + from, `6 0`},
		{"a limit that never comes, with order", "SELECT id" + from + "ORDER BY id LIMIT 9223372036854775807 OFFSET 4", `5; 6`},
		{"a limit that never comes", "SELECT id" + from + "WHERE id > 3 LIMIT 9223372036854775807 OFFSET 2", `6`},
		{"as of a version", "SELECT count(*) FROM silver.\"shop.public.orders\" AS OF 1", `3`},
		{"as of a timestamp", "SELECT count(*) FROM silver.shop.public.orders AS OF TIMESTAMP '2999-01-01 12:00:00' o", `6`},
		{"as of a date", "SELECT count(*) FROM silver.shop.public.orders TIMESTAMP AS OF date '2999-01-01'", `6`},
		{"a backslash is a character", `SELECT 'a\n', 'it''s'`, `"a\\n" "it's"`},
		{"names without quotes", "SELECT count(*) FROM silver.shop.public.orders", `6`},
		{"comments", "SELECT 1 -- one\n+ 1", `2`},
		{"a query in FROM", "SELECT status, n * 2 FROM (SELECT status, count(*) AS n" + from + "GROUP BY status) WHERE n > 1", `"PAID" 6`},
		{"its limit and order", "SELECT count(*), sum(id) FROM (SELECT id" + from + "ORDER BY id DESC LIMIT 2) t", `2 11`},
		{"a limit above it", "SELECT id FROM (SELECT id, total" + from + "ORDER BY id) t WHERE total IS NOT NULL LIMIT 2 OFFSET 1", `2; 3`},
		{"a join with totals", "SELECT o.id, o.total, t.spent" + from + "JOIN (SELECT customer_id AS c, sum(total) AS spent" + from +
			"GROUP BY customer_id) t ON t.c = o.customer_id WHERE t.spent > 10 ORDER BY o.id",
			`1 "10.50" "30.50"; 2 "20.00" "30.50"; 4 "99.99" "99.99"`},
		{"texts of a query that are held", "SELECT status FROM (SELECT status, id" + from + ") t ORDER BY status NULLS FIRST LIMIT 3",
			`null; "CANCELLED"; "NEW"`},
		{"queries of WITH", "WITH paid AS (SELECT *" + from + "WHERE status = 'PAID'), few AS (SELECT id FROM paid WHERE id < 4) " +
			"SELECT count(*), max(few.id) FROM few JOIN paid p ON p.id = few.id", `2 3`},
		{"a name of WITH hides none with dots", `WITH silver AS (SELECT 1 AS one) SELECT one, count(*) FROM silver
			JOIN silver."shop.public.orders" o ON o.id = one GROUP BY one`, `1 1`},
		{"union all", "SELECT id" + from + "WHERE id < 3 UNION ALL SELECT id" + customers + "ORDER BY 1 DESC LIMIT 3", `13; 12; 11`},
		{"union", "SELECT status" + from + "UNION SELECT 'NEW' UNION SELECT country" + customers + "ORDER BY status",
			`"CANCELLED"; "DE"; "FR"; "NEW"; "PAID"; null`},
		{"a union has the types of all", "SELECT 1 AS n UNION ALL SELECT 2.5 UNION ALL SELECT NULL ORDER BY n", `"1.0"; "2.5"; null`},
		{"a column of NULL in the first query", "SELECT NULL AS n, 1 UNION ALL SELECT id, 2" + from + "WHERE id = 1", `null 1; 1 2`},
		{"a union of nothing but NULL", "SELECT NULL AS n UNION SELECT NULL", `null`},
		{"queries of a union with clauses of their own", "(SELECT id" + from + "ORDER BY id DESC LIMIT 1) UNION ALL (SELECT id" + from +
			"ORDER BY id LIMIT 2) LIMIT 2", `6; 1`},
		{"clauses after parentheses", "(SELECT id" + from + "ORDER BY id LIMIT 3) ORDER BY id DESC LIMIT 2", `3; 2`},
		{"UNION ALL after UNION", "SELECT 1 AS n UNION SELECT 1 UNION ALL SELECT 1", `1; 1`},
		{"a union in FROM", "SELECT count(*), max(t.id) FROM ((SELECT id" + from + ") UNION ALL SELECT id" + customers +
			") t WHERE id > 5", `5 13`},
		{"a union of WITH", "WITH a AS (SELECT 1 AS x UNION ALL SELECT 2) SELECT x FROM a UNION ALL SELECT x + 2 FROM a", `1; 2; 3; 4`},
		{"in a query", "SELECT id" + from + "WHERE customer_id IN (SELECT id" + customers + "WHERE country = 'DE') ORDER BY id", `1; 2; 4`},
		{"not in a query that has NULL", "SELECT id" + customers + "WHERE id NOT IN (SELECT customer_id" + from + ")", ``},
		{"not in a query without NULL", "SELECT id" + customers + "WHERE id NOT IN (SELECT customer_id" + from + "WHERE id <> 5)", `13`},
		{"not in nothing", "SELECT count(*)" + from + "WHERE customer_id NOT IN (SELECT id" + customers + "WHERE id > 99)", `6`},
		{"a value in a query", "SELECT 5 IN (SELECT id" + from + "), '7' IN (SELECT id" + from + "), NULL IN (SELECT 1), 'a' IN (SELECT NULL)",
			`true false null null`},
		{"in a query, by the type of both", "SELECT id" + from + "WHERE total IN (SELECT 5) OR shipped_on IN (SELECT '2026-01-05') " +
			"ORDER BY id", `3; 6`},
		{"groups in a query", "SELECT customer_id, count(*)" + from + "GROUP BY customer_id HAVING customer_id IN (SELECT max(id)" + customers +
			"GROUP BY country) ORDER BY 1", `11 1; 12 1`},
		{"functions in each other", "SELECT " + strings.Repeat("abs(coalesce(", 60) + "-max(id)" + strings.Repeat(", 7))", 60) + from, `6`},
		{"many columns of one name", "SELECT count(*) FROM (SELECT id" + strings.Repeat(", id", 20_000) + ", id_7, id AS ID" +
			" FROM (SELECT id, id AS id_7" + from + ") t)", `6`},
		{"a long sum of groups", "SELECT max(id)" + strings.Repeat(" + 1", 9000) + from, `9006`},
		{"a long sum of a group", "SELECT id" + strings.Repeat(" + 1", 9000) + from + "WHERE id = 1 GROUP BY id", `9001`},
		{"nullif", "SELECT nullif(NULL, 1), nullif(5, 5.0), nullif(5, NULL), nullif('a', 'b'), nullif(total, id), nullif(id, '1')" + from +
			"WHERE id = 1", `null null 5 "a" "10.50" null`},
		{"coalesce computes what it needs", "SELECT coalesce(id, CAST('x' || status AS long))" + from + "WHERE id = 1", `1`},
		{"exists", "SELECT count(*)" + from + "WHERE EXISTS (SELECT *" + customers + ") AND NOT EXISTS (SELECT id" + from + "WHERE id > 6)", `6`},
		{"exists only", "SELECT EXISTS (SELECT 1 LIMIT 0) AS a, EXISTS (SELECT NULL)", `false true`},
		{"in a union, in a join", "SELECT o.id" + from + "JOIN (SELECT id" + customers + ") c ON c.id = o.customer_id AND " +
			"c.id IN (SELECT 10 UNION SELECT 12 LIMIT 1) ORDER BY 1", `1; 2`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			got, err := answer(lake, c.query, Options{})
			if text := strings.Join(got, "; "); err != nil || text != c.want {
				t.Errorf("%s\ngot   %s, %v\nwant  %s", c.query, text, err, c.want)
			}
		})
	}
}

// TestParts reads keys of maps and arrays wherever a column is allowed.
func TestParts(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	text := schema.Of(schema.String)
	long := schema.Of(schema.Long)
	sc := schema.Schema{Fields: []schema.Field{{Name: "id", Type: long, Nullable: true},
		{Name: "data", Type: schema.Type{Kind: schema.Map, Key: &text, Elem: &text, ElemNullable: true}, Nullable: true},
		{Name: "sizes", Type: schema.Type{Kind: schema.Array, Elem: &long, ElemNullable: true}, Nullable: true},
		{Name: "by", Type: schema.Type{Kind: schema.Map, Key: &long, Elem: &long, ElemNullable: true}, Nullable: true}}}

	tab, err := delta.Create(context.Background(), b, "events/crm", delta.CreateOptions{Schema: sc})
	if err != nil {
		t.Fatal(err)
	}

	rb := columnar.NewBuilder(sc)
	nested, null := connectors.Nested, connectors.NullValue()
	n := func(i int64) connectors.Value { return connectors.Int(schema.Long, i) }
	for i, row := range [][]connectors.Value{
		{nested(schema.Map, []connectors.Value{connectors.Text("city"), connectors.Text("Porto"), connectors.Text("n"), connectors.Text("5")}),
			nested(schema.Array, []connectors.Value{n(7), n(8)}), nested(schema.Map, []connectors.Value{n(1), n(10)})},
		{nested(schema.Map, []connectors.Value{connectors.Text("city"), null}), nested(schema.Array, nil), null},
		{null, null, nested(schema.Map, []connectors.Value{n(2), n(20), n(1), n(30)})},
		{nested(schema.Map, []connectors.Value{connectors.Text("city"), connectors.Text("Porto")}), null, null},
	} {
		if err := errors.Join(rb.Append(0, n(int64(i))), rb.Append(1, row[0]), rb.Append(2, row[1]), rb.Append(3, row[2])); err != nil {
			t.Fatal(err)
		}
	}

	writeRecord(t, tab, rb.NewRecord())
	for query, want := range map[string]string{
		"SELECT data['city'], data['n']::long + 1, sizes[2], by[1] FROM events.crm ORDER BY id": `"Porto" 6 8 10; null null null null; ` +
			`null null null 30; "Porto" null null null`,
		"SELECT id FROM events.crm WHERE data['city'] = 'Porto' ORDER BY id":                 `0; 3`,
		"SELECT e.data['city'] AS city, count(*) FROM events.crm e GROUP BY city ORDER BY 2": `"Porto" 2; null 2`,
		"SELECT data['city'], data['city'] || '!', count(*) FROM events.crm WHERE data['city'] IS NOT NULL " +
			"GROUP BY data['city']": `"Porto" "Porto!" 2`,
		"SELECT data.city FROM events.crm WHERE id = 0":                                      `"Porto"`,
		"SELECT x.data['city'] FROM (SELECT data FROM events.crm) x WHERE x.data['n'] = '5'": `"Porto"`,
		"SELECT data['x'] FROM events.crm WHERE id = 0":                                      `null`,
	} {
		got, err := answer(Lake{Bucket: b}, query, Options{})
		if err != nil || strings.Join(got, "; ") != want {
			t.Errorf("%s\ngot   %s, %v\nwant  %s", query, strings.Join(got, "; "), err, want)
		}
	}

	for query, want := range map[string]string{
		"SELECT id['x'] FROM events.crm":    "id is long, which has no keys",
		"SELECT sizes['x'] FROM events.crm": "this is not a valid key of sizes",
		"SELECT data[id] FROM events.crm":   "a key in brackets must be a string",
		"SELECT (1 + 2)['x']":               "is long, which has no keys",
		"SELECT data['x' FROM events.crm":   "] expected",
		"SELECT nope['x'] FROM events.crm":  `there is no column "nope"`,
	} {
		if _, err := answer(Lake{Bucket: b}, query, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", query, err, want)
		}
	}
}

// TestFaultsAreNamed checks that errors name the unsupported part, its position, and an alternative.
func TestFaultsAreNamed(t *testing.T) {
	t.Parallel()
	lake := shopLake(t)
	for _, c := range []struct{ query, want string }{
		{"DELETE FROM x", "must begin with SELECT"},
		{"SELECT", "ends too early"},
		{"SELECT id, FROM x", "expected"},
		{"SELECT totl" + from, `there is no column "totl"; there are: id, customer_id`},
		{"SELECT status.id" + from, "write status->>'id'"},
		{`SELECT c.user.geo.city FROM (SELECT '{}' AS "user") c`, "write c.user->'geo'->>'city'"},
		{"SELECT 1 FROM silver.nothing", "the lake has no table silver/nothing"},
		{"SELECT 1 FROM silver.\"../x\"", "no table of the lake can have this name"},
		{"SELECT id, count(*)" + from, "id is neither in GROUP BY nor in an aggregate such as max(id) (at character 8"},
		{"SELECT id" + from + "WHERE count(*) > 1", "HAVING"},
		{"SELECT sum(count(*))" + from, "is allowed only in"},
		{"SELECT sum(status)" + from, "sum needs numbers, not string"},
		{"SELECT id" + from + "WHERE status = 5", `"5" is no string`},
		{"SELECT id" + from + "WHERE status = id", "common type"},
		{"SELECT id" + from + "WHERE shipped_on = 'soon'", `"soon" is no date: write a time in quotes`},
		{"SELECT id" + from + "WHERE shipped_on > 2026-05-15", "write a time in quotes"},
		{"SELECT id" + from + "WHERE id", "expected a condition, but this is long"},
		{"SELECT foo(id)" + from, "there is no function foo"},
		{"SELECT id" + from + "UNION SELECT 1, 2", "as many columns as the first: 1, but this one has 2 (at character 59: 1, 2)"},
		{"SELECT id" + from + "UNION ALL SELECT status" + from, "no common type"},
		{"SELECT id" + from + "LIMIT 1 UNION SELECT 1", "put the clauses of a single query of a UNION in brackets"},
		{"SELECT 1 AS x" + strings.Repeat(" UNION SELECT 1 UNION ALL SELECT 1", 70), "reads more than 64 tables"},
		{"WITH " + doublingIn(8) + " SELECT x FROM t8", "reads more than 64 tables"},
		{"SELECT id FROM (SELECT 1) x", `there is no column "id"; there are: 1`},
		{"SELECT id FROM (DELETE FROM x) x", "a query in brackets expected"},
		{"SELECT id FROM (SELECT id" + from, ") expected after the query"},
		{"WITH a AS (SELECT 1 AS x), b AS (SELECT a.x FROM a JOIN a c ON a.x = c.x) SELECT y FROM b", `there is no column "y"; there are: x`},
		{"WITH RECURSIVE a AS (SELECT 1) SELECT 1 FROM a", "RECURSIVE is not supported"},
		{"WITH " + doubling(8) + " SELECT count(*) FROM t8", "reads more than 64 tables"},
		{"WITH " + strings.ReplaceAll(doubling(40), " FROM silver.\"shop.public.orders\"", "") + " SELECT count(*) FROM t40",
			"reads more than 64 tables"},
		{"SELECT true" + strings.Repeat(" BETWEEN false AND true", 40), "repeated for each BETWEEN"},
		{"SELECT " + strings.Repeat("nullif(", 60) + "id" + strings.Repeat(", 1.5)", 60) + from, "too many repeated subexpressions"},
		{"SELECT " + strings.Repeat("CASE ", 40) + "1" + strings.Repeat(" WHEN 1 THEN 1 WHEN 2 THEN 2 END", 40), "repeated for each"},
		{"SELECT id IN (SELECT 1, 2)" + from, "a query after IN must have one column, but this one has 2"},
		{"SELECT id IN (SELECT 'x')" + from, `"x" is no long`},
		{"SELECT max(SELECT 1)" + from, "needs brackets of its own"},
		{"SELECT id" + from + `JOIN silver."shop.public.customers" c ON c.id = o.customer_id`, "id is a column of both o and c"},
		{"SELECT 9223372036854775807 + id" + from, "too large"},
		{"SELECT sum(id + 9223372036854775000)" + from + "WHERE partition = 0 GROUP BY partition",
			"sum of the group (0): the sum 18446744073709550003 does not fit a long"},
		{"SELECT CAST(status AS long)" + from + "WHERE id = 1", `"PAID" does not fit long`},
		{"SELECT " + strings.Repeat("(", 1000) + "1", "nested deeper"},
		{"SELECT 1" + strings.Repeat(" + 1", 20_000), "a chain of more than 10000 operators"},
		{"SELECT 1" + strings.Repeat("+1", 500_000), "more than 20000 operators"},
		{"SELECT (id - 9223372036854775807 - 2) * -1" + from + "WHERE id = 1", "too large"},
		{"SELECT shipped_on + 3000000000" + from + "WHERE id = 1", "too large"},
		{"SELECT now() + INTERVAL 100001 YEAR", "up to 100000 years"},
		{"SELECT now() + INTERVAL '-9223372036854775808 hours'", "an interval is a whole number"},
		{"SELECT 'x", "not closed"},
		{"SELECT id" + from + "WHERE id = ?", "parameter 1 has no value"},
		{"SELECT 1 FROM silver.\"shop.public.orders\" AS OF 99", "99"},
		{"SELECT 1 FROM silver.a AS OF 2026-05-15", "a time in quotes"},
		{"SELECT 1 FROM silver.a AS OF TIMESTAMP 1", "a time in quotes"},
		{"SELECT 1e999", "this is not a valid double"},
	} {
		got, err := answer(lake, c.query, Options{})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\ngot   %v, %v\nwant  an error with %q", c.query, got, err, c.want)
		}
	}
}

// doubling returns queries of WITH, each of which reads the previous one twice.
func doubling(n int) string {
	text := "t0 AS (SELECT 1 AS x FROM silver.\"shop.public.orders\")"
	for i := range n {
		text += fmt.Sprintf(", t%d AS (SELECT a.x FROM t%d a JOIN t%d b ON a.x = b.x)", i+1, i, i)
	}
	return text
}

// doublingIn is doubling with IN.
func doublingIn(n int) string {
	text := "t0 AS (SELECT 1 AS x)"
	for i := range n {
		text += fmt.Sprintf(", t%d AS (SELECT x FROM t%d WHERE x IN (SELECT x FROM t%d))", i+1, i, i)
	}
	return text
}

// TestTables checks that the tables of a query are returned in the order of its text.
func TestTables(t *testing.T) {
	t.Parallel()
	text := "SELECT o.id IN (SELECT id" + customers + "UNION SELECT id" + from + ")" + from + "JOIN (SELECT id" + customers +
		"UNION ALL SELECT id" + from + ") c ON c.id = o.id WHERE (o.id IN (SELECT id" + customers +
		"WHERE id IN (SELECT 1))) BETWEEN false AND true"
	s, err := syntax.Parse(text)
	if err != nil {
		t.Fatal(err)
	}

	var want, got []string
	s.Tables(func(from *syntax.Source) { want = append(want, Path(from.Parts)) })
	q, err := Bind(t.Context(), text, s, shopLake(t), Options{})
	if err != nil {
		t.Fatal(err)
	}

	for _, s := range q.Tables() {
		got = append(got, s.Table().Path())
	}
	if len(got) != 7 || !slices.Equal(got, want) {
		t.Errorf("the query has %q, its text %q", got, want)
	}
}

// TestMemoryIsBounded checks that a query that needs too much memory fails, and that the error names the reason.
func TestMemoryIsBounded(t *testing.T) {
	t.Parallel()
	lake := shopLake(t)
	for query, what := range map[string]string{
		"SELECT id, count(*)" + from + "GROUP BY id":                                                           "groups",
		"SELECT id" + from + "ORDER BY id":                                                                     "ordered rows",
		"SELECT DISTINCT status" + from:                                                                        "different rows",
		"SELECT id" + from + "WHERE id IN (SELECT id" + from + ")":                                             "joined tables",
		"SELECT o.id" + from + `JOIN silver."shop.public.customers" c ON c.id = o.customer_id AND c.name > ''`: "joined tables",
	} {
		if _, err := answer(lake, query, Options{Memory: 10}); !errors.Is(err, expr.ErrMemory) || !strings.Contains(err.Error(), what) {
			t.Errorf("%s: %v, want %s", query, err, what)
		}
	}
}
