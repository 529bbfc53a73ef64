package rows

import (
	"encoding/json"
	"maps"
	"strconv"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// OwnName uses the logical name as the physical one, for tables that already have files.
func OwnName(f *schema.Field, _ int) string { return f.Name }

// MapColumns adds an id and a physical name to every field that has none, including members of structs, as tables with
// delta.columnMapping.mode=name need them. Such a field also gets ids for its elements, keys and values, which readers of Iceberg need in
// the files; one that has an id does not, since its files lack them. maxID is the highest id in use, or 0 for a new table. The new highest
// id is returned, for delta.columnMapping.maxColumnId. name returns the physical name for a field and its id. s is not changed.
func MapColumns(s schema.Schema, maxID int, name func(f *schema.Field, id int) string) (schema.Schema, int) {
	maxID = max(maxID, maxColumnID(s.Fields))
	var inType func(schema.Type) schema.Type
	inFields := func(fields []schema.Field) []schema.Field {
		out := make([]schema.Field, len(fields))
		for i, f := range fields {
			meta := make(map[string]json.RawMessage, len(f.Metadata)+2)
			maps.Copy(meta, f.Metadata)

			id, ok := columnar.ColumnID(&f)
			if !ok {
				maxID++
				id = int32(maxID)
				meta[columnar.KeyColumnID] = json.RawMessage(strconv.Itoa(maxID))
			}

			if _, ok := meta[columnar.KeyPhysicalName]; !ok {
				text, err := json.Marshal(name(&f, int(id)))
				if err == nil { // cannot fail for a string
					meta[columnar.KeyPhysicalName] = text
				}
			}

			f.Metadata = meta
			if parts := partPaths(columnar.PhysicalName(&f, columnar.MapName), f.Type); !ok && len(parts) > 0 {
				ids := make(map[string]int, len(parts))
				for _, path := range parts {
					maxID++
					ids[path] = maxID
				}
				meta[columnar.KeyNestedIDs], _ = json.Marshal(ids) // cannot fail for numbers
			}

			f.Type = inType(f.Type)
			out[i] = f
		}

		return out
	}

	inType = func(t schema.Type) schema.Type {
		switch t.Kind {
		case schema.Struct:
			t.Fields = inFields(t.Fields)
		case schema.Array:
			e := inType(*t.Elem)
			t.Elem = &e
		case schema.Map:
			k, v := inType(*t.Key), inType(*t.Elem)
			t.Key, t.Elem = &k, &v
		}

		return t
	}
	return schema.Schema{Fields: inFields(s.Fields)}, maxID
}

// partPaths returns the paths of the elements, keys and values in a type, down to the next struct.
func partPaths(path string, t schema.Type) []string {
	part := func(name string, t *schema.Type) []string {
		return append([]string{path + name}, partPaths(path+name, *t)...)
	}
	switch t.Kind {
	case schema.Array:
		return part(".element", t.Elem)
	case schema.Map:
		return append(part(".key", t.Key), part(".value", t.Elem)...)
	}

	return nil
}

// maxColumnID returns the highest id of the fields and their members.
func maxColumnID(fields []schema.Field) int {
	top := 0
	var inType func(*schema.Type)
	inFields := func(fields []schema.Field) {
		for i := range fields {
			if id, ok := columnar.ColumnID(&fields[i]); ok {
				top = max(top, int(id))
			}
			var nested map[string]int
			_ = json.Unmarshal(fields[i].Metadata[columnar.KeyNestedIDs], &nested) // most fields have none
			for _, id := range nested {
				top = max(top, id)
			}
			inType(&fields[i].Type)
		}
	}

	inType = func(t *schema.Type) {
		if t.Key != nil {
			inType(t.Key)
		}
		if t.Elem != nil {
			inType(t.Elem)
		}
		inFields(t.Fields)
	}

	inFields(fields)
	return top
}
