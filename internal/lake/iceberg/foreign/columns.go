package foreign

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
)

// This file translates the schema of another writer's Iceberg table into a Delta schema. With Delta's *column mapping*, a field has an ID
// and a *physical* name in the data files, which may differ from the name that queries use.

// part is a field, element, key or value as the old files have it.
type part struct {
	id int32
	// substitute is set if Delta lacks its type.
	substitute *substitute
	// parts are its members, its element, or its key and its value.
	parts []part
}

// substitute describes the type that takes the place of one that Delta lacks. For example, a uuid is read as 16 bytes, and written as text.
type substitute struct {
	read, written schema.Kind
	convert       func(connectors.Value) connectors.Value
}

var substitutes = map[string]*substitute{
	"time":  {schema.Long, schema.String, timeText},
	"uuid":  {schema.Binary, schema.String, uuidText},
	"fixed": {schema.Binary, schema.Binary, func(v connectors.Value) connectors.Value { return v }},
}

func timeText(v connectors.Value) connectors.Value {
	return connectors.Text(lakeformat.FormatTimeOfDay(v.Int))
}

func uuidText(v connectors.Value) connectors.Value {
	if len(v.Str) != len(uuid.UUID{}) { // Its writer has stored the text.
		return connectors.Text(v.Str)
	}
	return connectors.Text(uuid.UUID([]byte(v.Str)).String())
}

// partAt follows a path of positions. The indexes [2, 0] lead to the first member of the third column.
func partAt(parts []part, indexes []int) (p part) {
	for _, i := range indexes {
		p = parts[i]
		parts = p.parts
	}
	return p
}

// fields translates the columns of the table, or the members of a struct whose path is prefix.
func (t *Table) fields(prefix string, list []icebergField) (fields []schema.Field, parts []part, _ error) {
	for _, f := range list {
		physical := f.Name
		if t.isMapped {
			physical = nameInFiles(f.Name)
		}

		translator := fieldTranslator{table: t, name: prefix + f.Name, ids: map[string]int32{}}
		typ, p, err := translator.part(physical, f.ID, f.Type)
		if err != nil {
			return nil, nil, err
		}
		if p.substitute == nil {
			t.names[f.ID] = physical
		}

		metadata := translator.metadata(physical)
		if p.substitute == substitutes["time"] {
			metadata[lakeformat.ColumnTimeOfDay] = []byte("true")
		}
		fields = append(fields, schema.Field{Name: f.Name, Type: typ, Nullable: true, Metadata: metadata})
		parts = append(parts, p)
	}

	return fields, parts, nil
}

// nameInFiles returns the name that Iceberg's writers give a field in Parquet. It is valid in Avro too, so user-id becomes user_x2Did.
func nameInFiles(name string) string {
	var b strings.Builder
	for i, r := range name {
		switch {
		case r == '_' || unicode.IsLetter(r) || (i > 0 && unicode.IsDigit(r)):
			b.WriteRune(r)
		case unicode.IsDigit(r):
			b.WriteString("_" + string(r))
		default:
			fmt.Fprintf(&b, "_x%X", r)
		}
	}

	return b.String()
}

// fieldTranslator translates the type of one field.
type fieldTranslator struct {
	table *Table
	name  string
	// ids has the new IDs of the field, and of its elements, keys and values, by paths that begin with its name in files.
	ids map[string]int32
}

// metadata returns the metadata of column mapping.
func (f fieldTranslator) metadata(physical string) map[string]json.RawMessage {
	metadata := map[string]json.RawMessage{columnar.KeyColumnID: []byte(strconv.Itoa(int(f.ids[physical])))}
	metadata[columnar.KeyPhysicalName], _ = json.Marshal(physical) // It cannot fail for texts and numbers.

	delete(f.ids, physical)
	if len(f.ids) > 0 {
		metadata[columnar.KeyNestedIDs], _ = json.Marshal(f.ids)
	}
	return metadata
}

