package sql

import (
	"encoding/json"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/testkit/expect"
)

// mirroredLake has a table m as a mirror of a database in Berlin has it, and a table plain that comes from elsewhere.
func mirroredLake(t *testing.T) Lake {
	b := mem.New("lake")
	described := pgcolumn.Table{
		Zone: "Europe/Berlin",
		Columns: map[string]pgcolumn.Column{
			"status": {Type: pgcolumn.Char, Length: 4},
			"p":      {Type: pgcolumn.Enum, Labels: []string{"low", "medium", "high"}},
			"ref":    {Type: pgcolumn.UUID},
			"doc":    {Type: pgcolumn.JSONB},
			"opens":  {Type: "time"},
		},
	}

	sc := fields("id integer, status string, p string, ref string, doc string, paid timestamp, total decimal(12,2), sku string, opens long, " +
		"_cdc_sequence string")

	for i, f := range sc.Fields {
		sc.Fields[i].Metadata = map[string]json.RawMessage{pgcolumn.MetaKey: described.Column(f.Name).Encode()}
	}
	table, err := delta.Create(t.Context(), b, "m", delta.CreateOptions{Schema: sc})
	if err != nil {
		t.Fatal(err)
	}

	addRows(t, table, `
31 | paid | high | a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11 | {"price": 19.90} | 2026-01-31T23:30:00Z | 1234567.89 | a_1 | 0 | 1
2 | sent | low | - | {"price": {"net": 1.0}} | 2026-03-28T11:00:00Z | - | ab1 | - | 2`)
	addRows(t, table, `3 | paid | medium | - | - | - | - | - | - | 3`)
	makeTable(t, b, "plain", "id integer", "31")
	return Lake{Bucket: b}
}

// expectAnswers checks the rows of queries, which are separated by semicolons, or a part of their errors after "refused: ".
func expectAnswers(t *testing.T, c Catalog, d Dialect, cases map[string]string) {
	t.Helper()
	for query, want := range cases {
		rows, err := answer(c, query, Options{Dialect: d})
		got := strings.Join(rows, ";")
		if reason, refused := strings.CutPrefix(want, "refused: "); refused && err != nil && strings.Contains(err.Error(), reason) {
			continue
		}
		if err != nil || got != want {
			t.Errorf("%s in %s\ngot  %s, %v\nwant %s", query, d, got, err, want)
		}
	}
}

func TestTypesOfPostgresInEveryDialect(t *testing.T) {
	t.Parallel()
	lake := mirroredLake(t)
	for _, d := range []Dialect{Sluice, Postgres} {
		expectAnswers(t, lake, d, map[string]string{
			"SELECT id FROM m WHERE status = 'paid  ' ORDER BY id":                               "3;31",
			"SELECT id FROM m WHERE status IN ('sent ', 'much too long')":                        "2",
			"SELECT count(*) FROM m a JOIN m b ON a.status = b.status::char(9)":                  "5",
			"SELECT x = 'a', length(x), x || '|', concat(x, '|') FROM (SELECT 'a'::char(3) x) q": `true 1 "a|" "a  |"`,
			"SELECT p FROM m WHERE p >= 'medium' ORDER BY p":                                     `"medium";"high"`,
			`SELECT id FROM m WHERE p > CAST('medium'::text AS "sales"."priority")`:              "31",
			`SELECT id FROM m WHERE p IN (CAST('low'::text AS "sales"."priority"))`:              "2",
			"SELECT array_agg(status::char(6)) FROM m WHERE id < 9":                              `["paid  ","sent  "]`,
			"SELECT 'paid' = ANY(array_agg(status::char(6))) FROM m":                             "true",
			"SELECT p FROM m WHERE 'medium' > p":                                                 `"low"`,
			"SELECT min(p), max(p), max(p::text) FROM (SELECT p FROM m) q":                       `"low" "high" "medium"`,
			"SELECT id FROM m WHERE p < 'urgent'":                                                "refused: low, medium, high",
			"SELECT id FROM m WHERE ref = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'":                "31",
			"SELECT id FROM m WHERE ref::text = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'":          "",
			"SELECT DATE '2026-01-15'::varchar(7), doc ->> 'price' FROM m WHERE id = 31":         `"2026-01" "19.90"`,
		})
	}
}

