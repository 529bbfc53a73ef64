package mysql

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
)

// typeCase is a type of column, its type in events, and pairs of a literal of SQL and the JSON for it.
type typeCase struct {
	declared, schema string
	values           []string
}

// same returns the pairs for literals that are their own JSON.
func same(literals ...string) (pairs []string) {
	for _, l := range literals {
		pairs = append(pairs, l, l)
	}
	return pairs
}

// quoted returns the pairs for literals whose JSON is a string with the same text.
func quoted(texts ...string) (pairs []string) {
	for _, text := range texts {
		pairs = append(pairs, "'"+text+"'", `"`+text+`"`)
	}
	return pairs
}

// since1970 returns the pairs for dates and times that are sent as a number of units since 1970.
func since1970(unit time.Duration, texts ...string) (pairs []string) {
	for _, text := range texts {
		at, err := time.Parse(time.DateTime[:min(len(text), len(time.DateTime))], text)
		if err != nil {
			panic(err)
		}
		pairs = append(pairs, "'"+text+"'", strconv.FormatInt(at.UnixMicro()/unit.Microseconds(), 10))
	}
	return pairs
}

func typeCases(mariaDB bool) []typeCase {
	const microTime, decimal = "int64 MicroTime", "bytes Decimal scale "
	const wkb = `"wkb":"AQEAAAAAAAAAAAD4PwAAAAAAAADA"` // POINT(1.5 -2)
	cases := []typeCase{
		{"tinyint", "int16", same("-128", "-1", "0", "127")},
		{"tinyint unsigned", "int16", same("0", "128", "255")},
		{"year", "int32 Year", same("0", "1901", "2155")},
		{"smallint", "int16", same("-32768", "-1", "32767")},
		{"smallint unsigned", "int32", same("32768", "65535")},
		{"mediumint", "int32", same("-8388608", "-1", "8388607")},
		{"mediumint unsigned", "int32", same("8388608", "16777215")},
		{"int", "int32", same("-2147483648", "-1", "2147483647")},
		{"int unsigned", "int64", same("2147483648", "4294967295")},
		{"int(6) zerofill", "int64", same("42")},
		{"bigint", "int64", same("-9223372036854775808", "-1", "9223372036854775807")},
		{"bigint unsigned", decimal + "0 connect.decimal.precision 20", []string{"1", `"AQ=="`, "18446744073709551615", `"AP//////////"`}},
		{"decimal(5,2)", decimal + "2 connect.decimal.precision 5", []string{"0", `"AA=="`, "2.55", `"AP8="`, "-0.01", `"/w=="`}},
		{"float", "float", same("0.0", "-1.5", "0.1", "0.001", "9.0E-4", "9999999.0", "1.0E7", "3.4E38")},
		{"double", "double", same("0.0", "0.30000000000000004", "-1.7976931348623157E308", "1.0E-300")},
		{"bit(1)", "boolean", []string{"0", "false", "1", "true"}},
		{"bit(2)", "bytes Bits length 2", []string{"2", `"Ag=="`}},
		{"bit(9)", "bytes Bits length 9", []string{"258", `"AgE="`}},
		{"bit(64)", "bytes Bits length 64", []string{"x'8000000000000001'", `"AQAAAAAAAIA="`}},
		{"date", "int32 Date", append(since1970(24*time.Hour, "1000-01-01", "1969-12-31", "2024-02-29", "9999-12-31"),
			"'0000-00-00'", "null", "'2026-02-00'", "null")},
		{"time", microTime, []string{"'838:59:59'", "3020399000000", "'-838:59:59'", "-3020399000000", "'00:00:00'", "0"}},
		{"time(2)", microTime, []string{"'-00:00:00.01'", "-10000", "'-00:00:01.99'", "-1990000", "'00:01:00.5'", "60500000"}},
		{"time(3)", microTime, []string{"'-00:00:01.001'", "-1001000", "'01:00:00.999'", "3600999000"}},
		{"time(6)", microTime, []string{"'-00:00:00.000001'", "-1", "'00:00:59.999999'", "59999999"}},
		{"datetime", "int64 Timestamp", append(since1970(time.Millisecond, "1000-01-01 00:00:00", "9999-12-31 23:59:59"),
			"'0000-00-00'", "null")},
		{"datetime(3)", "int64 Timestamp", since1970(time.Millisecond, "1969-12-31 23:59:59.999", "2026-10-17 16:32:48.010")},
		{"datetime(6)", "int64 MicroTimestamp", since1970(time.Microsecond, "1970-01-01 00:00:00.000001", "9999-12-31 23:59:59.999999")},
		{"timestamp", "string ZonedTimestamp", []string{"'1970-01-01 00:00:01'", `"1970-01-01T00:00:01Z"`,
			"'2038-01-19 03:14:07'", `"2038-01-19T03:14:07Z"`, "'0000-00-00'", "null"}},
		{"timestamp(4)", "string ZonedTimestamp", []string{"'2026-12-31 23:59:59.0120'", `"2026-12-31T23:59:59.0120Z"`}},
		{`enum('a','b,c','it''s','x\ny')`, "string Enum allowed a,b\\,c,it's,x\ny",
			[]string{"1", `"a"`, "2", `"b,c"`, "3", `"it's"`, "4", `"x\ny"`, "'none'", `""`}},
		{"set('a','b','c','d','e','f','g','h','i')", "string EnumSet allowed a,b,c,d,e,f,g,h,i", quoted("", "a", "b,i", "a,c,h")},
		{"char(3)", "string", []string{"'a  '", `"a"`, "''", `""`, "'é漢'", `"é漢"`}},
		{"char(64)", "string", quoted(strings.Repeat("é", 64))},
		{"varchar(255) CHARACTER SET latin1", "string", quoted("", "é€ ", strings.Repeat("x", 255))},
		{"varchar(256) CHARACTER SET latin1", "string", quoted(strings.Repeat("x", 256))},
		{"text CHARACTER SET utf16", "string", []string{"'a🙂'", `"a\uD83D\uDE42"`, "'🙂é'", `"\uD83D\uDE42é"`}},
		{"mediumtext", "string", []string{"REPEAT('x', 70000)", `"` + strings.Repeat("x", 70000) + `"`}},
		{"binary(3)", "bytes", []string{"x'01'", `"AQAA"`, "''", `"AAAA"`}},
		{"varbinary(3)", "bytes", []string{"x'ff00'", `"/wA="`, "''", `""`}},
		{"blob", "bytes", []string{"x'00fffe'", `"AP/+"`}},
		{"point", "struct Point", []string{"POINT(1.5, -2)", `{"x":1.5,"y":-2.0,` + wkb + `,"srid":null}`}},
		{"geometry", "struct Geometry", []string{"ST_GeomFromText('POINT(1.5 -2)', 3857)", `{` + wkb + `,"srid":3857}`}},
	}

	if mariaDB {
		return append(cases,
			typeCase{"uuid", "string Uuid", quoted("123e4567-e89b-12d3-a456-426614174000")},
			typeCase{"inet4", "string", quoted("192.0.2.0")},
			typeCase{"inet6", "string", quoted("::", "2001:db8::1", "::ffff:192.0.2.1")},
			typeCase{"text COMPRESSED", "string", quoted("", "short", strings.Repeat("long", 100))})
	}

	return append(cases,
		typeCase{"vector(2)", "array FloatVector", []string{"STRING_TO_VECTOR('[1.5, -2]')", "[1.5,-2.0]"}},
		typeCase{"json", "string Json", []string{`'{"b":[1,true,null],"a":{}}'`, `"{\"a\": {}, \"b\": [1, true, null]}"`, "'-1.0'", `"-1.0"`}})
}