// part translates the field, or its part at a path.
func (f fieldTranslator) part(path string, id int32, raw json.RawMessage) (schema.Type, part, error) {
	f.ids[path] = id
	// The table lists the IDs that stay valid, so that a file with any other ID is rewritten. Table.fields fills in the names.
	f.table.names[id] = ""
	var name string
	if json.Unmarshal(raw, &name) == nil {
		return f.primitive(path, id, name)
	}

	var n struct {
		Type                string
		Fields              []icebergField
		Element, Key, Value json.RawMessage
		ElementID           int32 `json:"element-id"`
		KeyID               int32 `json:"key-id"`
		ValueID             int32 `json:"value-id"`
	}
	if err := json.Unmarshal(raw, &n); err != nil {
		return schema.Type{}, part{}, fmt.Errorf("column %s: %w", f.name, err)
	}

	switch n.Type {
	case "list":
		elementType, element, err := f.part(path+".element", n.ElementID, n.Element)
		return schema.ArrayOf(elementType), part{id: id, parts: []part{element}}, err
	case "map":
		keyType, key, keyErr := f.part(path+".key", n.KeyID, n.Key)
		valueType, value, valueErr := f.part(path+".value", n.ValueID, n.Value)
		return schema.MapOf(keyType, valueType), part{id: id, parts: []part{key, value}}, cmp.Or(keyErr, valueErr)
	}

	fields, members, err := f.table.fields(f.name+".", n.Fields)
	return schema.StructOf(fields...), part{id: id, parts: members}, err
}

var deltaNames = map[string]string{"int": "integer", "timestamptz": "timestamp", "timestamp": "timestamp_ntz"}

func (f fieldTranslator) primitive(path string, id int32, name string) (schema.Type, part, error) {
	family, _, _ := strings.Cut(name, "[")
	if s := substitutes[family]; s != nil { // Iceberg allows another type only under a new ID.
		t := f.table
		t.LastColumnID++
		f.ids[path] = int32(t.LastColumnID)
		delete(t.names, id)

		typ := schema.Of(s.written)
		difference := fmt.Sprintf("The type %s in the column %s becomes %s, because Delta lacks it.", name, f.name, typ)
		if family == "time" {
			difference += " Old values and new numbers are written like 09:30:00.5, but new text keeps its own spelling."
		}

		t.Differences = append(t.Differences, difference)
		return typ, part{id: id, substitute: s}, nil
	}

	typ, err := schema.ParsePrimitive(strings.ReplaceAll(cmp.Or(deltaNames[name], name), " ", ""))
	if err != nil {
		return typ, part{}, unsupportedf("Delta has no type %s: drop the column %s, or replace it with a string", name, f.name)
	}
	return typ, part{id: id}, nil
}

// Leaf is a column or a member of a struct that has one plain value in each row. Statistics count the values of these.
type Leaf struct {
	// Name is its dotted path. Physical has the names in files, and Indexes the positions, from the column down.
	Name     string
	Physical []string
	Indexes  []int
	Type     schema.Type
}

// Leaves returns the leaves of some fields, in their order. The columns id, address struct<city, zip> and tags array<string> have the
// leaves id, address.city and address.zip.
func Leaves(fields []schema.Field) (leaves []Leaf) {
	for i := range fields {
		f := &fields[i]
		physical := columnar.PhysicalName(f, columnar.MapName)
		// The kinds before Array are those that are not nested.
		if f.Type.Kind < schema.Array {
			leaves = append(leaves, Leaf{Name: f.Name, Physical: []string{physical}, Indexes: []int{i}, Type: f.Type})
		}

		for _, member := range Leaves(f.Type.Fields) {
			member.Name = f.Name + "." + member.Name
			member.Physical = slices.Insert(member.Physical, 0, physical)
			member.Indexes = slices.Insert(member.Indexes, 0, i)
			leaves = append(leaves, member)
		}
	}

	return leaves
}

// In returns the value of the leaf, given that of its column.
func (l Leaf) In(column connectors.Value) connectors.Value {
	v := column
	for _, i := range l.Indexes[1:] {
		if v.State == connectors.Present {
			v = v.Kids()[i]
		}
	}
	return v
}
