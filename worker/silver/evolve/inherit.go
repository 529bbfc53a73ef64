package evolve

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
)

// StoredType is the path in connectors.Declaration.JSONTypes under which a row of a rebuilt table has the result of DescribeNested. The
// new column then begins with that type, and may grow like the old one. No path of a member begins with this byte.
const StoredType = "\x00stored"

// DescribeNested returns the type and the notes of a column whose values arrive as JSON text.
func DescribeNested(f *schema.Field) string {
	column := schema.Field{Name: "column", Type: SourceType(f.Type), Nullable: true}
	setMeta(&column, MetaJSON, getMeta[nestedjson.Notes](f, MetaJSON))
	return schema.Schema{Fields: []schema.Field{column}}.String()
}

// storedNestedType returns the type and the notes that a declaration has under StoredType. The notes are nil if there are none.
func storedNestedType(d connectors.Declaration) (schema.Type, *nestedjson.Notes) {
	if d.JSONTypes[StoredType] == "" {
		return schema.Type{}, nil
	}

	s, err := schema.Parse(d.JSONTypes[StoredType])
	if err != nil {
		return schema.Type{}, nil
	}
	return s.Fields[0].Type, new(getMeta[nestedjson.Notes](&s.Fields[0], MetaJSON))
}
