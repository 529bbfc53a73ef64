package silver

import (
	"bytes"
	"encoding/json"
	"math"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestKeysAreParsedAsTheyArePrinted(t *testing.T) {
	check := func(text string, typ schema.Type, want connectors.Value) {
		t.Helper()
		got, ok := parseKeyValue(text, typ)
		if !ok || !bytes.Equal(fold.AppendCanonical(nil, &got), fold.AppendCanonical(nil, &want)) {
			t.Errorf("%s as %s is %+v, want %+v", text, typ, got, want)
		}
	}

	printed := func(typ schema.Type, v connectors.Value) {
		t.Helper()
		check(strings.Trim(string(columnar.AppendTypedJSON(nil, v, typ)), `"`), typ, v)
	}

	binary, uuid := schema.Of(schema.Binary), connectors.Bytes("\x1f\x07'\xb7,\xc9i\x10\x92\x0c\xb1/-\x10\x06\xaa")
	for _, v := range []connectors.Value{uuid, connectors.Bytes(""), connectors.Text("YQ=="), connectors.Bool(true),
		connectors.Int(schema.Long, math.MinInt64), connectors.Float(1e-300), connectors.Float(math.Inf(-1)), connectors.Int(schema.Date, -1),
		connectors.Int(schema.Timestamp, 1766300000000010), connectors.Int(schema.TimestampNTZ, -1)} {
		printed(schema.Of(v.Kind), v)
	}

	printed(schema.Type{Kind: schema.Decimal, Precision: 5, Scale: 2}, connectors.Dec("\x64", 2))
	array := schema.Type{Kind: schema.Array, Elem: &binary}
	list := connectors.Nested(schema.Array, []connectors.Value{uuid, connectors.NullValue()})
	printed(array, list)
	printed(schema.StructOf(schema.Field{Name: "n", Type: schema.Of(schema.Long)}, schema.Field{Name: "ids", Type: array}),
		connectors.Nested(schema.Struct, []connectors.Value{connectors.Int(schema.Long, 7), list}))
	check("a-7", binary, connectors.Bytes("a-7"))
}

func TestKeyOfAFixedLengthNeedsNoPadding(t *testing.T) {
	fieldOf := func(typ string) schema.Field {
		return schema.Field{Metadata: map[string]json.RawMessage{pgcolumn.MetaKey: pgcolumn.Column{Type: typ, Length: 5}.Encode()}}
	}

	for typed, want := range map[string]string{"äb": "äb   ", "": "     ", "abcde": "abcde", "abcdef": "abcdef", "ab ": "ab "} {
		expect.Equal(t, paddedKey(typed, fieldOf(pgcolumn.Char)), want)
		expect.Equal(t, paddedKey(typed, fieldOf(pgcolumn.Varchar)), typed)
		expect.Equal(t, paddedKey(typed, schema.Field{}), typed)
	}
}