func schemaText(t capture.Type) string {
	name := t.Name[strings.LastIndexByte(t.Name, '.')+1:]
	return strings.TrimSpace(t.Base + " " + name + " " + strings.Join(t.Parameters, " "))
}

// typedValues checks the type in events and the boundary values of each type of column, in the log and in a cut.
func typedValues(f *fixture) {
	cases := typeCases(f.mariaDB)
	const rows = 9 // The last row is NULL in all columns.
	pair := func(c typeCase, row int) (literal, json string) {
		if 2*row >= len(c.values) {
			return "NULL", "null"
		}
		return c.values[2*row], c.values[2*row+1]
	}

	create := "CREATE TABLE t (id int PRIMARY KEY"
	for i, c := range cases {
		create += fmt.Sprintf(", c%d %s NULL", i, c.declared)
	}

	f.exec(create + ")")
	f.attach()

	for row := range rows {
		insert := fmt.Sprint("INSERT IGNORE INTO t VALUES (", row)
		for _, c := range cases {
			literal, _ := pair(c, row)
			insert += ", " + literal
		}
		f.exec(insert + ")")
	}

	var logged, copied []*capture.Row
	var logShape *capture.Table
	f.ok(f.drain(func(e *capture.Event) {
		logged = append(logged, e.After.Clone())
		logShape = e.Table
	}))

	cutShape := f.read(f.cut("t", 1), "t", func(r *capture.Row) { copied = append(copied, r.Clone()) })
	f.equal(logShape, cutShape)
	if len(logged) != rows || len(copied) != rows {
		f.Fatalf("the log has %d rows and the cut %d, want %d", len(logged), len(copied), rows)
	}
	f.equal(logShape.Columns[0], capture.Column{Name: "id", Type: capture.Int32})

	for i, c := range cases {
		column := logShape.Columns[i+1]
		if got := schemaText(column.Type); got != c.schema || !column.Nullable {
			f.Errorf("%s has the type %q and nullable=%t, want a nullable %q", c.declared, got, column.Nullable, c.schema)
		}

		for row := range rows {
			literal, want := pair(c, row)
			inLog, inCut := string(logged[row].Value(i+1)), string(copied[row].Value(i+1))
			if inLog != want || inCut != want {
				f.Errorf("%s %.100s: the log has %.100s and the cut %.100s, want %.100s", c.declared, literal, inLog, inCut, want)
			}
		}
	}

	// As text, decimals show each group of digits.
	f.o.Modes.Decimal = "string"
	f.exec("CREATE TABLE d (id int PRIMARY KEY, a decimal(20,10), b decimal(9,0), c decimal(4,4))",
		"INSERT INTO d VALUES (1, -1000000001.0000000001, 999999999, -0.0001), (2, 0.5, 0, 0.9999), (3, 9999999999.9999999999, -1, 0)")
	f.equal(f.inserted("d"), []string{`1 "-1000000001.0000000001" "999999999" "-0.0001"`, `2 "0.5000000000" "0" "0.9999"`,
		`3 "9999999999.9999999999" "-1" "0.0000"`})
}

