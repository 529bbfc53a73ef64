package silver

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/evolve"
)

// A struct of a continued table stays a struct when a rebuild hides one of its members or gives it a type. The rows cannot ensure that,
// since a JSON object becomes text by default. So the rebuild begins with the old type, in which only that member is changed: with a mask
// for user.age, struct<age: long, born: date> becomes struct<age: string, born: date>.

// memberRules are the properties that may change the members of a column.
type memberRules struct {
	masked, excluded []string
	types            []smt.ColumnType
}

// isMemberOf reports whether a path lies within a nested column.
func isMemberOf(path string, column *schema.Field) bool {
	_, isInside := spelling.CutPrefix(path, columnar.SourceName(column)+".")
	return isInside && column.Type.Kind >= schema.Array
}

// apply returns a column with the members that the rules give it. It reports false if all of them are excluded.
func (r memberRules) apply(column schema.Field) (_ schema.Field, hasMembers bool) {
	// Only a nested column that is filled from JSON text has a layout. Its notes, kept in the column's metadata, have the declared types.
	layout := evolve.LayoutOf(&column)
	if layout == nil {
		return column, true
	}

	notes := layout.Notes()
	edit := memberEdit{memberRules: r, column: columnar.SourceName(&column), declared: map[string]string{}}
	maps.Copy(edit.declared, notes.Declared)
	column.Type, hasMembers = edit.within(column.Type, "")

	notes.Declared = edit.declared
	text, _ := json.Marshal(notes) // It has only strings.
	column.Metadata = maps.Clone(column.Metadata)
	column.Metadata[evolve.MetaJSON] = json.RawMessage(columnar.TextJSON(string(text))) // Sluice's metadata is JSON within a string.
	return column, hasMembers
}

// memberEdit applies memberRules to one column. Its paths begin below that column, and pass through lists.
type memberEdit struct {
	memberRules
	column string
	// declared has the types to which the members' JSON values are converted, by path.
	declared map[string]string
}

// within edits the members of a type, whose paths begin with prefix. It reports false for a struct that loses all of them.
func (e *memberEdit) within(t schema.Type, prefix string) (_ schema.Type, remains bool) {
	if t.Kind == schema.Array {
		element, remains := e.within(*t.Elem, prefix)
		t.Elem = &element
		return t, remains
	}
	if t.Kind != schema.Struct {
		return t, true
	}

	var members []schema.Field
	for _, old := range t.Fields {
		if member, remains := e.member(old, prefix+columnar.SourceName(&old)); remains {
			members = append(members, member)
		}
	}
	t.Fields = members
	return t, len(members) > 0
}

func (e *memberEdit) member(f schema.Field, path string) (_ schema.Field, remains bool) {
	isMeant := func(name string) bool { return strings.EqualFold(name, e.column+"."+path) }
	typed := slices.IndexFunc(e.types, func(t smt.ColumnType) bool { return isMeant(t.Column) })

	switch {
	case slices.ContainsFunc(e.excluded, isMeant):
		delete(e.declared, path)
		return f, false
	case slices.ContainsFunc(e.masked, isMeant):
		delete(e.declared, path)
		return retyped(f, schema.Of(schema.String)), true
	case typed >= 0:
		e.declared[path] = e.types[typed].TypeText()
		return retyped(f, e.types[typed].Type), true
	}

	f.Type, remains = e.within(f.Type, path+".")
	return f, remains
}

// retyped returns a member with a type. If that is new, the member loses its ID, which Iceberg catalogs know with the old type.
func retyped(f schema.Field, to schema.Type) schema.Field {
	if evolve.SourceType(f.Type).Equal(to) {
		return f
	}

	f.Type = to
	f.Nullable = true // A value that does not fit is rescued.
	return withoutMapping([]schema.Field{f})[0]
}