func TestPostgresDialect(t *testing.T) {
	t.Parallel()
	expectAnswers(t, mirroredLake(t), Postgres, map[string]string{
		"SELECT id / 10 * 10, paid::date, paid::text FROM m WHERE id = 31":        `30 "2026-02-01" "2026-02-01 00:30:00+01"`,
		"SELECT id FROM m WHERE paid >= '2026-02-01' ORDER BY id":                 "2;31",
		"SELECT (paid + INTERVAL '1 day')::text FROM m WHERE id = 2":              `"2026-03-29 12:00:00+02"`,
		"SELECT sum(total)::float::text, avg(id)::text FROM m":                    `"1234567.89" "12.0000000000000000"`,
		"SELECT (1 / 3.0)::text, round(1 / 3.0 * 9000000)::text":                  `"0.33333333333333333333" "3000000"`,
		"SELECT round(2.5::float)::int, round(2.5)::int, round(2.5, 2)::text":     `2 3 "2.50"`,
		"SELECT coalesce(total, 0)::text FROM m WHERE id = 2":                     `"0"`,
		`SELECT id FROM m WHERE sku LIKE 'a\_%'`:                                  "31",
		"SELECT doc ->> 'price' FROM m WHERE id = 2":                              `"{\"net\": 1.0}"`,
		"SELECT substring('paid', -1, 3), concat(true, NULL, 1), 'a' || NULL":     `"p" "t1" null`,
		"SELECT string_agg(status, ',') FROM (SELECT status FROM m ORDER BY p) q": `"sent,paid,paid"`,
		"SELECT id FROM m WHERE id = 2 OR 10 / (id - 2) = 10 ORDER BY id":         "2;3",
		"SELECT ascii('é'), ascii(''), chr(8364), initcap('o''NEIL 1st')":         `233 0 "€" "O'Neil 1st"`,
		"SELECT reverse('né'), repeat('ab', 2), translate('abéc', 'éaéb', 'x€')":  `"én" "abab" "€xc"`,
		"SELECT octet_length('é'::char(3)), bit_length('é'::char(3))":             "4 16",
		"SELECT chr(55296)":                              "refused: no character",
		"SELECT repeat('abc', 9223372036854775807)":      "refused: memory",
		"SELECT 1 / (id - 2) FROM m":                     "refused: division by zero",
		"SELECT id * 2147483647 FROM m":                  "refused: out of range",
		"SELECT opens + 1 FROM m":                        "refused: the type time",
		"SELECT count(opens) FROM m":                     "1",
		"SELECT id FROM m WHERE doc -> 'price' = '19.9'": "31",
		"SELECT id FROM m WHERE doc -> 'price' < '20'":   "refused: JSON",
	})
}

func TestNamesOfColumnsInPostgres(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		`SELECT COUNT(*), max(id)::text, 1::int, 1 + 1, min(id) AS Least, min(id) AS "Most" FROM m`: "count max int4 ?column? least Most",
		"SELECT DISTINCT * FROM m": "id status p ref doc paid total sku opens",
	} {
		q, err := Prepare(t.Context(), query, mirroredLake(t), Options{Dialect: Postgres})
		if err != nil {
			t.Fatal(err)
		}

		var names []string
		for _, f := range q.Schema().Fields {
			names = append(names, f.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s has the columns %s", query, got)
		}
	}
}

func TestHintWhereTheAnswerMayDiffer(t *testing.T) {
	t.Parallel()
	lake := mirroredLake(t)
	for query, want := range map[string]string{
		"SELECT id / 10 FROM m":                                      "integers",
		"SELECT total / 3 FROM m":                                    "quotient",
		"SELECT avg(total) FROM m":                                   "average",
		"SELECT paid::date FROM m":                                   "Europe/Berlin",
		"SELECT date_trunc('day', paid) FROM m":                      "Europe/Berlin",
		"SELECT id FROM m WHERE paid > '2026-02-01'":                 "Europe/Berlin",
		"SELECT total::float FROM m":                                 "64 bits",
		`SELECT id FROM m WHERE sku LIKE 'a\_%'`:                     "backslash",
		"SELECT DISTINCT * FROM m":                                   "_cdc_",
		"SELECT string_agg(sku) FROM (SELECT * FROM m ORDER BY p) q": "",
		"SELECT p, sum(total) FROM m WHERE id > 1 GROUP BY p":        "",
		"SELECT id FROM m WHERE paid > '2026-02-01T00:00:00Z'":       "",
		"SELECT id / 10 FROM plain":                                  "",
	} {
		for d, want := range map[Dialect]string{Sluice: want, Postgres: ""} {
			q, err := Prepare(t.Context(), query, lake, Options{Dialect: d})
			if err != nil {
				t.Errorf("%s: %v", query, err)
			} else if hint := q.Hint(); !strings.Contains(hint, want) || (want == "" && hint != "") {
				t.Errorf("%s in %s has the hint %q", query, d, hint)
			}
		}
	}
}

