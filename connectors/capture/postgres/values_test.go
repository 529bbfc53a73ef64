package postgres

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/internal/testkit/expect"
)

// showType returns a schema with the last part of each logical name. A question mark follows optional members.
func showType(t capture.Type) string {
	text := t.Base
	if t.Name != "" {
		text += " " + strings.TrimPrefix(strings.TrimPrefix(t.Name, "io.debezium."), "org.apache.kafka.")
	}
	if len(t.Parameters) > 0 {
		text += " " + strings.Join(t.Parameters, "=")
	}
	if t.Items != nil {
		text += " of " + showType(*t.Items)
	}

	for _, field := range t.Fields {
		text += " " + field.Name + ":" + field.Type.Base
		if field.Optional {
			text += "?"
		}
	}

	return text
}

// The schemas and values are those of Debezium's manual, in the log and in a cut.
func testBuiltInTypes(f *fixture) {
	cases := []struct{ sql, value, schema, json string }{
		{"bool", "yes", "boolean", "true"},
		{"bool", "no", "boolean", "false"},
		{"int2", "-32768", "int16", "-32768"},
		{"int4", "2147483647", "int32", "2147483647"},
		{"int8", "-9223372036854775808", "int64", "-9223372036854775808"},
		{"oid", "4294967295", "int64", "4294967295"},
		{"float4", "3", "float", "3.0"},
		{"float8", "0.30000000000000004", "double", "0.30000000000000004"},
		{"float8", "-Infinity", "double", `"-Infinity"`},
		{"numeric(300,2)", "-1.28", "bytes connect.data.Decimal scale=2=connect.decimal.precision=300", `"gA=="`},
		{"numeric", "1.500", "struct data.VariableScaleDecimal scale:int32 value:bytes", `{"scale":1,"value":"Dw=="}`},
		{"numeric", "100", "struct data.VariableScaleDecimal scale:int32 value:bytes", `{"scale":0,"value":"ZA=="}`},
		{"numeric(3,1)[]", "{0.1}", "array of bytes connect.data.Decimal scale=1=connect.decimal.precision=3", `["AQ=="]`},
		{"money", "1090.00", "bytes connect.data.Decimal scale=2", `"AanI"`},
		{"text", "a\"\né", "string", `"a\"\né"`},
		{"varchar(5)", "", "string", `""`},
		{"char(3)", "a", "string", `"a  "`},
		{"citext", "Ab", "string", `"Ab"`},
		{"inet", "192.0.2.1/24", "string", `"192.0.2.1/24"`},
		{"int4range", "[1,2]", "string", `"[1,3)"`},
		{"bytea", `\xfbff`, "bytes", `"+/8="`},
		{"json", `{"a": 1}`, "string data.Json", `"{\"a\": 1}"`},
		{"jsonb", "[1,2]", "string data.Json", `"[1, 2]"`},
		{"xml", "<a/>", "string data.Xml", `"<a/>"`},
		{"uuid", "A0EEBC999C0B4EF8BB6D6BB9BD380A11", "string data.Uuid", `"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`},
		{"tsvector", "a b", "string data.Tsvector", `"'a' 'b'"`},
		{"mood", "glad", "string data.Enum allowed=sad,glad", `"glad"`},
		{"ltree", "a.b", "string data.Ltree", `"a.b"`},
		{"hstore", "a=>1, b=>NULL", "string data.Json", `"{\"a\":\"1\",\"b\":null}"`},
		{"date", "1970-01-11", "int32 time.Date", "10"},
		{"time(0)", "00:00:01", "int32 time.Time", "1000"},
		{"time", "00:00:01.000002", "int64 time.MicroTime", "1000002"},
		{"timetz", "23:00:00-02", "string time.ZonedTime", `"01:00:00Z"`},
		{"timestamp(3)", "1970-01-01 00:00:01.5", "int64 time.Timestamp", "1500"},
		{"timestamp", "1969-12-31 23:59:59.999999", "int64 time.MicroTimestamp", "-1"},
		{"timestamptz(1)", "2026-01-02 03:04:05-01", "string time.ZonedTimestamp", `"2026-01-02T04:04:05.0Z"`},
		{"interval", "1 year 2 hours 3 minutes", "int64 time.MicroDuration", "31564980000000"},
		{"bit(1)", "1", "boolean", "true"},
		{"bit(16)", "0000000000000110", "bytes data.Bits length=16", `"Bg=="`},
		{"varbit(1)", "1", "bytes data.Bits length=1", `"AQ=="`},
		{"varbit", "", "bytes data.Bits length=2147483647", `""`},
		{"point", "(1,2)", "struct data.geometry.Point x:double y:double wkb:bytes? srid:int32?",
			`{"x":1.0,"y":2.0,"wkb":"AQEAAAAAAAAAAADwPwAAAAAAAABA","srid":null}`},
		{"int[]", "{}", "array of int32", "[]"},
		{"matrix", "{{1},{2}}", "string", `"{{1},{2}}"`},
	}

	var columns, values, schemas, want, nulls []string
	for i, c := range cases {
		columns = append(columns, fmt.Sprintf("c%d %s", i, c.sql))
		values = append(values, literal(c.value))
		schemas = append(schemas, c.schema)
		want = append(want, fmt.Sprintf("c%d=%s", i, c.json))
		nulls = append(nulls, fmt.Sprintf("c%d=null", i))
	}

	f.start(`CREATE EXTENSION hstore; CREATE EXTENSION citext; CREATE EXTENSION ltree; CREATE TYPE mood AS ENUM ('sad', 'glad');
		CREATE DOMAIN matrix AS int[][]`, "CREATE TABLE t ("+strings.Join(columns, ", ")+"); ALTER TABLE t REPLICA IDENTITY FULL")
	f.sql("INSERT INTO t VALUES ("+strings.Join(values, ", ")+")", "INSERT INTO t DEFAULT VALUES")
	var rows []string
	compare := func(t *capture.Table, r *capture.Row) {
		for i, c := range t.Columns {
			f.equal(cases[i].sql+": "+showType(c.Type), cases[i].sql+": "+schemas[i])
		}
		rows = append(rows, showRow(t, r))
	}

	f.readTo(f.end(), func(e *capture.Event) { compare(e.Table, e.After) })
	f.read(f.cut("t"), "t", "", allRanges, compare)
	row, null := strings.Join(want, " "), strings.Join(nulls, " ")
	f.equal(len(rows), 4)
	for i, want := range []string{row, null, row, null} {
		f.equal(rows[i], want)
	}
}

