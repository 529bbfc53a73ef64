// Package scrub removes the values of a column from Kafka records, decoded rows and JSON texts, and single events from records that have
// several. It does no I/O of its own.
//
// A value is replaced with NULL, and its member stays. So schemas remain true, and silver sees no change of the source's columns.
package scrub

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/spelling"
)

// Column describes the values to remove. It is stored in the lake.
type Column struct {
	// Names are all names of the column. A dotted name is also the path of a nested member.
	Names []string `json:"names"`
	// Separator joins the names of nested members if a connector flattens them. It may be empty.
	Separator string `json:"separator,omitempty"`
	// Tables are the source tables that have the column, as TableName returns them. It is empty if the topic has no others.
	Tables []string `json:"tables,omitempty"`
}

// TableName returns the name of a source table for Column.Tables.
func TableName(s *connectors.Source) string { return s.DB + "/" + s.Schema + "/" + s.Table }

// SourceOf returns the source table that a result of TableName names.
func SourceOf(name string) *connectors.Source {
	s := &connectors.Source{}
	s.DB, name, _ = strings.Cut(name, "/")
	s.Schema, s.Table, _ = strings.Cut(name, "/")
	return s
}

// path is a name of a column, or what remains of it below some member.
type path struct{ text, separator string }

func (c *Column) paths() []path {
	paths := make([]path, len(c.Names))
	for i, name := range c.Names {
		paths[i] = path{name, c.Separator}
	}
	return paths
}

// withoutIndexes returns a dotted name without the positions in arrays, which MongoDB's updates contain.
func withoutIndexes(name string) string {
	if !strings.Contains(name, ".") {
		return name
	}
	isIndex := func(segment string) bool { return strings.Trim(segment, "0123456789") == "" }
	return strings.Join(slices.DeleteFunc(strings.Split(name, "."), isIndex), ".")
}

// mayTouch reports false if the first letters show that the path neither covers a member nor leads into it. That is so for most members.
func (p path) mayTouch(name string) bool {
	a, b := initial(name), initial(p.text)
	return a == b || a == 0 || b == 0
}

// initial returns the first character of a name in lower case, or 0 if another spelling of the name may begin differently.
func initial(name string) byte {
	const lowerCase = 'a' - 'A'
	if name != "" && name[0]|lowerCase >= 'a' && name[0]|lowerCase <= 'z' {
		return name[0] | lowerCase
	}
	if strings.HasPrefix(name, "__") { // A single underscore may begin an escape.
		return '_'
	}
	return 0
}

// touches reports whether the path covers a member or leads into it.
func (p path) touches(name string, siblings []string) bool {
	_, leadsInto := p.below(name, siblings)
	return leadsInto || p.covers(name, siblings)
}

// covers reports whether the whole value of a member belongs to the path. As in settings, case does not matter unless a sibling has
// exactly the path's name.
func (p path) covers(name string, siblings []string) bool {
	_, isInside := spelling.Within(withoutIndexes(name), p.text)
	if name == p.text {
		return isInside || slices.Contains(siblings, p.text)
	}
	return isInside && !slices.Contains(siblings, p.text)
}

// below returns the rest of the path if it leads into a member.
func (p path) below(name string, siblings []string) (rest path, ok bool) {
	name = withoutIndexes(name)
	rest = p
	rest.text, ok = spelling.CutPrefix(p.text, name+".")
	if !ok && p.separator != "" {
		rest.text, ok = spelling.CutPrefix(p.text, name+p.separator)
	}
	return rest, ok && !slices.Contains(siblings, p.text)
}

// inJSON returns an object without the values at the path. It also looks into arrays, and into strings that contain JSON.
func (p path) inJSON(value string) string {
	if !strings.HasPrefix(value, "{") {
		return editInner(value, p.inJSON)
	}
	return inObject(value, p)
}

// inObject returns an object without the values at some paths. It reads the members once for all of them.
func inObject(object string, paths ...path) string {
	parts, _ := appendParts(make([]part, 0, usualParts), object)
	names := make([]string, 0, usualParts)
	for i := range parts {
		names = append(names, parts[i].name)
	}

	return replaceParts(object, parts, func(name, member string) string {
		for _, p := range paths {
			if p.mayTouch(name) {
				member = p.inMember(name, names, member)
			}
		}
		return member
	})
}

