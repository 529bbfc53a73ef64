package serde_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/schema"
)

// show returns the columns of a row as "name type value", one after the other.
func show(row connectors.Row) string {
	var out []string
	for i, name := range row.Shape.Names {
		out = append(out, name+" "+strings.ReplaceAll(row.Shape.Types[i].String(), " ", "")+" "+showValue(row.Values[i]))
	}
	return strings.Join(out, "; ")
}

func showValue(v connectors.Value) string {
	if v.State != connectors.Present {
		return "null"
	}

	switch v.Kind {
	case schema.String:
		return v.Str
	case schema.Decimal:
		return string(js.AppendDecimal(nil, v.Str, int(v.Int)))
	case schema.Float, schema.Double:
		return fmt.Sprint(v.Float64())
	case schema.Array, schema.Map, schema.Struct:
		var kids []string
		for _, k := range v.Kids() {
			kids = append(kids, showValue(k))
		}
		return "(" + strings.Join(kids, " ") + ")"
	}

	return fmt.Sprint(v.Int)
}

// typeCase is a schema, the bytes after its id, and the row that they are.
type typeCase struct{ name, schema, data, want string }

func decodeRow(t *testing.T, d serde.Document, data string) (connectors.Row, error) {
	t.Helper()
	rec := connectors.Record{Topic: "t", Key: []byte(`{"id":1}`), Value: []byte("\x00\x00\x00\x00\x01" + data)}
	cs, err := decoder(t, "debezium-flat", known{"1": d}).Decode(nil, &rec)
	if err != nil {
		return connectors.Row{}, err
	}
	return cs[0].After, nil
}

func checkRows(t *testing.T, language string, references []serde.Reference, cases []typeCase) {
	t.Helper()
	for _, c := range cases {
		row, err := decodeRow(t, serde.Document{Type: language, Schema: c.schema, References: references}, c.data)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		} else if got := show(row); got != c.want {
			t.Errorf("%s:\n%s, want\n%s", c.name, got, c.want)
		}
	}
}

func varint(field protowire.Number, n uint64) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), n))
}

func nested(field protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, field, protowire.BytesType), strings.Join(parts, "")))
}

