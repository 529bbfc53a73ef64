// Package nestedjson stores JSON objects and arrays as structs, lists and maps.
//
// Such values stay text until they reach a table. Only that knows whether its column is text or nested, and which members it has. A Layout
// describes such a column. Grow derives the type that a further value needs, and Read converts a value to the current type.
//
// Rows do not depend on batches (D7), because a type only grows in the order of the events, and a stored value is always what Read returns
// for the current type. A new member is NULL in older rows, none of which had it. Any other change rewrites the rows, and reads their
// rescued texts again.
//
// A Layout is a tree of *parts*: the column, its members and their elements. A part is *declared* if silver.columns.types has chosen its
// type, which then never grows.
package nestedjson

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/jsontext"
)

// Notes has what the type of a column does not show. Its paths join the names of members with dots, and pass through lists. The path of the
// column itself is empty. Tables store it as JSON.
type Notes struct {
	// Declared has the types that silver.columns.types has chosen, as they are written there.
	Declared map[string]string `json:"declared,omitempty"`
	// Guessed has the lists that have had no elements so far. They are lists of strings until they get one.
	Guessed []string `json:"guessed,omitempty"`
	// Large has the longs that have had a value which a double may not hold. They never become doubles.
	Large []string `json:"large,omitempty"`
}

// Layout is the type of a nested column, prepared for reading JSON. It never changes.
type Layout struct {
	typ   schema.Type
	notes Notes
	root  *part
}

// part is the column, or one of its members or elements.
type part struct {
	kind schema.Kind
	// scalar has the type of a part that has no parts of its own.
	scalar smt.ColumnType
	// elem is the element of a list, or the value of a map.
	elem *part

	// The members of a struct.
	names   []string
	members []*part
	index   map[string]int
	// prefixes has what precedes the value of each member in compact JSON, as in "name":.
	prefixes []string

	// declared reports whether silver.columns.types has chosen the type, which then never grows.
	declared bool
	// guessed reports whether the part is the element of a list in Notes.Guessed.
	guessed bool
	// large reports whether the part is in Notes.Large.
	large bool
	// isNew reports whether the value that Grow is looking at has created the part.
	isNew bool
}

// New returns the layout of a column. The members of t must have the names that they have in the JSON.
func New(t schema.Type, notes Notes) *Layout {
	return &Layout{typ: t, notes: notes, root: notes.compileField(t, "")}
}

// Type returns the type that New was given.
func (l *Layout) Type() schema.Type { return l.typ }

// Notes returns the notes that New was given.
func (l *Layout) Notes() Notes { return l.notes }

// compileField returns the part for the column or a member.
func (n Notes) compileField(t schema.Type, path string) *part {
	declared, ok := declaredAt(n.Declared, path)
	if ok && declared.Type.Equal(t) {
		return compileDeclared(declared)
	}
	return n.compile(t, path)
}

func (n Notes) compile(t schema.Type, path string) *part {
	p := &part{kind: t.Kind}
	switch t.Kind {
	case schema.Struct:
		for _, f := range t.Fields {
			p.add(f.Name, n.compileField(f.Type, join(path, f.Name)))
		}
	case schema.Array, schema.Map:
		p.elem = n.compile(*t.Elem, path)
	default:
		p.scalar.Type = t
		p.guessed = t.Kind == schema.String && slices.Contains(n.Guessed, path)
		p.large = t.Kind == schema.Long && slices.Contains(n.Large, path)
	}

	return p
}

func compileDeclared(t smt.ColumnType) *part {
	p := &part{kind: t.Type.Kind, declared: true}
	switch p.kind {
	case schema.Struct:
		for _, f := range t.Type.Fields {
			p.add(f.Name, compileDeclared(smt.ColumnType{Type: f.Type}))
		}
	case schema.Array, schema.Map:
		p.elem = compileDeclared(smt.ColumnType{Type: *t.Type.Elem})
	default:
		p.scalar = t
	}

	return p
}

// declaredAt returns the type that is declared for a path. As in all settings, case does not matter unless the exact name is there.
func declaredAt(declared map[string]string, path string) (smt.ColumnType, bool) {
	found, ok := path, declared[path] != ""
	for other := range declared {
		if declared[path] == "" && strings.EqualFold(other, path) && (!ok || other < found) {
			found, ok = other, true
		}
	}
	if !ok {
		return smt.ColumnType{}, false
	}

	types, err := smt.ParseTypes("member:" + declared[found])
	if err != nil {
		return smt.ColumnType{}, false
	}
	if len(types) != 1 {
		return smt.ColumnType{}, false
	}
	return types[0], true
}

func join(path, name string) string {
	if path == "" && name != "" {
		return name
	}
	return path + "." + name
}

func (p *part) add(name string, member *part) {
	if p.index == nil {
		p.index = map[string]int{}
	}
	p.index[name] = len(p.members)
	p.names = append(p.names, name)
	p.members = append(p.members, member)
	p.prefixes = append(p.prefixes, string(jsontext.AppendString(nil, name))+":")
}

// find returns the index of a member, or -1. Names that differ in case are different members, unless the struct is declared.
func (p *part) find(name string) int {
	if i, ok := p.index[name]; ok {
		return i
	}
	if !p.declared {
		return -1
	}
	return slices.IndexFunc(p.names, func(other string) bool { return strings.EqualFold(other, name) })
}

// Differs returns the type of the member at a path, and reports whether the column has that member without its declared type.
func (l *Layout) Differs(path string, declared smt.ColumnType) (schema.Type, bool) {
	t, ok := memberType(l.typ, "", path)
	applied, wasDeclared := declaredAt(l.notes.Declared, path)
	hasOtherUnit := wasDeclared && t.Kind < schema.Array && !strings.EqualFold(applied.TypeText(), declared.TypeText()) &&
		(t.Kind == schema.Timestamp || t.Kind == schema.TimestampNTZ)
	return t, ok && (!t.Equal(declared.Type) || hasOtherUnit)
}

// memberType searches t, which is at a path, for the member at another one.
func memberType(t schema.Type, at, path string) (schema.Type, bool) {
	for t.Kind == schema.Array {
		t = *t.Elem
	}

	for _, f := range t.Fields {
		if strings.EqualFold(join(at, f.Name), path) {
			return f.Type, true
		}
		if found, ok := memberType(f.Type, join(at, f.Name), path); ok {
			return found, true
		}
	}
	return schema.Type{}, false
}
