package columnar

import (
	"encoding/json"
	"strconv"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar/schematest"
)

// nestedSchema returns a schema with a struct at the top, in an array, and on both sides of a map. The name of each
// field starts with prefix, and its physical name with "col-".
func nestedSchema(prefix string) schema.Schema {
	field := func(name string, t schema.Type) schema.Field {
		return schema.Field{
			Name:     prefix + name,
			Type:     t,
			Nullable: name != "id",
			Metadata: map[string]json.RawMessage{KeyPhysicalName: json.RawMessage(strconv.Quote("col-" + name))},
		}
	}

	inner := schema.StructOf(field("price", schema.DecimalOf(9, 2)), field("at", schema.Of(schema.Timestamp)))
	return schema.Schema{Fields: []schema.Field{
		field("id", schema.Of(schema.Long)),
		field("one", inner),
		field("list", schema.Type{Kind: schema.Array, Elem: &inner, ElemNullable: true}),
		field("map", schema.Type{Kind: schema.Map, Key: &inner, Elem: &inner, ElemNullable: true}),
	}}
}

func TestArrowSchema(t *testing.T) {
	want := nestedSchema("")
	a, err := ArrowSchema(want)
	if err != nil {
		t.Fatal(err)
	}

	got, err := schematest.FromArrowSchema(a)
	if err != nil || schema.StructOf(got.Fields...).String() != schema.StructOf(want.Fields...).String() {
		t.Fatalf("%v, %v; want %v", got, err, want)
	}
	if got.Fields[0].Nullable || !got.Fields[1].Nullable {
		t.Errorf("nullability is lost: %v", got)
	}
}
