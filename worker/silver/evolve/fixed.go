package evolve

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
)

// A table that continues another writer's keeps the types that its queries know. Values without a schema are converted to them as if
// silver.columns.types declared them, so that a JSON number does not widen an integer column, and a text becomes a timestamp.

// MetaFixed is the field metadata key that marks such a column.
const MetaFixed = lakeformat.ColumnFixed

// IsFixed reports whether values without a schema never change the type of a column.
func (c *Columns) IsFixed(col int) bool {
	return c.Schema.Fields[c.Source[col].At].Metadata[MetaFixed] != nil
}

// fixedInOtherCase returns the fixed column that takes the values of a column of sh whose name differs from it only in case, or -1.
//
// USERNAME goes to the column userName unless an event has both, which adds a column for it. Events with USERNAME alone must still go to
// userName then. Otherwise a rebuild, which may begin with both columns, would move the earlier values.
func (c *Columns) fixedInOtherCase(col int, sh *connectors.Shape) int {
	// sh lists the fields of an event. Source is a column's name in events, and Name that in the table, which differs after such a clash.
	own := &c.Source[col]
	if own.Name == own.Source || c.IsFixed(col) || !c.ignoresCase(own.Source) || !c.wanted(own.Source, false, sh) {
		return -1
	}

	for k := range c.Source {
		if other := c.Source[k].Source; c.IsFixed(k) && strings.EqualFold(other, own.Source) && sh.Index(other) < 0 {
			return k
		}
	}
	return -1
}

// Begin returns the Columns of a table that does not exist yet, and will begin with some fields.
func Begin(fields []schema.Field, p Policy) *Columns {
	c := New(schema.Schema{Fields: fields}, p)
	c.fresh = true
	c.mapColumns()
	return c
}

// Fix returns s with the marks that keep its types, except in some columns. Its structs can still gain members.
func Fix(s schema.Schema, except []string) schema.Schema {
	s.Fields = slices.Clone(s.Fields)
	for i := range s.Fields {
		f := &s.Fields[i]
		if slices.ContainsFunc(except, func(name string) bool { return strings.EqualFold(name, f.Name) }) {
			continue
		}

		setMeta(f, MetaFixed, true)
		if f.Type.Kind < schema.Array {
			continue
		}

		// The kinds from Array on are nested. Their members keep their types through declarations in the column's metadata.
		notes := nestedjson.Notes{Declared: map[string]string{}}
		declare(notes.Declared, "", SourceType(f.Type))
		setMeta(f, MetaJSON, notes)
	}

	return s
}

// declare declares the type of the member at a path, or those of its own members if it is a struct or a list of structs.
func declare(declared map[string]string, path string, t schema.Type) {
	inner := t
	for inner.Kind == schema.Array {
		inner = *inner.Elem
	}

	if inner.Kind != schema.Struct && inner.Kind != schema.String {
		declared[path] = t.String()
	}
	for _, f := range inner.Fields {
		declare(declared, strings.TrimPrefix(path+"."+f.Name, "."), f.Type)
	}
}

// RememberNames returns fields that record their names as those of the source, which their physical names then need not be.
func RememberNames(fields []schema.Field) []schema.Field {
	fields = slices.Clone(fields)
	for i := range fields {
		remember(&fields[i], fields[i].Name)
		fields[i].Type = rememberMembers(fields[i].Type)
	}
	return fields
}

func rememberMembers(t schema.Type) schema.Type {
	if t.Elem != nil {
		t.Elem = new(rememberMembers(*t.Elem))
	}
	t.Fields = RememberNames(t.Fields)
	return t
}