// These types need another mode, or an extension that the server of the tests lacks. "error" stands for a text that is refused.
func TestTypesOfModesAndExtensions(t *testing.T) {
	type conversion struct {
		of     capture.Type
		append capture.Append
	}

	ofOID := func(modes capture.Modes, oid uint32) (c conversion) {
		c.of, c.append = builtIn(modes, oid, -1, 2)
		return c
	}
	ofOutput := func(output string) (c conversion) {
		c.of, c.append = extension(capture.Modes{Hstore: "map"}, &pgType{Output: output})
		return c
	}

	for _, c := range []struct {
		conversion
		schema string
		values []string // texts alternate with their JSON
	}{
		{ofOID(capture.Modes{Interval: "string"}, oidInterval), "string time.Interval", []string{"P1Y2M3DT4H5M6.7S", `"P1Y2M3DT4H5M6.7S"`}},
		{ofOID(capture.Modes{}, oidInterval), "int64 time.MicroDuration", []string{"-infinity", "-9223372036854775808",
			"P178000000Y", "9223372036854775807", "PxD", "error", "PT1xS", "error", "P1W", "error", "PT1W", "error", "1D", "error"}},
		{ofOID(capture.Modes{Decimal: "string"}, oidNumeric), "string", []string{"1.500", `"1.500"`}},
		{ofOID(capture.Modes{Binary: "hex"}, oidBytea), "string", []string{`\x00ff`, `"00ff"`, `\xzz`, "error"}},
		{ofOID(capture.Modes{}, oidTimeTZ), "string time.ZonedTime", []string{"12:00:00+00:00:30", `"11:59:30Z"`, "12:00:00", "error",
			"x+01", "error", "12:00:00+x", "error"}},
		{ofOID(capture.Modes{}, oidPoint), "struct data.geometry.Point x:double y:double wkb:bytes? srid:int32?", []string{"(1)", "error"}},
		{ofOutput("geometry_out"), "struct data.geometry.Geometry wkb:bytes srid:int32?", []string{
			"010700000000000000", `{"wkb":"AQcAAAAAAAAA","srid":null}`, "0101", "error", "zz", "error"}},
		{ofOutput("geography_out"), "struct data.geometry.Geography wkb:bytes srid:int32?", []string{
			"0020000007000010E600000000", `{"wkb":"ACAAAAcAABDmAAAAAA==","srid":4326}`}},
		{ofOutput("vector_out"), "array data.DoubleVector of double", []string{"[1,2]", "[1,2]", "[1,", "error"}},
		{ofOutput("halfvec_out"), "array data.FloatVector of float", []string{"[0.5]", "[0.5]"}},
		{ofOutput("hstore_out"), "map of string", []string{"", "{}", `"a"=>1`, "error", `"a"`, "error", `=>"1"`, "error", `"a\`, "error"}},
		{conversion{capture.ArrayOf(capture.String), arrayOf(appendZonedTime)}, "array of string", []string{"{x}", "error", "{1", "error"}},
	} {
		if got := showType(c.of); got != c.schema {
			t.Errorf("got the type %s, want %s", got, c.schema)
		}

		for i := 0; i < len(c.values); i += 2 {
			got, err := c.append([]byte("before "), []byte(c.values[i]))
			if err != nil {
				got = []byte("before error")
			}
			if want := "before " + c.values[i+1]; string(got) != want {
				t.Errorf("%s: %q gives %s, want %s", c.schema, c.values[i], got, want)
			}
		}
	}
}

func TestALossNamesItsCause(t *testing.T) {
	_, decimal := capture.Modes{}.DecimalOf(5, 2)
	s := &shape{table: &capture.Table{Columns: []capture.Column{{Name: "prices"}}}, anyBytes: true}
	for _, c := range []struct {
		append             capture.Append
		text, json, reason string
	}{
		{arrayOf(decimal), "{NaN,0.01}", `[null,"AQ=="]`, "NaN or Infinity"},
		{arrayOf(arrayOf(appendInteger)), `{"{{1},{2}}"}`, "[[1,2]]", "several dimensions"},
		{appendVaryingBits, "01", `"AQ=="`, "leading zeros"},
		{appendText, "\xff", "\"\uFFFD\"", "not UTF-8"},
	} {
		s.appends = []capture.Append{c.append}
		var row capture.Row
		err := s.fill(&row, []cell{{text: []byte(c.text)}})
		if err != nil || string(row.Value(0)) != c.json || len(row.Losses) != 1 || !strings.Contains(row.Losses[0].Text, c.reason) {
			t.Errorf("%q gives %s with the losses %v, %v", c.text, row.Buf(), row.Losses, err)
		}
	}
}

func TestMatricesAndBitStringsKeepTheirShapes(t *testing.T) {
	options := &capture.Options{TopicPrefix: "shop", KeySchemas: true, ValueSchemas: true}
	columns := []capture.Column{
		{Name: "id", Type: capture.Int32},
		{Name: "cells", Type: capture.ArrayOf(capture.String), Nullable: true},
		{Name: "days", Type: capture.Named("bytes", debeziumData+"Bits", "length", "14"), Nullable: true},
	}
	table, err := options.NewTable(capture.TableID{Schema: "public", Name: "t"}, columns, []string{"id"})
	expect.NoError(t, err)

	decoder, err := debezium.New(cdc.Options{})
	expect.NoError(t, err)
	encoder := capture.NewEncoder(options, capture.Dialect{Connector: "postgresql"}, 1)
	s := &shape{table: table, appends: []capture.Append{appendInteger, arrayOf(appendText), appendVaryingBits}, sendsShapes: true}

	for _, c := range []struct{ cells, days, rescued string }{
		{"{a,b}", "101", "[]"},
		{"{}", "", "[]"},
		{`{{a,"}",c},{d,NULL,f}}`, "1", `[{1 [["a","}","c"],["d",null,"f"]]}]`},
		{"{{{a},{b}},{{c},{d}}}", "000", `[{1 [[["a"],["b"]],[["c"],["d"]]]} {2 000}]`},
		{"{{a,b}}", "00100000001", `[{1 [["a","b"]]} {2 00100000001}]`},
	} {
		var row capture.Row
		expect.NoError(t, s.fill(&row, []cell{{text: []byte("1")}, {text: []byte(c.cells)}, {text: []byte(c.days)}}))
		expect.Equal(t, len(row.Losses), 0)

		messages, err := encoder.Change("t", &capture.Event{Kind: capture.Insert, Table: table, After: &row})
		expect.NoError(t, err)
		record := &connectors.Record{Topic: "t", Key: messages[0].Key, Value: messages[0].Value}
		for _, h := range messages[0].Headers {
			record.Headers = append(record.Headers, connectors.Header{Key: h.Key, Value: h.Value})
		}

		changes, err := decoder.Decode(nil, record)
		expect.NoError(t, err)
		expect.Equal(t, fmt.Sprint(changes[0].After.Rescued()), c.rescued)
	}
}

func TestBrokenRows(t *testing.T) {
	const one, two = "\x00\x01n", "\x00\x02nn"
	for text, valid := range map[string]bool{
		"IN" + one:                     true,
		"UK" + one + "N" + one:         true,
		"DO" + one:                     true,
		"IN" + two:                     false,
		"I":                            false,
		"UK" + two + "N" + one:         false,
		"UK" + one:                     false,
		"DO" + two:                     false,
		"IN\x00\x01b":                  false,
		"IN\x00\x02bn":                 false,
		"IN\x00\x01t\x00\x00\x00\x02x": false,
	} {
		d := newDecoder(&capture.Options{}, 0, nil)
		d.relations[9] = &described{
			relation: &relation{Columns: make([]attribute, 1)},
			resolved: true,
			identity: []bool{true},
			shape:    &shape{table: &capture.Table{}, appends: []capture.Append{appendText}},
		}

		if _, err := d.decode(t.Context(), 1, []byte(text[:1]+"\x00\x00\x00\x09"+text[1:])); (err == nil) != valid {
			t.Errorf("%q gives the error %v", text, err)
		}
	}
}
