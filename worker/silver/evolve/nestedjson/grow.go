package nestedjson

import (
	"maps"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/jsontext"
)

// A declared part never changes. One that the current value has created (isNew) is in no file yet, so it may change even if existing ones
// must not. The Notes record the declared types and the lists that have only been empty, by paths such as address.zip.

const (
	// maxDepth is the number of objects and arrays within each other that become structs and lists. Deeper ones stay text.
	maxDepth = 16
	// maxDigits is the precision of the widest decimal.
	maxDigits = 38
	// placeholder is the member of a struct whose first object had no others, since a file cannot store a struct without members.
	placeholder = "_empty"
)

// Rules say how a type may grow.
type Rules struct {
	// Room is the number of scalar members that may be added.
	Room int
	// Adds reports whether existing structs may get members.
	Adds bool
	// Widens reports whether an existing long may become a double.
	Widens bool
	// Retypes reports whether an existing list may take the type of its first element. Otherwise it remains a list of strings.
	Retypes bool
	// Declared has the entries of silver.columns.types for the column, by the paths of Notes.
	Declared map[string]string
}

// growth is the work of Infer or Grow on one value.
type growth struct {
	Rules
	notes Notes
}

// Infer returns the type and the notes of a new column. text is its first value, which must be valid JSON unless the type is declared.
func Infer(text string, rules Rules) (schema.Type, Notes) {
	g := growth{Rules: rules}
	root := g.newField(text, "", 0)
	return g.finish(root, text)
}

// Grow returns the type and the notes that the column needs for a further value, which must be valid JSON. Members keep their places.
//
// For example, {"b": "x", "a": 1.5} turns struct<a: long> into struct<a: double, b: string>, if the rules allow both changes.
func (l *Layout) Grow(text string, rules Rules) (schema.Type, Notes) {
	g := growth{Rules: rules, notes: Notes{Declared: maps.Clone(l.notes.Declared)}}
	return g.finish(l.notes.compileField(l.typ, ""), text)
}

func (g *growth) finish(root *part, text string) (schema.Type, Notes) {
	g.grow(root, strings.TrimSpace(text), "", 0)
	t := g.typeOf(root, "")
	return t, g.notes
}

// newField returns the part for a new column or member, without its own members.
func (g *growth) newField(raw, path string, depth int) *part {
	declared, ok := declaredAt(g.Declared, path)
	if !ok {
		return newPart(raw, depth)
	}

	if g.notes.Declared == nil {
		g.notes.Declared = map[string]string{}
	}
	g.notes.Declared[path] = declared.TypeText()
	return compileDeclared(declared)
}

// newPart returns a part of the type that a value has, without its members and elements.
func newPart(raw string, depth int) *part {
	t := typeOfValue(raw)
	if t.Kind >= schema.Array && depth >= maxDepth {
		t = schema.Of(schema.String)
	}

	p := &part{kind: t.Kind, isNew: true}
	p.scalar.Type = t
	if t.Kind == schema.Array {
		p.elem = newPart(`""`, depth+1)
		p.elem.guessed = true
	}
	return p
}

// typeOfValue returns the type of a scalar that is not null, as a column would get it. Of an object or array, it only returns the kind.
func typeOfValue(raw string) schema.Type {
	switch raw[0] {
	case '{':
		return schema.Of(schema.Struct)
	case '[':
		return schema.Of(schema.Array)
	case '"':
		return schema.Of(schema.String)
	case 't', 'f':
		return schema.Of(schema.Boolean)
	}

	// 1.5 is a double, 15 a long, and an integer of 20 digits a decimal. A number that is too large for those, such as 1e999, stays text.
	isInteger := !strings.ContainsAny(raw, ".eE")
	if _, err := strconv.ParseFloat(raw, 64); err == nil && !isInteger {
		return schema.Of(schema.Double)
	}
	if _, err := strconv.ParseInt(raw, 10, 64); err == nil {
		return schema.Of(schema.Long)
	}
	if isInteger && len(strings.TrimPrefix(raw, "-")) <= maxDigits {
		return schema.DecimalOf(maxDigits, 0)
	}
	return schema.Of(schema.String)
}