func (p path) inMember(name string, siblings []string, value string) string {
	if p.covers(name, siblings) {
		return null
	}
	if rest, ok := p.below(name, siblings); ok {
		return rest.inJSON(value)
	}
	return value
}

// anywhere is like inJSON, but looks for the path in the objects at every depth.
func (p path) anywhere(value string) string {
	return editMembers(p.inJSON(value), func(_, member string) string { return p.anywhere(member) })
}

func (p path) inField(name string, siblings []string, t schema.Type, v connectors.Value) connectors.Value {
	if v.State != connectors.Present {
		return v
	}
	if p.covers(name, siblings) {
		return connectors.NullValue()
	}
	if rest, ok := p.below(name, siblings); ok {
		return rest.inValue(t, v)
	}
	return v
}

// inValue is like inJSON for a decoded value.
func (p path) inValue(t schema.Type, v connectors.Value) connectors.Value {
	if v.State != connectors.Present {
		return v
	}

	kids := slices.Clone(v.Kids())
	switch {
	case v.Kind == schema.String:
		v.Str = editValues(v.Str, p.inJSON)
		return v
	case v.Kind == schema.Struct:
		var names []string
		for _, f := range t.Fields {
			names = append(names, f.Name)
		}
		for i := range min(len(kids), len(names)) {
			kids[i] = p.inField(names[i], names, t.Fields[i].Type, kids[i])
		}
	case v.Kind == schema.Array && t.Elem != nil:
		for i := range kids {
			kids[i] = p.inValue(*t.Elem, kids[i])
		}
	case v.Kind == schema.Map && t.Elem != nil:
		for i := 0; i+1 < len(kids); i += 2 {
			kids[i+1] = p.inField(kids[i].Str, nil, *t.Elem, kids[i+1])
		}
	default:
		return v
	}

	return connectors.Nested(v.Kind, kids)
}

// Touches reports whether a column of a row is c, or may contain it. siblings are the names of all columns of the row.
func (c *Column) Touches(name string, siblings []string) bool {
	return slices.ContainsFunc(c.paths(), func(p path) bool { return p.touches(name, siblings) })
}

// Covers reports whether all values of a column or nested member belong to c.
func (c *Column) Covers(name string) bool {
	return slices.ContainsFunc(c.paths(), func(p path) bool { return p.covers(name, nil) })
}

// Has reports whether the JSON of a row has a column. A member at the top counts even if it is NULL, since other rows may have a value.
func Has(row, column string) bool {
	parts, _ := partsOf(row)
	return slices.ContainsFunc(parts, func(p part) bool { return p.name == column }) || (path{text: column}).inJSON(row) != row
}

// FromValue returns the value of a row's column without the values of c, and reports whether it had any.
func (c *Column) FromValue(name string, siblings []string, t schema.Type, v connectors.Value) (_ connectors.Value, had bool) {
	out := v
	for _, p := range c.paths() {
		out = p.inField(name, siblings, t, out)
	}
	return out, !out.Equal(v)
}

// FromJSON is like FromValue for a value that is given as JSON. It returns "" if nothing of the value remains.
func (c *Column) FromJSON(name string, siblings []string, value string) string {
	for _, p := range c.paths() {
		if p.covers(name, siblings) {
			return ""
		}
		value = p.inMember(name, siblings, value)
	}
	return value
}

// typeAt returns the declared type of a row's column, or the zero Type.
func typeAt(row connectors.Row, i int) schema.Type {
	if row.Shape.Types == nil {
		return schema.Type{}
	}
	return row.Shape.Types[i]
}

// In reports whether a row, which may be zero, contains a value of the column.
func (c *Column) In(row connectors.Row) bool {
	if row.IsZero() {
		return false
	}

	paths := c.paths()
	for i, name := range row.Shape.Names {
		if !slices.ContainsFunc(paths, func(p path) bool { return p.mayTouch(name) }) {
			continue
		}
		if _, had := c.FromValue(name, row.Shape.Names, typeAt(row, i), row.Values[i]); had {
			return true
		}
	}

	return false
}
