package protobuf

import (
	"encoding/base64"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/dynamicpb"

	"sluice.io/sluice/internal/testkit/expect"
)

const everything = `syntax = "proto3"; package shop;
import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
import "google/type/date.proto"; import "google/type/timeofday.proto";
import "confluent/type/decimal.proto"; import "confluent/meta.proto";
message Row {
  int32 id = 1; optional int64 big = 2; sint32 low = 3; uint64 high = 4; bool yes = 5; double rate = 6; string name = 7; bytes raw = 8;
  enum State { NEW = 0; PAID = 5; } State state = 9;
  repeated int32 list = 10; map<string, int32> counts = 11; map<int32, string> names = 12; repeated Part parts = 13;
  message Part { string a = 1; } oneof pay { string card = 14; int32 cash = 15; }
  google.protobuf.Timestamp at = 16; google.protobuf.StringValue maybe = 17; google.type.Date day = 18; google.type.TimeOfDay time = 19;
  confluent.type.Decimal total = 20 [(confluent.field_meta) = { params: [{key: "scale", value: "2"}, {key: "precision", value: "10"}] }];
  confluent.type.Decimal any = 21; Part part = 100;
}`

func TestValues(t *testing.T) {
	t.Parallel()
	f, err := parse(everything, nil)
	if err != nil {
		t.Fatal(err)
	}

	p, err := Compile(everything, nil, "shop.Row")
	if err != nil {
		t.Fatal(err)
	}
	const empty = `{"id":0,"big":null,"low":0,"high":0,"yes":false,"rate":0.0,"name":"","raw":"","state":"NEW","list":[],"counts":{},` +
		`"names":[],"parts":[],"pay_0":null,` +
		`"at":null,"maybe":null,"day":null,"time":null,"total":null,"any":null,"part":null}`

	for _, c := range []struct{ text, old, new string }{
		{``, ``, ``},
		{`id: -7`, `"id":0`, `"id":-7`}, {`big: 0`, `"big":null`, `"big":0`}, {`low: -3`, `"low":0`, `"low":-3`},
		{`high: 5`, `"high":0`, `"high":5`},
		{`rate: 1.5`, `0.0`, `1.5`}, {`name: "a\"b"`, `"name":""`, `"name":"a\"b"`}, {`raw: "\001"`, `"raw":""`, `"raw":"AQ=="`},
		{`state: PAID`, `"NEW"`, `"PAID"`},
		{`list: [1, -2, 3]`, `"list":[]`, `"list":[1,-2,3]`}, {`counts: {key: "x" value: 2}`, `"counts":{}`, `"counts":{"x":2}`},
		{`names: {key: 4 value: "y"}`, `"names":[]`, `"names":[[4,"y"]]`},
		{`parts: {a: "p"} parts: {}`, `"parts":[]`, `"parts":[{"a":"p"},{"a":""}]`},
		{`cash: 0`, `"pay_0":null`, `"pay_0":{"card":null,"cash":0}`},
		{`at: {seconds: 2 nanos: 3000}`, `"at":null`, `"at":2000003`}, {`maybe: {}`, `"maybe":null`, `"maybe":""`},
		{`maybe: {value: "m"}`, `"maybe":null`, `"maybe":"m"`},
		{`day: {year: 1970 month: 2 day: 1}`, `"day":null`, `"day":31`}, {`time: {hours: 1 nanos: 1000}`, `"time":null`, `"time":3600000001`},
		{`total: {value: "\377" scale: 2}`, `"total":null`, `"total":"/w=="`},
		{`total: {value: "\377" scale: 1}`, `"total":null`, `"total":"9g=="`},
		{`any: {value: "\001" scale: 3}`, `"any":null`, `"any":{"scale":3,"value":"AQ=="}`},
		{`part: {a: "z"}`, `"part":null`, `"part":{"a":"z"}`},
	} {
		m := dynamicpb.NewMessage(f.Messages().Get(0))
		if err := prototext.Unmarshal([]byte(c.text), m); err != nil {
			t.Fatal(c.text, err)
		}
		b, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}

		want := strings.Replace(empty, c.old, c.new, 1)
		got, err := p.Append(nil, b)
		if err != nil || string(got) != want {
			t.Errorf("%s: %v\n%s, want\n%s", c.text, err, got, want)
		}
		if len(b) > 1 { // truncated input: an error or a shorter value, never a panic
			_, _ = p.Append(nil, b[:len(b)-1])
		}
	}
}

// Messages are identified by indexes, in the two forms that clients write, or by Apicurio's name. A record that
// identifies none is an error.
func TestSchemaMayBeACompiledDescriptor(t *testing.T) {
	t.Parallel()

	compiled := func(text string, imports map[string]string) string {
		d := protodesc.ToFileDescriptorProto(expect.Must(parse(text, imports)).FileDescriptor)
		d.Name = new("shop/other.proto")
		for _, field := range d.MessageType[0].Field {
			field.JsonName = nil
		}
		return base64.StdEncoding.EncodeToString(expect.Must(proto.Marshal(d)))
	}

	const part = `syntax = "proto3"; message Part { string a = 1; }`
	const row = `syntax = "proto3"; import "part.proto"; import "google/protobuf/timestamp.proto";
		message Row { int32 id = 1; Part part = 2; google.protobuf.Timestamp at = 3; }`

	p := expect.Must(Compile(compiled(row, map[string]string{"part.proto": part}), map[string]string{"part.proto": compiled(part, nil)}, ""))
	got := expect.Must(p.Append(nil, []byte("\x08\x07\x12\x03\x0a\x01z\x1a\x02\x08\x02")))
	expect.Equal(t, string(got), `{"id":7,"part":{"a":"z"},"at":2000000}`)

	_, err := Compile(compiled(everything, nil), nil, "")
	expect.Error(t, err, "register the text")
}

func TestMessage(t *testing.T) {
	t.Parallel()
	text := `syntax = "proto3"; message A {} message B { message C {} message D {} message A {} }`
	for _, c := range []struct {
		in, name string
		size     int
	}{
		{"\x00rest", "A", 1}, {"\x02\x02rest", "B", 2}, {"\x04\x02\x02rest", "B.D", 3}, {"\x01\x00rest", "A", 2}, {"\x03\x0a\x01Brest", "B", 4},
		{"\x05\x0a\x03B.Arest", "B.A", 6}, {"\x03\x0a\x01Arest", "A", 4}, {"\x03\x0a\x01Crest", "B.C", 4},
		{"\x02\x08", "", 0}, {"\x02", "", 0}, {"", "", 0},
	} {
		name, size, err := Message(text, nil, []byte(c.in))
		if name != c.name || size != c.size || (err == nil) != (c.name != "") {
			t.Errorf("%q: %s, %d, %v; want %s, %d", c.in, name, size, err, c.name, c.size)
		}
	}
}

// Each file that serializers do not register can be imported.
func TestBuiltin(t *testing.T) {
	t.Parallel()
	text := `syntax = "proto3";`
	for name := range builtin {
		text += `import "` + name + `";`
	}
	if _, err := Compile(text+`message A { google.type.PostalAddress to = 1; confluent.type.Variant v = 2; }`, nil, ""); err != nil {
		t.Error(err)
	}
}