func TestStoredIntervalsAreIntervalsAgain(t *testing.T) {
	t.Parallel()
	lake := mirroredLake(t)
	q, err := Prepare(t.Context(), "SELECT id, paid - paid AS d FROM m", lake, Options{Dialect: Postgres, Stored: true})
	if err != nil {
		t.Fatal(err)
	}

	table, err := delta.Create(t.Context(), lake.Bucket, "g", delta.CreateOptions{Schema: q.Schema()})
	if err != nil {
		t.Fatal(err)
	}

	addRows(t, table, "1 | 9 days\n2 | 10 days 01:00:00.5\n3 | -1 years -2 mons +3 days -04:00:00\n4 | -")
	expectAnswers(t, lake, Postgres, map[string]string{
		"SELECT max(d), min(d) FROM g":                        `"10 days 01:00:00.5" "-1 years -2 mons +3 days -04:00:00"`,
		"SELECT id FROM g ORDER BY d":                         "3;1;2;4",
		"SELECT id FROM g WHERE d > '5 days' ORDER BY id":     "1;2",
		"SELECT * FROM g WHERE d::interval = '216 hours'":     `1 "9 days"`,
		"SELECT d, count(*) FROM g WHERE id = 1 GROUP BY d":   `"9 days" 1`,
		"SELECT count(*) FROM g a JOIN g b USING (d)":         "3",
		"SELECT max(d) FROM (SELECT * FROM g WHERE id < 3) q": `"10 days 01:00:00.5"`,
	})
	expectAnswers(t, lake, Sluice, map[string]string{"SELECT max(d), max(d::interval) FROM g": `"9 days" "10 days 01:00:00.5"`})
}

func TestAggregatesOfOneQueryPairUp(t *testing.T) {
	t.Parallel()
	expectAnswers(t, mirroredLake(t), Postgres, map[string]string{
		"SELECT array_agg(p::text), array_agg(id) FROM m":                                   `["high","low","medium"] [31,2,3]`,
		"SELECT array_agg(id), string_agg(p::text, ','), jsonb_agg(-id) FROM m":             `[2,3,31] "low,medium,high" "[-2, -3, -31]"`,
		"SELECT jsonb_agg(jsonb_build_object('a', -id)), array_agg(id) FROM m WHERE id < 9": `"[{\"a\": -2}, {\"a\": -3}]" [2,3]`,
		"SELECT array_agg(-id), array_agg(id) FROM (SELECT * FROM m ORDER BY status) q":     "[-31,-3,-2] [31,3,2]",
		"SELECT array_agg(29 / (id - 2)) FILTER (WHERE id <> 2), array_agg(id) FROM m":      "[1,29] [31,3,2]",
		"SELECT array_agg(-id), array_agg(id ORDER BY id), array_agg(DISTINCT id) FROM m":   "[-31,-3,-2] [2,3,31] [2,3,31]",
	})
}

func TestGroupingByTheKeyAllowsAllColumns(t *testing.T) {
	t.Parallel()
	lake := mirroredLake(t)
	sc := fields("id integer, name string")
	sc.Fields = append(sc.Fields, schema.Field{Name: "tags", Type: schema.ArrayOf(schema.Of(schema.String)), Nullable: true})
	table, err := delta.Create(t.Context(), lake.Bucket, "c",
		delta.CreateOptions{Schema: sc, Configuration: map[string]string{propKeys: `["id"]`}})
	if err != nil {
		t.Fatal(err)
	}

	tags := connectors.Nested(schema.Array, []connectors.Value{connectors.Text("a"), connectors.Text("b")})
	b := columnar.NewBuilder(sc)
	for i, x := range []connectors.Value{{Kind: schema.Integer, State: connectors.Present, Int: 2}, connectors.Text("Ann"), tags,
		{Kind: schema.Integer, State: connectors.Present, Int: 40}, connectors.Text("Bo"), connectors.NullValue()} {
		if err := b.Append(i%len(sc.Fields), x); err != nil {
			t.Fatal(err)
		}
	}

	writeRecord(t, table, b.NewRecord())
	const joined = " FROM c LEFT JOIN m ON m.id > c.id GROUP BY c.id"
	for _, d := range []Dialect{Sluice, Postgres} {
		expectAnswers(t, lake, d, map[string]string{
			"SELECT c.*, count(m.id)" + joined + " ORDER BY c.id":          `2 "Ann" ["a","b"] 2;40 "Bo" null 0`,
			"SELECT c.tags[2], c.tags" + joined + " ORDER BY c.id":         `"b" ["a","b"];null null`,
			"SELECT tags[1] FROM (SELECT c.*" + joined + ") q ORDER BY id": `"a";null`,
			"SELECT * FROM plain GROUP BY id":                              "31",
			"SELECT m.*" + joined:                                          "refused: * includes id, which is not in GROUP BY",
		})
	}
}