// valuesThatDoNotFit checks that a value which events cannot hold is reported with its column, unless that column is left out.
func valuesThatDoNotFit(f *fixture) {
	f.o.Modes.Time = "nanoseconds"
	f.exec("CREATE TABLE t (id int PRIMARY KEY, far datetime)")
	f.attach()
	start := f.log.Position()
	f.exec("INSERT INTO t VALUES (1, '9999-01-01')")
	f.want("skip t")
	s := must(f.cut("t", 1).Scan(f.ctx, 0, f.id("t"), ""))(f)
	err := s.Read(f.ctx, 0, must(s.Next(f.ctx, 0))(f), func(*capture.Row) error { return nil })
	wantError[*capture.Finding](f, err, "column far", f.schema+".t")

	f.o.Columns.Exclude = []*regexp.Regexp{regexp.MustCompile(`\.(far|id)$`)}
	f.ok(f.open(start))
	f.equal(f.inserted("t"), []string{"1 null"}) // A column of the key stays.
}

// Of two equally long runs of zeros in an IPv6 address, the first is shortened.
func TestAddressWithTwoRunsOfZeros(t *testing.T) {
	const address = "1::2:0:0:3:4"
	if got := appendInet(nil, netip.MustParseAddr(address).AsSlice()); string(got) != address {
		t.Errorf("got %s, want %s", got, address)
	}
}

func TestOnlyCompatibleAndMappedAddressesEndInIPv4(t *testing.T) {
	for _, text := range []string{"::1.2.3.4", "::ffff:1.2.3.4", "::fffe:102:304", "::1:ffff:102:304", "1::304"} {
		expect.Equal(t, string(appendInet(nil, netip.MustParseAddr(text).AsSlice())), text)
	}
}
