package export

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// ErrInexpressible means that Iceberg has no way to describe the files of a table.
var ErrInexpressible = errors.New("it cannot be expressed in Iceberg")

// field is a field of an Iceberg schema. Its Type is a name, or an object for a struct, list or map.
type field struct {
	ID       int    `json:"id"`
	Name     string `json:"name"`
	Required bool   `json:"required"`
	Type     any    `json:"type"`
}

// mapped is an entry of a name mapping: the id of what has this name in the data files.
type mapped struct {
	ID     int      `json:"field-id,omitempty"`
	Names  []string `json:"names"`
	Fields []mapped `json:"fields,omitempty"`
}

// translator turns a Delta schema into an Iceberg schema and its name mapping. With column mapping the ids are Delta's. Without it a field
// keeps the id that the earlier name mapping has for its path, and others follow lastID.
type translator struct {
	mapping columnar.Mapping
	lastID  int
	// lowersNames reports whether the earlier names may be in lower case.
	lowersNames bool
}

// fields omits void fields, which no file has.
func (t *translator) fields(list []schema.Field, earlier []mapped) (out []field, names []mapped, err error) {
	for i := range list {
		f := &list[i]
		if f.Type.Kind == schema.Void {
			continue
		}
		if err := checkTypeChanges(f); err != nil {
			return nil, nil, err
		}

		name, ids := columnar.PhysicalName(f, t.mapping), map[string]int{}
		_ = json.Unmarshal(f.Metadata[columnar.KeyNestedIDs], &ids) // missing ids are reported below
		if id, ok := columnar.ColumnID(f); ok {
			ids[name] = int(id)
		}

		typ, m, err := t.part(name, name, f.Type, ids, earlier)
		if err != nil {
			return nil, nil, fmt.Errorf("column %q: %w", f.Name, err)
		}
		out, names = append(out, field{ID: m.ID, Name: f.Name, Type: typ}), append(names, m)
	}

	return out, names, nil
}

// renameAmbiguous appends underscores to each field that is named like the path of a struct's member, such as a nested key or partition
// column. Iceberg refuses a schema with both. Readers find the renamed field by its id, or through the name mapping.
func renameAmbiguous(fields []field, columns []schema.Field) {
	paths := map[string]int{}
	countPaths(paths, "", columns)

	for i := range fields {
		f := &fields[i]
		if paths[f.Name] < 2 {
			continue
		}
		for paths[f.Name] > 0 {
			f.Name += "_"
		}
		paths[f.Name]++
	}
}

// countPaths counts the dotted paths of some fields and of their members.
func countPaths(paths map[string]int, prefix string, list []schema.Field) {
	for _, f := range list {
		if f.Type.Kind != schema.Void {
			paths[prefix+f.Name]++
			countPaths(paths, prefix+f.Name+".", f.Type.Fields)
		}
	}
}

// part translates a field, element, key or value. ids are those that Delta has for its field, by path.
func (t *translator) part(name, path string, typ schema.Type, ids map[string]int, earlier []mapped) (any, mapped, error) {
	m := mapped{Names: []string{name}}
	var below []mapped
	isSame := func(e mapped) bool {
		return slices.Contains(e.Names, name) || (t.lowersNames && slices.Contains(e.Names, strings.ToLower(name)))
	}
	if i := slices.IndexFunc(earlier, isSame); i >= 0 {
		m.ID, below = earlier[i].ID, earlier[i].Fields
	}

	switch {
	case t.mapping != columnar.MapNone:
		m.ID = ids[path]
		if m.ID == 0 {
			return nil, m, fmt.Errorf("%w: its data files have no field ids for the elements of lists and maps", ErrInexpressible)
		}
	case m.ID == 0:
		m.ID = t.lastID + 1
	}

	t.lastID = max(t.lastID, m.ID)
	var err error
	child := func(name string, typ *schema.Type) (id int, out any) {
		out, c, e := t.part(name, path+"."+name, *typ, ids, below)
		m.Fields = append(m.Fields, c)
		if err == nil {
			err = e
		}
		return c.ID, out
	}

	out := map[string]any{}
	switch typ.Kind {
	case schema.Struct:
		out["type"] = "struct"
		out["fields"], m.Fields, err = t.fields(typ.Fields, below)
	case schema.Array:
		out["type"], out["element-required"] = "list", false
		out["element-id"], out["element"] = child("element", typ.Elem)
	case schema.Map:
		out["type"], out["value-required"] = "map", false
		out["key-id"], out["key"] = child("key", typ.Key)
		out["value-id"], out["value"] = child("value", typ.Elem)
	case schema.Decimal:
		return fmt.Sprintf("decimal(%d, %d)", typ.Precision, typ.Scale), m, nil
	default:
		if name, ok := typeNames[typ.Kind]; ok {
			return name, m, nil
		}
		err = fmt.Errorf("%w: format version 2 has no type %s", ErrInexpressible, typ)
	}

	return out, m, err
}

var typeNames = map[schema.Kind]string{
	schema.Boolean:      "boolean",
	schema.Byte:         "int",
	schema.Short:        "int",
	schema.Integer:      "int",
	schema.Long:         "long",
	schema.Float:        "float",
	schema.Double:       "double",
	schema.String:       "string",
	schema.Binary:       "binary",
	schema.Date:         "date",
	schema.Timestamp:    "timestamptz",
	schema.TimestampNTZ: "timestamp",
}

// checkTypeChanges refuses a field that was widened, without rewriting its files, in a way that Iceberg does not allow.
func checkTypeChanges(f *schema.Field) error {
	raw, ok := f.Metadata["delta.typeChanges"]
	if !ok {
		return nil
	}
	var changes []struct{ FromType, ToType string }
	if err := json.Unmarshal(raw, &changes); err != nil {
		return fmt.Errorf("column %q: delta.typeChanges: %w", f.Name, err)
	}

	for _, c := range changes {
		from, err1 := schema.ParsePrimitive(c.FromType)
		to, err2 := schema.ParsePrimitive(c.ToType)
		switch {
		case err1 != nil || err2 != nil:
		case typeNames[from.Kind] == "int" && (typeNames[to.Kind] == "int" || to.Kind == schema.Long),
			from.Kind == schema.Float && to.Kind == schema.Double,
			from.Kind == schema.Decimal && to.Kind == schema.Decimal && from.Scale == to.Scale:
			continue
		}

		return fmt.Errorf("column %q: %w: it is %s, and older files have it as %s", f.Name, ErrInexpressible, c.ToType, c.FromType)
	}

	return nil
}
