package derivedid

import (
	"encoding/json"
	"fmt"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
)

// A field's derived ID is a hash of its parent's ID, its type and its name. But a table that continues an Iceberg table has files with the
// IDs that the old writer chose, such as 1, 2 and 3. This file records those in a table property, so that old and new files agree.

// keptProperty holds the IDs that another writer has assigned, which take the place of the hashes. It is a JSON object whose names are the
// inputs of the hash, as in {"0/long/id":1}. So a field whose type changes in a way that Iceberg forbids still gets a new ID.
const keptProperty = lakeformat.PropKeptFieldIDs

// Keep returns a copy of a table's properties with derived IDs, under which the fields of s keep the IDs in their metadata.
func Keep(properties map[string]string, s schema.Schema) map[string]string {
	kept := keptIDs{}
	kept.addFields(0, s.Fields)
	text, _ := json.Marshal(kept) // It cannot fail for numbers.

	properties = Enable(properties)
	properties[keptProperty] = string(text)
	return properties
}

// NumberFor returns s with an ID for each field: the one that the table's properties keep for it, or else the derived one. The IDs are in
// the metadata of column mapping, without physical names. It fails if two are equal, as in one of 400,000 tables with 100 fields.
func NumberFor(properties map[string]string, s schema.Schema) (schema.Schema, error) {
	n := numbering{paths: map[int]string{}}
	if text, ok := properties[keptProperty]; ok {
		if err := json.Unmarshal([]byte(text), &n.kept); err != nil {
			return schema.Schema{}, fmt.Errorf("the table property %s is damaged: %w", keptProperty, err)
		}
	}

	fields := n.fields(0, "", s.Fields)
	return schema.Schema{Fields: fields}, n.err
}

// keptIDs is the value of keptProperty.
type keptIDs map[string]int

// identity returns the input of the hash for a field. parent is 0 for a column.
//
// Types between which Iceberg allows a change, such as integer and long, belong to one family and give the same input.
func identity(parent int, name string, t schema.Type) string {
	return fmt.Sprintf("%d/%s/%s", parent, family(t), name)
}

func (k keptIDs) addFields(parent int, fields []schema.Field) {
	for i := range fields {
		f := &fields[i]
		id, _ := columnar.ColumnID(f)
		ids := map[string]int{f.Name: int(id)}
		_ = json.Unmarshal(f.Metadata[columnar.KeyNestedIDs], &ids) // Only lists and maps have them.
		k.add(parent, f.Name, f.Name, f.Type, ids)
	}
}

// add adds a field, element, key or value, and what it contains. ids has those of the nearest field and its parts, by path.
func (k keptIDs) add(parent int, name, path string, t schema.Type, ids map[string]int) {
	id := ids[path]
	if id == 0 {
		return
	}
	k[identity(parent, name, t)] = id

	switch t.Kind {
	case schema.Struct:
		k.addFields(id, t.Fields)
	case schema.Array:
		k.add(id, "element", path+".element", *t.Elem, ids)
	case schema.Map:
		k.add(id, "key", path+".key", *t.Key, ids)
		k.add(id, "value", path+".value", *t.Elem, ids)
	}
}