func TestProtobufTypes(t *testing.T) {
	t.Parallel()
	const (
		head = `syntax = "proto3"; import "google/protobuf/wrappers.proto"; import "google/protobuf/timestamp.proto";
			import "google/protobuf/struct.proto"; import "confluent/type/decimal.proto"; `
		first = "\x00" // message indexes
		most  = "18446744073709551615"
		cents = `[(confluent.field_meta) = { params: [{ value: "9", key: "precision" }, { value: "2", key: "scale" }] }]`
	)

	free, err := structpb.NewStruct(map[string]any{"a": []any{1, 2.5, "x\"y", true, nil, map[string]any{}}})
	if err != nil {
		t.Fatal(err)
	}
	object, err := proto.Marshal(free)
	if err != nil {
		t.Fatal(err)
	}

	ones := strings.Repeat("\xff", 8)
	price := nested(1, "\x04\xe2") + varint(3, 2)
	checkRows(t, serde.Protobuf, []serde.Reference{
		{Name: "line.proto", Schema: head + `message Line { confluent.type.Decimal price = 1 ` + cents + `; }`},
	}, []typeCase{
		{"unsigned", head + `message R { uint64 a = 1; fixed64 b = 2; sfixed64 c = 3; uint32 d = 4; fixed32 e = 5; uint64 f = 6; }`,
			first + varint(1, 1<<63) + "\x11" + ones + "\x19" + ones + varint(4, math.MaxUint32) + "\x2d" + ones[:4],
			"a decimal(20,0) 9223372036854775808; b decimal(20,0) " + most + "; c long -1; d long 4294967295; e long 4294967295; f decimal(20,0) 0"},
		{"unsigned inside", head + `message R { google.protobuf.UInt64Value a = 1; repeated fixed64 b = 2; map<uint64, uint64> c = 3; }`,
			first + nested(1, varint(1, math.MaxUint64)) + nested(2, ones) + nested(3, varint(1, math.MaxUint64), varint(2, 128)),
			"a decimal(20,0) " + most + "; b array<decimal(20,0)> (" + most + "); c map<decimal(20,0),decimal(20,0)> (" + most + " 128)"},
		{"instant", head + `message R { google.protobuf.Timestamp at = 1; }`, first + nested(1, varint(1, 2), varint(2, 3000)),
			"at timestamp 2000003"},
		{"a nested message has the name of another",
			head + `message Order { message Item { int32 inner = 1; } } message Item { int32 outer = 1; }`,
			"\x02\x02" + varint(1, 7), "outer integer 7"},
		{"the nested one", head + `message Item { int32 outer = 1; } message Order { message Item { int32 inner = 1; } }`,
			"\x04\x02\x00" + varint(1, 7), "inner integer 7"},
		{"options without imports", head + `import "line.proto"; option (own.file) = 1;
			message R { option (confluent.message_meta) = { doc: "a row" };
				int32 a = 1 [(confluent.field_meta) = { params: [{ key: "connect.type", value: "int16" }] rules: [{ name: "x" }] }];
				google.protobuf.Int32Value b = 2 [(confluent.field_meta).params = { key: "connect.type", value: "int8" }, deprecated = true];
				Line c = 3 [(validate.rules).message.required = true];
				enum E { X = 0 [(confluent.enum_value_meta).doc = "x"]; } }`,
			first + varint(1, 5) + nested(2, varint(1, 6)) + nested(3, nested(1, price)),
			"a short 5; b byte 6; c struct<price:decimal(9,2)> (12.50)"},
		{"types of Google", head + `import "google/type/latlng.proto"; import "google/type/dayofweek.proto";
			message R { google.type.LatLng at = 1; google.type.DayOfWeek day = 2; }`, first + nested(1) + varint(2, 7),
			"at struct<latitude:double,longitude:double> (0 0); day string SUNDAY"},
		{"free JSON", head + `message R { google.protobuf.Struct a = 1; google.protobuf.Value b = 2; google.protobuf.ListValue c = 3;
			map<string, google.protobuf.Value> d = 4; google.protobuf.Struct e = 5; }`,
			first + nested(1, string(object)) + nested(2, nested(3, "x")) + nested(3) + nested(4, nested(1, "k"), nested(2, varint(4, 1))),
			`a string {"a":[1,2.5,"x\"y",true,null,{}]}; b string "x"; c string []; d map<string,string> (k true); e string null`},
		{"a message within itself", head + `message R { confluent.type.Decimal price = 1 ` + cents + `; google.protobuf.Timestamp at = 2;
			repeated R kids = 3; }`, first + nested(3, nested(1, price), nested(3, nested(2, varint(1, 1)))),
			`price decimal(9,2) null; at timestamp null; kids array<string> ` +
				`({"price":12.50,"at":null,"kids":[{"price":null,"at":"1970-01-01T00:00:01Z","kids":[]}]})`},
		{"two messages within each other", head + `message A { B b = 1; } message B { map<string, A> all = 1; }`,
			first + nested(1, nested(1, nested(1, "k"), nested(2, nested(1)))), `b struct<all:map<string,string>> ((k {"b":{"all":{}}}))`},
		{"a map of lists", head + `message R { repeated MEntry m = 1; message MEntry { string key = 1; repeated int32 value = 2; } }`,
			first + nested(1, nested(1, "k"), nested(2, "\x01\x02")), "m map<string,array<integer>> (k (1 2))"},
	})
}

