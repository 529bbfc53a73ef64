package derivedid

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

func column(name string, t schema.Type) schema.Field {
	return schema.Field{Name: name, Type: t, Nullable: true}
}

// Files have these IDs, so the golden file must never change.
func TestStoredIDs(t *testing.T) {
	golden, err := os.ReadFile("testdata/version-1.json")
	if err != nil {
		t.Fatal(err)
	}

	var s schema.Schema
	const types = "boolean byte short integer long float double decimal(10,2) string binary date timestamp timestamp_ntz"
	for name := range strings.FieldsSeq(types) {
		typ, err := schema.ParsePrimitive(name)
		if err != nil {
			t.Fatal(err)
		}
		s.Fields = append(s.Fields, column(name, typ))
	}

	point := schema.StructOf(column("Größe", schema.Of(schema.Long)))
	s.Fields = append(s.Fields, column("nested", schema.MapOf(schema.Of(schema.String), schema.ArrayOf(point))))
	before := s.String()
	got, options := ForFile(map[string]string{"sluice.field-ids": "1"}, s, columnar.WriterOptions{})
	if got.String() != strings.TrimSpace(string(golden)) || options.Mapping != columnar.MapName {
		t.Errorf("with mapping %d, the schema is\n%s", options.Mapping, got.String())
	}
	if s.String() != before {
		t.Error("the table's schema was changed")
	}
}

func TestFileWithEqualIDsGetsNone(t *testing.T) {
	s := schema.Schema{Fields: []schema.Field{column("c11737", schema.Of(schema.Long)), column("c17173", schema.Of(schema.Long))}}
	if _, err := NumberFor(nil, s); !strings.Contains(fmt.Sprint(err), `"c11737" and "c17173"`) {
		t.Errorf("the error is %v", err)
	}
	if _, options := ForFile(Enable(nil), s, columnar.WriterOptions{}); options.Mapping != columnar.MapNone {
		t.Error("the file gets IDs")
	}
}
