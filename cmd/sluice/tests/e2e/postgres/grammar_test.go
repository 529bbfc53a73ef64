//go:build real

package postgres

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
)

// column is a column of the tables, with the values that its rows choose from.
type column struct{ name, kind, values string }

var columns = []column{
	{"s", "smallint", "0|1|-3|7|31|32767"},
	{"i", "integer", "0|1|2|-7|31|100|1999|-2147483648"},
	{"l", "bigint", "0|3|-10|10000|123456789012|9223372036854775807"},
	{"d", "numeric(12,2)", "0|0.5|2.5|-1.25|19.90|1234567.89|10000"},
	{"w", "numeric(30,12)", "0|1|0.000000000001|-3.333333333333|99999.5|123456789012345678.123456789012"},
	{"n", "numeric", "0|1.5|-2.5|0.0001|9999|12345678901234567890123456789012345678901.5"},
	{"r", "real", "0|0.1|2.5|-1.5|1234567|1e-5"},
	{"f", "double precision", "0|0.1|0.5|2.5|-3.5|1e15|123456.789|1e-7"},
	{"b", "boolean", "true|false"},
	{"x", "text", "|a|a_b|axb|paid|paid  |Zoë|50%|12|a,b,,c|a\\b|two\nlines"},
	{"v", "varchar(12)", "|ab|paid|paid |2026-02-01| 7 |medium"},
	{"c", "char(8)", "|paid|new|paid\t|12|complete"},
	{"k", "char(4)", "paid|new|a"},
	{"e", "priority", "low|medium|high|so, so"},
	{"o", "grade", "low|high"},
	{"g", "uuid", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|00000000-0000-0000-0000-00000000000f"},
	{"dt", "date", "2026-01-31|2026-03-29|2024-02-29|1999-12-31|2026-10-25"},
	{"ts", "timestamp", "2026-01-31 23:59:59.5|2026-03-29 02:30:00|2026-10-25 02:30:00|1969-07-20 20:17:40.000001|2026-02-01 00:00:00"},
	{"tz", "timestamptz", "2026-02-01 00:30+01|2026-03-28 02:30+01|2026-10-25 02:30+02|2026-10-25 02:30+01|2025-12-31 23:30:00.25Z"},
	{"j", "jsonb", `{"price": 19.90, "a": {"b": [1, 2.50]}, "$x": "y"}|[1e2, "two", null]|7|{"price": null, "a": "q\"é"}`},
	{"js", "json", `{"price":1.0e1, "a":1, "a": { "b" : 2 }}|[ 1, [2 ] ]|"text"`},
	{"y", "bytea", `\x|\x00ff|abc`},
	{"ai", "integer[]", "{}|{1,2}|{31,NULL}"},
	{"ae", "priority[]", "{high,low}|{medium}"},
	{"tm", "time", "00:00|12:30:01"},
	{"iv", "interval", "1 day|1 mon|90 minutes"},
	{"m", "money", "1.50|100"},
	{"ip", "inet", "10.0.0.2|10.0.0.10"},
}

// tables returns the statements that make the tables t and u.
func tables(r *rand.Rand) string {
	var b strings.Builder
	b.WriteString("CREATE TYPE priority AS ENUM ('low', 'so, so', 'medium', 'high'); CREATE DOMAIN grade AS priority;")

	for _, name := range []string{"t", "u"} {
		fmt.Fprintf(&b, "CREATE TABLE %s (id integer PRIMARY KEY", name)
		for _, c := range columns {
			fmt.Fprintf(&b, ", %s %s", c.name, c.kind)
		}
		b.WriteString(");")

		for id := range rowsOfTable {
			fmt.Fprintf(&b, "INSERT INTO %s VALUES (%d", name, id)
			for _, c := range columns {
				if values := strings.Split(c.values, "|"); r.IntN(8) > 0 {
					fmt.Fprintf(&b, ", '%s'", values[r.IntN(len(values))])
				} else {
					b.WriteString(", NULL")
				}
			}
			b.WriteString(");")
		}
	}

	return b.String()
}

const rowsOfTable = 30

// rule has the ways to write something, separated by semicolons. <name> stands for another rule. Leaves end the recursion.
type rule struct{ leaves, others string }

var grammar = map[string]rule{
	"int": {"s;i;l;id;0;1;2;10;(-3);100000",
		"(<int> + <int>);(<int> - <int>);(<int> * <int>);(<int> / <int>);(<int> % <int>);(- <int>);abs(<int>);mod(<int>, 7);" +
			"(<number>)::int;(<number>)::bigint;(<int>)::smallint;(<bool>)::int;length(<string>);strpos(<string>, 'a');(<date> - <date>);" +
			"coalesce(<int>, <int>);nullif(<int>, <int>);greatest(<int>, <int>);CASE WHEN <bool> THEN <int> ELSE <int> END;length(y);" +
			"(<string>)::int;cardinality(ai);ai[1];position('a' IN <text>)"},
	"numeric": {"d;w;n;0.5;3.0;1e3;(-2.50);0.001",
		"(<numeric> + <exact>);(<exact> - <numeric>);(<numeric> * <exact>);(<numeric> / <exact>);(<exact> / <numeric>);(<numeric> % <exact>);" +
			"(- <numeric>);abs(<numeric>);round(<numeric>);round(<exact>, <digits>);trunc(<numeric>);trunc(<exact>, <digits>);ceil(<numeric>);" +
			"floor(<numeric>);sign(<numeric>);sqrt(abs(<numeric>));(<number>)::numeric;(<number>)::numeric(14,3);coalesce(<numeric>, <exact>);" +
			"least(<exact>, <numeric>);nullif(<exact>, <numeric>);CASE WHEN <bool> THEN <numeric> ELSE <exact> END;" +
			"extract(<part> FROM <time>);(<json> ->> 'price')::numeric;m::numeric;extract(epoch FROM <instant> - <instant>)"},
	"float": {"r;f;2.5::float8",
		"(<float> + <number>);(<number> - <float>);(<float> * <number>);(<number> / <float>);(- <float>);abs(<float>);round(<float>);" +
			"round(<int>);ceil(<float>);floor(<int>);trunc(<float>);sign(<float>);sqrt(abs(<float>));(<number>)::float;(<number>)::real;" +
			"(<number>)::double precision;coalesce(<float>, <number>);nullif(<number>, <float>);date_part('<part>', <time>)"},
	"exact":  {"<int>;<numeric>", ""},
	"number": {"<int>;<numeric>;<float>", ""},
	"digits": {"0;1;2;5;-1", ""},
	"text": {`x;v;'a'::text;'paid '::text`,
		"(<string> || <any>);(<any>)::text;(<any>)::varchar(7);concat(<any>, <any>);concat_ws('-', <any>, <any>);" +
			"upper(<string>);lower(<string>);" +
			"trim(<string>);rtrim(<string>, 'd');substring(<string> FROM <small> FOR <small>);substr(<string>, <small>);left(<string>, <small>);" +
			"right(<string>, <small>);replace(<string>, <string>, 'X');split_part(<string>, <delimiter>, <small>);lpad(<string>, <small>, 'xy');" +
			"initcap(<string>);reverse(<string>);repeat(<string>, <small>);translate(<string>, <string>, <word>);chr(ascii(<string>) + <small>);" +
			"octet_length(<string>)::text;bit_length(<string>)::text;" +
			"rpad(<string>, 6);md5(<string>);coalesce(<text>, 'none');nullif(<text>, 'a');(<json> ->> <key>);(<json> #>> '{a,b}');" +
			"to_char(<time>, 'YYYY-MM-DD HH24:MI');regexp_replace(<string>, '[a-d].', '-', 'g');CASE WHEN <bool> THEN <text> ELSE 'no' END;" +
			"age(<time>, <time>)::text;array_to_string(ai, '-');jsonb_build_object('k', <any>)::text;" +
			"(<instant> - <instant>)::text;(string_to_array(<string>, <delimiter>))[1]"},
	"char": {"c;k", "(<any>)::char(5);(<string>)::char;(<string>)::bpchar;coalesce(<char>, <char>);coalesce(<char>, 'paid ');" +
		"greatest(<char>, <char>);nullif(<char>, 'paid');CASE WHEN <bool> THEN <char> ELSE 'x' END"},
	"string":    {"<text>;<text>;<char>", ""},
	"word":      {"'paid';'paid  ';'new';'';'a';'a very long word'", ""},
	"small":     {"-2;-1;0;1;2;3;9", ""},
	"delimiter": {"',';'a';''", ""},
	"enum":      {"e", "coalesce(<enum>, <label>);greatest(<enum>, <label>);least(e, <enum>);nullif(<enum>, <label>);ae[1]"},
	"label":     {"'low';'medium';'high';'so, so';'high'::priority", ""},
	"date": {"dt;DATE '2026-03-29'", "(<time>)::date;date(<time>);(<date> + <small>);(<date> - 31);coalesce(<date>, '2026-01-01');" +
		"greatest(<date>, <date>)"},
	"local": {"ts;TIMESTAMP '2026-10-25 02:15:00';'2026-02-01 00:30+05'::timestamp", "(<time>)::timestamp;(<local> + <interval>);" +
		"(<date> - <interval>);date_trunc('<unit>', <local>);(<instant> AT TIME ZONE <zone>);coalesce(<local>, <date>)"},
	"instant": {"tz;'2026-03-29 02:30'::timestamptz;'2026-02-01T00:00:00+05:30'::timestamptz", "(<time>)::timestamptz;" +
		"(<instant> + <interval>);(<instant> - <interval>);date_trunc('<unit>', <instant>);date_trunc('<unit>', <date>);" +
		"date_trunc('day', <instant>, <zone>);(<local> AT TIME ZONE <zone>);coalesce(<instant>, <time>);to_timestamp(i);" +
		"(<instant> + (tz - <instant>));date_bin('90 minutes', <instant>, '2026-01-01')"},
	"time":     {"<date>;<local>;<instant>", ""},
	"moment":   {"'2026-02-01';'2026-10-25 02:30';'2026-02-01 00:30+01';'2026-01-31T23:59:59.5'", ""},
	"interval": {"INTERVAL '1 day';INTERVAL '24 hours';INTERVAL '1 month';'1 mon 2 days 03:00'::interval;INTERVAL '90 minutes'", ""},
	"unit":     {"second;minute;hour;day;week;month;quarter;year", ""},
	"part":     {"year;quarter;month;week;day;dow;isodow;doy;hour;minute;second;epoch", ""},
	"zone":     {"'UTC';'America/New_York';'Asia/Kolkata'", ""},
	"json":     {"j;js", "(<json> -> <key>);(<json> #> '{a}');js::jsonb"},
	"key":      {"'price';'a';'b';'$x';0;1;-1", ""},
	"bool": {"b;true;(i > 1);(x < 'b')",
		"(<number> <compare> <number>);(<exact> <compare> <exact>);(<string> <compare> <string>);(<char> <compare> <word>);" +
			"(<char> <compare> v);(<enum> <compare> <label>);(<label> <compare> e);(<enum> <compare> <enum>);(<time> <compare> <time>);" +
			"(<time> <compare> <moment>);(g <compare> 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11');(g IN ('{a0eebc999c0b4ef8bb6d6bb9bd380a11}'));" +
			"(<bool> AND <bool>);(<bool> OR <bool>);(NOT <bool>);(<any> IS NULL);(<number> IS DISTINCT FROM <number>);(<bool> IS TRUE);" +
			"(<number> IN (0.1, 1, 2.5));(<int> NOT IN (1, <int>));(<string> IN (<word>, <word>));(<enum> IN (<label>, <label>));" +
			"(<enum> BETWEEN 'low' AND <label>);(<number> BETWEEN <number> AND <number>);(<string> LIKE <pattern>);(<string> ILIKE <pattern>);" +
			"(<string> ~ <regexp>);(<string> !~* <regexp>);(b = 't');(y = '\\x00ff');(<int> = ANY (ai));(j @> '{\"price\": 19.9}');" +
			"(r <compare> 0.1);(tm > '10:00');(iv > '2 hours');(ip < '10.0.0.3');(j -> 'price' = '19.9');starts_with(<string>, 'pa');" +
			"(j <> js::jsonb);(<label> = ANY (ae));(j ? 'a');(<instant> - <instant> > <interval>)"},
	"compare": {"=;=;<>;<;<=;>;>=", ""},
	"pattern": {`'a\_%';'a_b';'paid';'paid%';'%\%';'%\\%';'%Ë';'two_lines'`, ""},
	"regexp":  {`'a';'^paid$';'^[a-z]+ *$';'o.l';'\d\d'`, ""},
	"ordered": {"<int>;<numeric>;<float>;<text>;<char>;<enum>;<date>;<local>;<instant>;<bool>;g", ""},
	"any":     {"<ordered>;<ordered>;<ordered>;<ordered>;<ordered>;<json>;y", ""},
	"aggregate": {"count(*);count(<any>);count(DISTINCT <ordered>);sum(<exact>);avg(<exact>);(avg(<int>))::text;(sum(<int>) / count(*));" +
		"min(<number>);max(<string>)::text;min(<char>)::text;max(c);max(<enum>);min(<time>);bool_and(<bool>);" +
		"stddev(<exact>);var_pop(<exact>);variance(<int>)::text;" +
		"round(avg(<exact>), 2);sum(<exact>)::float;sum(<int>) FILTER (WHERE <bool>);avg(DISTINCT <int>);coalesce(sum(d), 0)::text;" +
		"string_agg(<text>, ',' ORDER BY <ordered> <direction>, id);percentile_cont(0.25) WITHIN GROUP (ORDER BY <int>);" +
		"percentile_disc(0.5) WITHIN GROUP (ORDER BY <ordered>);count(tm)", ""},
	"window":     {"rank();dense_rank();sum(<exact>);avg(<int>);max(<enum>);count(*);min(c);percent_rank()", ""},
	"direction":  {";DESC;NULLS FIRST;DESC NULLS LAST", ""},
	"key column": {"i;l;d;n;c;k;v;x;e;g;dt;tz;ts", ""},
	"row":        {"0;1;2;3;4;5;6;7;8;9", ""},
	"query": {"SELECT <any> FROM {t} WHERE id % 10 = <row> ORDER BY id;SELECT <any> FROM {u} WHERE id % 10 = <row> ORDER BY id;" +
		"SELECT (<any>)::text FROM {t} WHERE id % 10 = <row> ORDER BY id;SELECT (<number>)::text FROM {u} WHERE id = <row>;" +
		"SELECT id FROM {t} WHERE <bool> ORDER BY id;SELECT id FROM {u} WHERE <bool> ORDER BY id;" +
		"SELECT id FROM {t} ORDER BY <ordered> <direction>, id LIMIT 12;SELECT <aggregate> FROM {t} WHERE id % 5 = <row>;" +
		"SELECT <aggregate> FROM {u} GROUP BY <key column> ORDER BY min(id);SELECT min(id), count(*) FROM {t} GROUP BY <ordered>, b ORDER BY 1;" +
		"SELECT <window> OVER (PARTITION BY b ORDER BY <ordered> <direction>) FROM {t} ORDER BY id;" +
		"SELECT count(*), sum(a.id * z.id) FROM {t} a JOIN {u} z ON a.<key column> <compare> z.<key column>;" +
		"SELECT count(*) FROM {t} a LEFT JOIN {u} z ON a.c = z.k AND a.e <compare> z.e;" +
		"SELECT id FROM {t} WHERE <char> IN (SELECT <string> FROM {u}) ORDER BY id;" +
		"SELECT id, (SELECT max(z.e) FROM {u} z WHERE z.<key column> = a.<key column>) FROM {t} a ORDER BY id;" +
		"SELECT count(*) FROM (SELECT <number> FROM {t} UNION SELECT <number> FROM {u}) q;" +
		"SELECT count(*) FROM (SELECT <char> FROM {t} EXCEPT SELECT <char> FROM {u}) q;" +
		"SELECT string_agg(z, ',') FROM (SELECT <text> AS z FROM {t} ORDER BY <ordered> <direction>, id LIMIT 9) q;" +
		"SELECT count(*) FROM (SELECT DISTINCT <ordered> FROM {t}) q", ""},
}

var placeholder = regexp.MustCompile(`<[a-z ]+>`)

// generate returns a random text for a rule, whose expressions are nested up to a depth.
func generate(r *rand.Rand, name string, depth int) string {
	ways := grammar[name].leaves
	if others := grammar[name].others; others != "" && depth > 0 && r.IntN(5) > 0 {
		ways = others
		depth--
	}
	all := strings.Split(ways, ";")
	return placeholder.ReplaceAllStringFunc(all[r.IntN(len(all))], func(p string) string { return generate(r, p[1:len(p)-1], depth) })
}