// grow changes a part so that it holds a value, as far as the rules allow.
func (g *growth) grow(p *part, raw, path string, depth int) {
	switch {
	case p.declared:
	case p.kind == schema.Struct && raw[0] == '{':
		g.growStruct(p, raw, path, depth)
	case p.kind == schema.Array && raw[0] == '[':
		g.growList(p, raw, path, depth)
	case p.kind != schema.Long || p.large:
	case p.check(raw).Has(FirstLarge):
		p.large = true
	case (g.Widens || p.isNew) && p.check(raw).Has(Fraction) && typeOfValue(raw).Kind == schema.Double:
		p.kind = schema.Double
		p.scalar.Type = schema.Of(schema.Double)
	}
}

func (g *growth) growStruct(p *part, object, path string, depth int) {
	for quoted, raw := range jsontext.Members(object) {
		if raw == "null" {
			continue
		}

		name := strings.Clone(jsontext.Unquote(quoted))
		if p.find(name) < 0 {
			if !g.takeRoom(p) {
				continue
			}
			p.add(name, g.newField(raw, join(path, name), depth+1))
		}
		g.grow(p.members[p.find(name)], raw, join(path, name), depth+1)
	}
}

// takeRoom reports whether a struct may get another member, and counts it. The first one is free, since a struct with one scalar member
// takes one column in a file, and that was counted when the struct was added.
func (g *growth) takeRoom(p *part) bool {
	if len(p.members) == 0 {
		return true
	}
	if g.Room <= 0 || !(g.Adds || p.isNew) {
		return false
	}
	g.Room--
	return true
}

func (g *growth) growList(p *part, array, path string, depth int) {
	for _, raw := range jsontext.Members(array) {
		if raw == "null" {
			continue
		}

		// A list that has only been empty is guessed to have strings. Its first elements settle the type: [1, 2] makes it a list of longs,
		// and [1, "a"] leaves the strings, which can store both.
		if p.elem.guessed {
			p.elem.guessed = false
			if (g.Retypes || p.elem.isNew) && !isMixed(array) {
				p.elem = newPart(raw, depth+1)
			}
		}
		g.grow(p.elem, raw, path, depth+1)
	}
}

// isMixed reports whether the elements of an array have several types. Longs and doubles count as one.
func isMixed(array string) bool {
	first := schema.Void
	for _, raw := range jsontext.Members(array) {
		if raw == "null" {
			continue
		}

		kind := typeOfValue(raw).Kind
		if kind == schema.Double {
			kind = schema.Long
		}
		if first != schema.Void && kind != first {
			return true
		}
		first = kind
	}

	return false
}

// typeOf returns the type of a part, and notes the lists whose elements are still guessed.
func (g *growth) typeOf(p *part, path string) schema.Type {
	switch p.kind {
	case schema.Array:
		return schema.ArrayOf(g.typeOf(p.elem, path))
	case schema.Map:
		return schema.MapOf(schema.Of(schema.String), g.typeOf(p.elem, path))
	case schema.Struct:
		if len(p.members) == 0 {
			return schema.StructOf(schema.Field{Name: placeholder, Type: schema.Of(schema.Boolean), Nullable: true})
		}

		fields := make([]schema.Field, len(p.members))
		for i, name := range p.names {
			fields[i] = schema.Field{Name: name, Type: g.typeOf(p.members[i], join(path, name)), Nullable: true}
		}
		return schema.StructOf(fields...)
	}

	if p.guessed {
		g.notes.Guessed = append(g.notes.Guessed, path)
	}
	if p.large {
		g.notes.Large = append(g.notes.Large, path)
	}
	return p.scalar.Type
}
