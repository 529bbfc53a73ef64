package smt

import (
	"regexp"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// This file has the entries of silver.columns.types that declare a struct, a list or a map, and those for the members of JSON objects. A
// chain only attaches them to the column, whose values stay JSON text for expressions and masks. The table converts them.

// maxTypeDepth limits the nested types within a declared type.
const maxTypeDepth = 16

// nestedType matches the colon of an entry with a nested type.
var nestedType = regexp.MustCompile(`(?i):\s*(struct|array|list|map)\s*<`)

// splitEntries splits silver.columns.types at the commas that are not within a type.
func splitEntries(text string) (entries []string) {
	isOpen := false
	for _, piece := range typeEntry.FindAllString(text, -1) {
		if isOpen {
			entries[len(entries)-1] += "," + piece
		} else {
			entries = append(entries, piece)
		}

		last := entries[len(entries)-1]
		typeText := last[typeColon(last)+1:]
		isOpen = nestedType.MatchString(last) && strings.Count(typeText, "<") > strings.Count(typeText, ">")
	}

	return entries
}

// typeColon returns the index of the colon between the column and the type of an entry, or -1.
func typeColon(entry string) int {
	if at := nestedType.FindStringIndex(entry); at != nil {
		return at[0]
	}
	return strings.LastIndexByte(entry, ':')
}

func (t ColumnType) isNested() bool { return t.Type.Kind >= schema.Array }

// TypeText returns the type as the entry spells it.
func (t ColumnType) TypeText() string { return strings.TrimSpace(t.Text[typeColon(t.Text)+1:]) }

// Convert converts a present scalar from JSON without a schema to the type, and reports whether it fits.
func (t ColumnType) Convert(v connectors.Value) (connectors.Value, bool) {
	return t.convert(v, true, false)
}

// parseScalar parses the name of a type that is not nested. It must be in lower case and without spaces.
func parseScalar(name string) (schema.Type, bool) {
	if usual, ok := typeNames[name]; ok {
		name = usual
	}
	t, err := schema.ParsePrimitive(name)
	return t, err == nil && name != "decimal" && t.Kind != schema.Void && t.Kind != schema.Variant
}

// parseNested parses a type in the notation of Spark, such as struct<id:long,tags:array<string>>. The keys of a map must be strings.
func parseNested(text string, depth int) (schema.Type, bool) {
	kind, inner, isNested := strings.Cut(strings.TrimSpace(text), "<")
	if !isNested {
		return parseScalar(strings.ToLower(strings.ReplaceAll(kind, " ", "")))
	}
	inner, isClosed := strings.CutSuffix(inner, ">")
	if !isClosed || depth >= maxTypeDepth {
		return schema.Type{}, false
	}

	switch strings.ToLower(strings.TrimSpace(kind)) {
	case "array", "list":
		elem, ok := parseNested(inner, depth+1)
		return schema.ArrayOf(elem), ok
	case "map":
		keyText, valueText, _ := strings.Cut(inner, ",")
		key, _ := parseNested(keyText, depth+1)
		value, ok := parseNested(valueText, depth+1)
		return schema.MapOf(key, value), ok && key.Kind == schema.String
	case "struct":
		return parseMembers(inner, depth+1)
	}

	return schema.Type{}, false
}

func parseMembers(text string, depth int) (schema.Type, bool) {
	var members schema.Schema
	for _, entry := range splitEntries(text) {
		at := typeColon(entry)
		name := strings.Trim(strings.TrimSpace(entry[:max(at, 0)]), "`")
		t, ok := parseNested(entry[at+1:], depth)
		if !ok || name == "" || members.IndexFold(name) >= 0 {
			return schema.Type{}, false
		}
		members.Fields = append(members.Fields, schema.Field{Name: name, Type: t, Nullable: true})
	}

	return schema.StructOf(members.Fields...), len(members.Fields) > 0
}

// asJSON returns the conversion of a column to the JSON text from which the table reads a nested type. It is nil if there is nothing to do.
func asJSON(from *schema.Type) *conversion {
	if from == nil || from.Kind == schema.String {
		return nil
	}
	return &conversion{
		to: schema.Of(schema.String),
		do: func(_ *connectors.Change, v connectors.Value) (connectors.Value, error) {
			return connectors.Text(plainText(v, from)), nil
		},
	}
}

// declaringJSONTypes returns the step that attaches the declared types to each column of JSON text. It changes only a row's shape, the list
// of its columns, and does the work once for each shape.
func declaringJSONTypes(types []ColumnType, table string, masks []string) editor {
	var known plans[*connectors.Shape]
	derive := func(old *connectors.Shape) (*connectors.Shape, error) {
		s := old
		for i, name := range old.Names {
			found := jsonTypesOf(types, table, masks, old, i)
			if len(found) == 0 {
				continue
			}

			if s == old {
				s = copyShape(old)
			}
			d := s.Declared[name]
			d.JSONTypes = found
			declare(s, name, d)
		}

		return s, nil
	}

	return func(_ *connectors.Change, r connectors.Row) (_ connectors.Row, err error) {
		r.Shape, err = known.get(r.Shape, derive)
		return r, err
	}
}

// jsonTypesOf returns Declaration.JSONTypes for column i of s. A masked member is a string, whatever type it has before the mask.
//
// The result has the types by their paths within the column. The entry address.zip:long gives the column address {"zip": "long"}. The empty
// path stands for the column itself.
func jsonTypesOf(types []ColumnType, table string, masks []string, s *connectors.Shape, i int) map[string]string {
	if from := typeAt(s, i); from != nil && from.Kind != schema.String {
		return nil
	}

	found := map[string]string{}
	if t, ok := entryOfColumn(types, table, s, i); ok && t.isNested() {
		found[""] = t.TypeText()
	}

	for _, t := range types {
		path := inTable(t.Column, table)
		// Skip an entry for a whole source type, such as type(numeric), and one for a real column with dots in its name. A lifted column is
		// only a copy of the member, so the member still gets the type.
		if t.From != "" || hasName(masks, path) || (s.Index(path) >= 0 && !s.Declared[path].Lifted) {
			continue
		}
		// Any dot in the path may be the one that ends the column's name, or a former name of it.
		for head, rest := range splits(path) {
			if rest != "" && means(head, s, i) {
				found[rest] = t.TypeText()
			}
		}
	}

	return found
}

// HasNestedType reports whether a value of silver.columns.types declares a struct, a list or a map.
func HasNestedType(setting string) bool { return nestedType.MatchString(setting) }
