package serde_test

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/cdc/serde"
)

// object is a JSON object.
type object = map[string]any

// typ is the type of a column in Connect, and in Avro as the Java converter writes it, with a generator of values in
// both forms.
type typ struct {
	connect object
	avro    any
	draw    func(*rapid.T) (text string, binary []byte)
}

func long(n int64) []byte { return binary.AppendVarint(nil, n) }

func sized(b []byte) []byte { return append(long(int64(len(b))), b...) }

func quoted(s string) string {
	b, _ := json.Marshal(s)
	return string(b)
}

// meaning adds a name to a type that Avro carries only in connect.name.
func meaning(t typ, name string, parameters object) typ {
	c := object{"type": t.connect["type"], "name": name}
	a := object{"type": t.avro, "connect.version": 1, "connect.name": name}
	if parameters != nil {
		c["parameters"], a["connect.parameters"] = parameters, parameters
	}
	return typ{c, a, t.draw}
}

func simple(connect, avro string, draw func(*rapid.T) (string, []byte)) typ {
	return typ{object{"type": connect}, avro, draw}
}

func integers(connect, avro string, low, high int64) typ {
	t := simple(connect, avro, func(t *rapid.T) (string, []byte) {
		n := rapid.Int64Range(low, high).Draw(t, "n")
		return strconv.FormatInt(n, 10), long(n)
	})
	if connect == "int8" || connect == "int16" {
		t.avro = object{"type": "int", "connect.type": connect}
	}
	return t
}

var (
	texts = simple("string", "string", func(t *rapid.T) (string, []byte) {
		s := rapid.String().Draw(t, "s")
		return quoted(s), sized([]byte(s))
	})
	blobs = simple("bytes", "bytes", func(t *rapid.T) (string, []byte) {
		b := rapid.SliceOfN(rapid.Byte(), 0, 9).Draw(t, "b")
		return quoted(base64.StdEncoding.EncodeToString(b)), sized(b)
	})
	scalars = []typ{
		texts, blobs,
		integers("int8", "int", math.MinInt8, math.MaxInt8), integers("int16", "int", math.MinInt16, math.MaxInt16),
		integers("int32", "int", math.MinInt32, math.MaxInt32), integers("int64", "long", math.MinInt64, math.MaxInt64),
		simple("boolean", "boolean", func(t *rapid.T) (string, []byte) {
			if rapid.Bool().Draw(t, "yes") {
				return "true", []byte{1}
			}
			return "false", []byte{0}
		}),
		simple("double", "double", func(t *rapid.T) (string, []byte) {
			f := rapid.Float64().Draw(t, "f")
			return strconv.FormatFloat(f, 'g', -1, 64), binary.LittleEndian.AppendUint64(nil, math.Float64bits(f))
		}),
		simple("float", "float", func(t *rapid.T) (string, []byte) {
			f := rapid.Float32().Draw(t, "f")
			return strconv.FormatFloat(float64(f), 'g', -1, 32), binary.LittleEndian.AppendUint32(nil, math.Float32bits(f))
		}),
		meaning(integers("int32", "int", -700000, 700000), "io.debezium.time.Date", nil),
		meaning(integers("int64", "long", -1e15, 1e15), "io.debezium.time.MicroTimestamp", nil),
		meaning(integers("int64", "long", -1e12, 1e12), "org.apache.kafka.connect.data.Timestamp", nil),
		meaning(texts, "io.debezium.data.Json", nil),
		meaning(simple("bytes", "bytes", func(t *rapid.T) (string, []byte) {
			b := rapid.SliceOfN(rapid.Byte(), 1, 9).Draw(t, "unscaled")
			return quoted(base64.StdEncoding.EncodeToString(b)), sized(b)
		}), "org.apache.kafka.connect.data.Decimal", object{"scale": "3", "connect.decimal.precision": "24"}),
	}
)

// drawType draws a scalar, an array, a map with string or other keys, or a struct. Each may be optional, with null as
// the first or the second branch.
func drawType(t *rapid.T, depth int, serial *int) typ {
	kinds := 5
	if depth == 0 {
		kinds = 1
	}

	var x typ
	switch rapid.IntRange(0, kinds-1).Draw(t, "kind") {
	case 1:
		e := drawType(t, depth-1, serial)
		x = typ{object{"type": "array", "items": e.connect}, object{"type": "array", "items": e.avro}, drawItems('[', ']', e.draw)}
	case 2:
		e := drawType(t, depth-1, serial)
		x = typ{object{"type": "map", "keys": object{"type": "string"}, "values": e.connect}, object{"type": "map", "values": e.avro},
			drawItems('{', '}', func(t *rapid.T) (string, []byte) {
				*serial++
				name := fmt.Sprint("k", *serial)
				text, b := e.draw(t)
				return quoted(name) + ":" + text, append(sized([]byte(name)), b...)
			})}
	case 3:
		k, e := integers("int32", "int", 0, 99), drawType(t, depth-1, serial)
		*serial++
		x = typ{object{"type": "map", "keys": k.connect, "values": e.connect},
			object{
				"type": "array",
				"items": object{
					"type":                  "record",
					"name":                  fmt.Sprint("E", *serial),
					"connect.internal.type": "MapEntry",
					"fields":                []any{object{"name": "key", "type": k.avro}, object{"name": "value", "type": e.avro}},
				},
			},
			drawItems('[', ']', func(t *rapid.T) (string, []byte) {
				kt, kb := k.draw(t)
				et, eb := e.draw(t)
				return "[" + kt + "," + et + "]", append(kb, eb...)
			})}
	case 4:
		x = drawStruct(t, depth-1, serial)
	default:
		x = rapid.SampledFrom(scalars).Draw(t, "scalar")
	}

	where := rapid.IntRange(0, 2).Draw(t, "null") // 2: not optional
	if where == 2 {
		return x
	}
	c := object{"optional": true}
	maps.Copy(c, x.connect)

	branches := []any{x.avro, x.avro}
	branches[where] = "null"
	return typ{c, branches, func(t *rapid.T) (string, []byte) {
		if rapid.IntRange(0, 3).Draw(t, "isnull") == 0 {
			return "null", long(int64(where))
		}
		text, b := x.draw(t)
		return text, append(long(int64(1-where)), b...)
	}}
}

