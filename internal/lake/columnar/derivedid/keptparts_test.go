package derivedid

import (
	"encoding/json"
	"slices"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestElementsKeysAndValuesKeepTheirIDs(t *testing.T) {
	t.Parallel()

	const parts = `{"a.key":2,"a.value":3,"a.value.element":4}`
	column := schema.Field{Name: "a", Type: schema.MapOf(schema.Of(schema.String), schema.ArrayOf(schema.Of(schema.Long)))}
	old := column
	old.Metadata = map[string]json.RawMessage{columnar.KeyColumnID: []byte("1"), columnar.KeyNestedIDs: []byte(parts)}

	properties := Keep(nil, schema.Schema{Fields: []schema.Field{old}})
	numbered := expect.Must(NumberFor(properties, schema.Schema{Fields: []schema.Field{column}}))
	expect.Equal(t, string(numbered.Fields[0].Metadata[columnar.KeyNestedIDs]), parts)
}

func TestEachColumnAndMemberKeepsItsID(t *testing.T) {
	withID := func(id, name string, typ schema.Type) schema.Field {
		return schema.Field{Name: name, Type: typ, Metadata: map[string]json.RawMessage{columnar.KeyColumnID: json.RawMessage(id)}}
	}

	long := schema.Of(schema.Long)
	old := schema.Schema{Fields: []schema.Field{
		withID("1", "a", long),
		withID("2", "s", schema.StructOf(withID("4", "a", long), withID("3", "b", long))),
	}}
	unnumbered := column("new", schema.StructOf(column("a", long)))

	properties := Keep(nil, schema.Schema{Fields: append(slices.Clone(old.Fields), unnumbered)})
	expect.Equal(t, expect.Must(NumberFor(properties, old)), old)
}
