package foreign

import (
	"maps"
	"testing"

	"sluice.io/sluice/connectors/schema"
)

func TestTheNameMappingCountsBeforeThePresentNames(t *testing.T) {
	t.Parallel()
	long := schema.Of(schema.Long)
	inFile := []schema.Field{{Name: "a", Type: long}, {Name: "b_x2Dc", Type: long}}
	for mapping, want := range map[string]fileNames{
		"":                                     {1: "a", 2: "b_x2Dc"},
		`[{"field-id":2,"names":["b-c","a"]}]`: {2: "a", unknownID: "b_x2Dc"},
	} {
		table := &Table{parts: []part{{id: 1}, {id: 2}}}
		table.Properties = map[string]string{mappingProperty: mapping}
		table.Stored.Fields = []schema.Field{{Name: "a", Type: long}, {Name: "b-c", Type: long}}
		if err := table.readMapping(); err != nil {
			t.Fatal(err)
		}

		got := fileNames{}
		got.addByMapping(inFile, table.mapping)
		if !maps.Equal(got, want) {
			t.Errorf("with the mapping %q, the file has %v, want %v", mapping, got, want)
		}

		read := got.typeOf(part{parts: table.parts}, schema.StructOf(table.Stored.Fields...))
		if read.Fields[0].Name == read.Fields[1].Name {
			t.Errorf("with the mapping %q, both columns are read from %s", mapping, read.Fields[0].Name)
		}
	}
}