// drawItems draws lists, which Avro may write in one block or in two.
func drawItems(open, closing byte, one func(*rapid.T) (string, []byte)) func(*rapid.T) (string, []byte) {
	return func(t *rapid.T) (string, []byte) {
		text, out := []byte{open}, []byte(nil)
		first := true
		for range rapid.IntRange(0, 2).Draw(t, "blocks") {
			n := rapid.IntRange(1, 3).Draw(t, "items")
			var block []byte
			for range n {
				if !first {
					text = append(text, ',')
				}
				first = false
				x, b := one(t)
				text, block = append(text, x...), append(block, b...)
			}

			if rapid.Bool().Draw(t, "sized") {
				out = append(append(out, long(int64(-n))...), long(int64(len(block)))...)
			} else {
				out = append(out, long(int64(n))...)
			}
			out = append(out, block...)
		}

		return string(append(text, closing)), append(out, 0)
	}
}

func drawStruct(t *rapid.T, depth int, serial *int) typ {
	*serial++
	name := fmt.Sprint("shop.S", *serial)
	var columns []typ

	var fields, avro []any
	for i := range rapid.IntRange(1, 5).Draw(t, "columns") {
		x := drawType(t, depth, serial)
		column := fmt.Sprint("c", i)
		f := object{"field": column}
		maps.Copy(f, x.connect)
		columns = append(columns, x)
		fields = append(fields, f)
		avro = append(avro, object{"name": column, "type": x.avro})
	}

	return typ{object{"type": "struct", "name": name, "fields": fields}, object{"type": "record", "name": name, "fields": avro},
		func(t *rapid.T) (string, []byte) {
			text, out := "{", []byte(nil)
			for i, x := range columns {
				v, b := x.draw(t)
				if i > 0 {
					text += ","
				}
				text, out = text+quoted(fmt.Sprint("c", i))+":"+v, append(out, b...)
			}
			return text + "}", out
		}}
}

// TestSameAsJSON: a row that came in Avro equals the one that JsonConverter sends with its schema, types included, for
// any table.
func TestSameAsJSON(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		serial := 0
		row := drawStruct(rt, 2, &serial)
		source := object{"type": "struct", "field": "source", "fields": []any{object{"type": "string", "field": "connector"}}}
		after := object{"field": "after"}
		maps.Copy(after, row.connect)

		envelope, _ := json.Marshal(object{"type": "struct", "fields": []any{after, source, object{"type": "string", "field": "op"}}})
		avro, _ := json.Marshal(object{
			"type": "record",
			"name": "shop.Envelope",
			"fields": []any{object{"name": "after", "type": row.avro},
				object{
					"name": "source",
					"type": object{
						"type":   "record",
						"name":   "Source",
						"fields": []any{object{"name": "connector", "type": "string"}},
					},
				}, object{"name": "op", "type": "string"}},
		})

		d := decoder(t, "debezium", known{"1": {Type: serde.Avro, Schema: string(avro)}})
		plain, err := debezium.New(cdc.Options{})
		if err != nil {
			rt.Fatal(err)
		}

		for range 4 {
			text, b := row.draw(rt)
			one := connectors.Record{
				Topic: "t",
				Value: fmt.Appendf(nil, `{"schema":%s,"payload":{"after":%s,"source":{"connector":"x"},"op":"c"}}`,
					envelope, text),
			}

			two := connectors.Record{Topic: "t", Value: append(append([]byte{0, 0, 0, 0, 1}, b...), 2, 'x', 2, 'c')}
			want, err := plain.Decode(nil, &one)
			if err != nil {
				rt.Fatalf("JSON: %v", err)
			}

			got, err := d.Decode(nil, &two)
			if err != nil {
				rt.Fatalf("%v\nby %s\nof %s", err, avro, text)
			}
			if !reflect.DeepEqual(got[0].After.Values, want[0].After.Values) ||
				!reflect.DeepEqual(got[0].After.Shape.Types, want[0].After.Shape.Types) {
				rt.Fatalf("the row is\n%+v\nwant\n%+v\nby %s\nof %s", got[0].After, want[0].After, avro, text)
			}
		}
	})
}

// FuzzAvro: no bytes make a decoder panic, or return a row larger than they can hold.
func FuzzAvro(f *testing.F) {
	schema :=
		`{"type":"record","name":"R","fields":[{"name":"a","type":["null",{"type":"array","items":"null"}]},{"name":"m","type":{"type":"map",` +
			`"values":{"type":"array","items":"long"}}},` +
			`{"name":"u","type":["null","int","string",{"type":"enum","name":"E","symbols":["X"]}]},{"name":"f","type":{"type":"fixed","name":"F",` +
			`"size":2}}]}`

	f.Add([]byte{0, 0, 0, 1, 2})
	f.Add([]byte{2, 0x80, 0x80, 0x80, 0x08, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		d := decoder(t, "debezium", known{"1": {Type: serde.Avro, Schema: schema}})
		rec := connectors.Record{Topic: "t", Value: append([]byte{0, 0, 0, 0, 1}, b...)}
		if _, err := d.Decode(nil, &rec); err != nil {
			if _, ok := connectors.IsPoison(err); !ok {
				t.Errorf("%v is not a dead letter", err)
			}
		}
	})
}