func TestAdviceWorksInPostgres(t *testing.T) {
	t.Parallel()
	expectAnswers(t, mirroredLake(t), Postgres, map[string]string{
		"SELECT 1 FROM m, jsonb_array_elements(doc) e":                   "refused: only in the dialect sluice",
		"SELECT p, json_agg(id) FROM m GROUP BY p":                       "refused: use jsonb_agg",
		"SELECT json_agg(id ORDER BY id) FROM m":                         "refused: use jsonb_agg",
		"SELECT json_build_object('a', id) FROM m":                       "refused: use jsonb_build_object",
		"SELECT to_jsonb(sku) FROM m":                                    "refused: use jsonb_build_object('v', x) -> 'v'",
		"SELECT jsonb_build_object('v', sku) -> 'v' FROM m WHERE id = 2": `"\"ab1\""`,
		"SELECT id FROM m WHERE sku > INTERVAL '1 day'":                  "refused: write x::interval",
	})
}

func TestPostgresKeepsNumbersExactAndJSONNullApart(t *testing.T) {
	t.Parallel()

	expectAnswers(t, mirroredLake(t), Postgres, map[string]string{
		"SELECT sum(9223372036854775807 - id)::text FROM m": `"27670116110564327385"`,
		"SELECT sum(id) / 5, var_pop(id - id)::text FROM m": `7 "0"`,
		"SELECT sum(*) FROM m":                              "refused: takes one argument",
		"SELECT sum(id, id) FROM m":                         "refused: takes one argument",
		"SELECT sum() FROM m":                               "refused: takes one argument",
		"SELECT id FROM m ORDER BY doc":                     "refused: has no order",

		`SELECT '{"a":null}'::jsonb -> 'a' IS NULL, '{"a":null}'::jsonb ->> 'a' IS NULL`: "false true",
		"SELECT 1e37::decimal(38,0) > 0.25, 0.25 < 1e37::decimal(38,0)":                  "true true",
	})
}

func TestAnOpaqueValueIsCastOnlyIfItIsStoredAsTheResult(t *testing.T) {
	t.Parallel()

	const noCast = "refused: use the dialect sluice"
	for _, c := range []struct{ original, stored, asNumber, asText string }{
		{"money", "decimal(12,2)", "true", "refused: cast it to numeric"},
		{"money", "string", noCast, noCast},
		{"numeric", "string", "true", "true"},
		{"numeric", "double", noCast, noCast},
		{"xml", "string", "refused: cast it to text", "true"},
		{"inet", "string", noCast, noCast},
		{"time", "long", noCast, noCast},
	} {
		t.Run(c.original+" as "+c.stored, func(t *testing.T) {
			columns := fields("v " + c.stored)
			columns.Fields[0].Metadata = map[string]json.RawMessage{pgcolumn.MetaKey: pgcolumn.Column{Type: c.original}.Encode()}
			lake := Lake{Bucket: mem.New("lake")}
			addRows(t, expect.Must(delta.Create(t.Context(), lake.Bucket, "t", delta.CreateOptions{Schema: columns})), "7")

			expectAnswers(t, lake, Postgres, map[string]string{
				"SELECT v::numeric = 7 FROM t": c.asNumber,
				"SELECT v::text = '7' FROM t":  c.asText,
				"SELECT count(v) FROM t":       "1",
				"SELECT sum(v) FROM t":         "refused: the type " + c.original,
				"SELECT avg(v) FROM t":         "refused: the type " + c.original,
			})
		})
	}
}