// A key of one unsigned number has all its digits. So has a change event that bronze keeps with the negative number of
// the same bits. The timestamps of a change event are local times.
func TestProtobufChangeEvent(t *testing.T) {
	t.Parallel()
	event := serde.Document{
		Type: serde.Protobuf,
		Schema: `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message Envelope { Value before = 1; Value after = 2; Source source = 3; string op = 4;
			message Value { uint64 id = 1; google.protobuf.Timestamp at = 2; } message Source { string connector = 1; } }`,
	}

	d := decoder(t, "debezium", known{
		"1": event,
		"2": {Type: serde.Protobuf, Schema: `syntax = "proto3"; package google.protobuf; message UInt64Value { uint64 value = 1; }`},
	})

	for _, value := range []string{
		"\x00\x00\x00\x00\x01\x00" + nested(2, varint(1, math.MaxUint64)) + nested(3, nested(1, "x")) + nested(4, "c"),
		`{"schema":` + event.Text() + `,"payload":{"after":{"id":-1,"at":null},"source":{"connector":"x"},"op":"c"}}`,
	} {
		cs, err := d.Decode(nil, &connectors.Record{
			Topic: "t",
			Key:   []byte("\x00\x00\x00\x00\x02\x00" + varint(1, math.MaxUint64)),
			Value: []byte(value),
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := showValue(cs[0].Key.Values[0]) + " " + show(cs[0].After); got !=
			"18446744073709551615 id decimal(20,0) 18446744073709551615; at timestamp_ntz null" {
			t.Error(got)
		}
	}
}

func record(name string, fields ...string) string {
	var list []string
	for i := 0; i < len(fields); i += 2 {
		list = append(list, `{"name":"`+fields[i]+`","type":`+fields[i+1]+`}`)
	}
	return `{"type":"record","name":"` + name + `","fields":[` + strings.Join(list, ",") + `]}`
}

func TestAvroTypes(t *testing.T) {
	t.Parallel()
	logical := func(name string) string { return `{"type":"long","logicalType":"` + name + `"}` }
	thousand := string(binary.AppendVarint(nil, 1000))
	checkRows(t, serde.Avro, nil, []typeCase{
		{"instants", record("R", "a", logical("timestamp-millis"), "b", `["null",`+logical("timestamp-micros")+`]`,
			"c", `{"type":"array","items":`+logical("timestamp-nanos")+`}`), thousand + "\x02" + thousand + "\x02" + thousand + "\x00",
			"a timestamp 1000000; b timestamp 1000; c array<timestamp> (1)"},
		{"local times", record("R", "a", logical("local-timestamp-micros"),
			"b", `{"type":"long","logicalType":"timestamp-millis","connect.name":"org.apache.kafka.connect.data.Timestamp"}`),
			thousand + thousand, "a timestamp_ntz 1000; b timestamp_ntz 1000000"},
		{"a record within itself", record("R", "price", `["null",{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}]`,
			"day", `{"type":"int","logicalType":"date"}`, "next", `["null","R"]`),
			"\x00\x00\x02" + "\x02\x04\x04\xe2\x02\x02" + "\x00\x04\x00",
			`price decimal(9,2) null; day date 0; next string ` +
				`{"price":12.50,"day":"1970-01-02","next":{"price":null,"day":"1970-01-03","next":null}}`},
		{"two records within each other", record("A", "b", record("B", "all", `{"type":"array","items":"A"}`)), "\x02\x00\x00",
			`b struct<all:array<string>> (({"b":{"all":[]}}))`},
		{"branches with one short name", record("R", "e", `[`+record("order.Created", "n", `"int"`)+`,`+record("user.Created", "s", `"string"`)+
			`,`+record("user.Gone", "n", `"int"`)+`]`), "\x02\x02x",
			"e struct<order.Created:struct<n:integer>,user.Created:struct<s:string>,Gone:struct<n:integer>> (null (x) null)"},
	})
}

// A value that is nested without end is a dead letter with a short reason.
func TestEndlessNesting(t *testing.T) {
	t.Parallel()
	message, list := "", ""
	for range 1100 {
		message, list = nested(1, message), nested(1, nested(6, list))
	}

	for _, c := range []struct{ language, schema, data string }{
		{serde.Avro, record("R", "next", `"R"`), ""},
		{serde.Protobuf, `syntax = "proto3"; message R { R next = 1; }`, "\x00" + message},
		{serde.Protobuf, `syntax = "proto3"; import "google/protobuf/struct.proto"; message R { google.protobuf.ListValue a = 1; }`,
			"\x00" + nested(1, list)},
	} {
		_, err := decodeRow(t, serde.Document{Type: c.language, Schema: c.schema}, c.data)
		if _, ok := connectors.IsPoison(err); !ok || !strings.Contains(err.Error(), "nested deeper") || len(err.Error()) > 500 {
			t.Errorf("%s: %v", c.schema, err)
		}
	}
}

func TestJSONSchemaTypes(t *testing.T) {
	t.Parallel()
	const integer = `{"type":"integer"}`
	checkRows(t, serde.JSON, []serde.Reference{
		{Name: "base.json", Schema: `{"properties":{"id":{"$ref":"#/$defs/id"}},"$defs":{"id":{"type":"integer"}}}`},
	}, []typeCase{
		{"allOf beside properties", `{"allOf":[{"$ref":"base.json"}],"properties":{"n":{"type":"number"}}}`, `{"id":1,"n":2.5}`,
			"id long 1; n double 2.5"},
		{"$ref beside properties", `{"$ref":"base.json","properties":{"id":{"minimum":1},"ok":{"type":"boolean"}}}`, `{"id":1,"ok":true}`,
			"id long 1; ok boolean 1"},
		{"one base at two levels", `{"allOf":[{"$ref":"base.json"},{"properties":{"of":{"allOf":[{"$ref":"base.json"},` +
			`{"properties":{"n":{"allOf":[{"type":"number"},` + integer + `]}}}]}}}]}`, `{"id":1,"of":{"id":2,"n":3}}`,
			"id long 1; of struct<id:long,n:long> (2 3)"},
		{"a choice of required members", `{"properties":{"a":` + integer + `},"oneOf":[{"required":["a"]},{"required":["b"]}]}`, `{"a":1}`,
			"a long 1"},
		{"enums", `{"properties":{"a":{"enum":[1,2,null]},"b":{"enum":[1,2.5]},"c":{"enum":[true]},"d":{"enum":["x",1]},"e":{"const":4},` +
			`"f":{"oneOf":[{"const":1},{"const":2}]},"g":{"type":["integer","number"]}}}`, `{"a":2,"b":1,"c":true,"d":1,"e":4,"f":2,"g":0.5}`,
			"a long 2; b double 1; c boolean 1; d string 1; e long 4; f long 2; g double 0.5"},
		{"integers with a point", `{"properties":{"a":` + integer + `,"b":` + integer + `}}`, `{"a":2.0,"b":1e3}`, "a long 2; b long 1000"},
		{"tuples", `{"properties":{"a":{"type":"array","items":[` + integer + `,{"type":"number"}],"additionalItems":false},` +
			`"b":{"type":"array","items":[` + integer + `]},"c":{"type":"array","prefixItems":[{"type":"string"}],"items":` + integer + `},` +
			`"d":{"type":"array","prefixItems":[` + integer + `],"items":false}}}`, `{"a":[1,2.5],"b":[1,{"x":2}],"c":["x",3],"d":[4]}`,
			`a array<double> (1 2.5); b array<string> (1 {"x":2}); c array<string> (x 3); d array<long> (4)`},
		{"a schema within itself", `{"$id":"https://example.com/s/node.json","properties":{"a":{"$ref":"#"},` +
			`"b":{"type":"array","items":{"$ref":"node.json"}},"c":{"oneOf":[{"type":"null"},{"$ref":"#"}]}}}`, `{"a":{"a":{}},"b":[{}]}`,
			`a string {"a":{}}; b array<string> ({}); c string null`},
		{"a definition within itself", `{"properties":{"t":{"$ref":"#/allOf/0/$defs/a%20tree"}},"allOf":[{"$defs":{"a tree":` +
			`{"properties":{"n":` + integer + `,"t":{"$ref":"#/allOf/0/$defs/a%20tree"}}}}}]}`, `{"t":{"n":1,"t":{"n":2}}}`,
			`t struct<n:long,t:string> (1 {"n":2})`},
	})
}
