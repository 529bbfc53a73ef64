package smt

import (
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/spelling"
)

// This file masks, excludes, selects and converts nested members in place. A path passes through arrays, and matches names in any case.
// Hiding fails closed: text that may contain an object, but is not valid JSON, is hidden as a whole. And a member is hidden even if a
// column has the name of its path.

// action is what a property does to the members that it names.
type action uint8

const (
	masking   action = iota
	excluding        // they are removed
	including        // all others are removed
	retyping         // only in structs, since JSON has no types
)

// noSelector stands for the index of a path where none has matched.
const noSelector = -1

// selector is the part of a path that has yet to be matched.
type selector struct {
	path int // index in memberEditor.paths
	rest string
}

// rewrite changes a value. A nil rewrite leaves it as it is.
type rewrite func(connectors.Value) connectors.Value

func (f rewrite) apply(v connectors.Value) connectors.Value {
	if f == nil || v.State != connectors.Present {
		return v
	}
	return f(v)
}

func toNull(connectors.Value) connectors.Value { return connectors.NullValue() }

// memberEditor applies an action to the members at some paths.
type memberEditor struct {
	action action
	// names is the property's whole list, and paths has those of them with dots.
	names, paths []string
	// delimiters replace the dots in the names of flattened members.
	delimiters []string
	keys       []string     // silver.keys
	hash       *hasher      // for masking
	types      []ColumnType // for retyping, by path
	// unwraps means that the paths begin within the first column (wrapped.go). They then include the names without dots.
	unwraps bool
	// keepsMasks means that the members may be masked already (stored.go).
	keepsMasks bool

	plans  plans[memberPlan]
	shapes variants

	// The state of the column that is being compiled or edited.
	change  *connectors.Change
	found   []byte   // by path, 1 if it has matched
	ids     []string // by path, while compiling
	rescued []string
}

// memberPlan has the columns of a shape that contain members.
type memberPlan struct {
	shape   *connectors.Shape
	columns []memberColumn
}

type memberColumn struct {
	at      int
	rewrite rewrite
	// found and ids are the matches in the column's type.
	found []byte
	ids   []string
}

func newMemberEditor(a action, names []string) *memberEditor {
	e := &memberEditor{action: a, names: names, paths: dotted(names)}
	e.found = make([]byte, len(e.paths))
	return e
}

func (e *memberEditor) mask(v connectors.Value) connectors.Value {
	return e.maskMember(member{value: v})
}

func (e *memberEditor) maskMember(m member) connectors.Value {
	if e.keepsMasks && isMask(m.value) {
		return m.value
	}
	return e.hash.member(m)
}

// narrow matches the name of a member. It returns the path that names the member itself or noSelector, and the selectors of members within.
func (e *memberEditor) narrow(selectors []selector, name string) (whole int, inner []selector) {
	whole = noSelector
	for _, s := range selectors {
		if spelling.Matches(s.rest, name) {
			whole = s.path
			e.found[s.path] = 1
		}
		for head, rest := range splits(s.rest) {
			if spelling.Matches(head, name) {
				inner = append(inner, selector{s.path, rest})
			}
		}
	}

	return whole, inner
}

// narrowField is narrow for the member of a struct, which stays hidden if a path has one of its former names.
func (e *memberEditor) narrowField(selectors []selector, f schema.Field) (whole int, inner []selector) {
	whole, inner = e.narrow(selectors, f.Name)
	if e.action != masking && e.action != excluding {
		return whole, inner
	}

	for _, name := range lakeformat.FormerFieldNames(f.Metadata) {
		formerWhole, formerInner := e.narrow(selectors, name)
		if whole == noSelector {
			whole = formerWhole
		}
		inner = append(inner, formerInner...)
	}

	return whole, inner
}

// removes reports whether the action removes a member, given the results of narrow.
func (e *memberEditor) removes(whole int, inner []selector) bool {
	if e.action == including {
		return whole == noSelector && len(inner) == 0
	}
	return e.action == excluding && whole != noSelector
}

// compileMember returns the new type of a member and the rewrite of its values, given the results of narrow. id identifies the member.
func (e *memberEditor) compileMember(t schema.Type, whole int, inner []selector, id string) (schema.Type, rewrite) {
	if whole != noSelector && e.ids != nil {
		e.ids[whole] = id
	}

	switch {
	case e.removes(whole, inner):
		return t, toNull
	case whole == noSelector && len(inner) > 0:
		return e.compile(t, inner, id)
	case whole == noSelector || e.action == including:
		return t, nil
	case e.action == masking:
		return schema.Of(schema.String), e.mask
	}

	x := e.types[whole].conversion(&t)
	if x == nil {
		return t, nil
	}

	return x.to, func(v connectors.Value) connectors.Value {
		out, err := x.do(e.change, v)
		if err != nil {
			e.rescued = append(e.rescued, e.paths[whole]+": "+x.rescue(v))
			return connectors.NullValue()
		}
		return out
	}
}

// compile returns the new type of a value that may contain members, and its rewrite.
func (e *memberEditor) compile(t schema.Type, selectors []selector, id string) (schema.Type, rewrite) {
	switch {
	case t.Kind == schema.Struct:
		return e.compileStruct(t, selectors, id)
	case t.Kind == schema.Array:
		elem, each := e.compile(*t.Elem, selectors, id)
		return schema.ArrayOf(elem), func(v connectors.Value) connectors.Value {
			kids := slices.Clone(v.Kids())
			for i := range kids {
				kids[i] = each.apply(kids[i])
			}
			return connectors.Nested(schema.Array, kids)
		}
	case e.action == retyping:
		return t, nil
	case t.Kind == schema.Map:
		return t, func(v connectors.Value) connectors.Value { return e.editMap(v, *t.Elem, selectors) }
	}

	return t, func(v connectors.Value) connectors.Value { return e.editScalar(v, selectors, 0) }
}

func (e *memberEditor) compileStruct(t schema.Type, selectors []selector, id string) (schema.Type, rewrite) {
	var fields []schema.Field
	var from []int
	var rewrites []rewrite
	for i, f := range t.Fields {
		whole, inner := e.narrowField(selectors, f)
		memberID := ""
		if own := lakeformat.FieldIDOf(f.Metadata); own != "" {
			memberID = id + own
		}

		to, edit := e.compileMember(f.Type, whole, inner, memberID)
		if !e.removes(whole, inner) {
			f.Type = to
			fields, from, rewrites = append(fields, f), append(from, i), append(rewrites, edit)
		}
	}

	if len(fields) == 0 { // No column can hold a struct without members.
		return t, toNull
	}

	return schema.StructOf(fields...), func(v connectors.Value) connectors.Value {
		if len(v.Kids()) != len(t.Fields) {
			return connectors.NullValue()
		}
		kids := make([]connectors.Value, len(from))
		for k, i := range from {
			kids[k] = rewrites[k].apply(v.Kids()[i])
		}
		return connectors.Nested(schema.Struct, kids)
	}
}

// editMap treats the keys of a map as the names of members. All values of a map have one type, so one that would get another is NULL.
func (e *memberEditor) editMap(v connectors.Value, elem schema.Type, selectors []selector) connectors.Value {
	var kids []connectors.Value
	for entry := range slices.Chunk(v.Kids(), 2) {
		whole, inner := e.narrow(selectors, plainText(entry[0], nil))
		if e.removes(whole, inner) {
			continue
		}
		to, edit := e.compileMember(elem, whole, inner, "")
		if !to.Equal(elem) {
			edit = toNull
		}
		kids = append(kids, entry[0], edit.apply(entry[1]))
	}

	return connectors.Nested(schema.Map, kids)
}

// editScalar edits a value that has no parts of its own, but may be a text with JSON.
func (e *memberEditor) editScalar(v connectors.Value, selectors []selector, depth int) connectors.Value {
	if e.action != including && !mayHaveMembers(v) {
		return v
	}
	if v.Kind != schema.String {
		return connectors.NullValue()
	}
	if container, ok := jsonContainer(v.Str); ok && depth < maxNesting {
		v.Str = string(e.appendContainer(make([]byte, 0, len(container)), container, selectors, depth+1))
		return v
	}
	if e.action == masking {
		return e.mask(v)
	}
	return connectors.NullValue()
}

// mayHaveMembers reports whether a value has parts, or may contain the JSON of an object.
func mayHaveMembers(v connectors.Value) bool {
	if v.Kind != schema.String && v.Kind != schema.Binary {
		return v.Kind >= schema.Array
	}
	hasBrace := strings.Contains(v.Str, "{") || strings.Contains(v.Str, `\u007`) // JSON within JSON may escape it
	hasName := strings.Contains(v.Str, `":`)                                     // as in JSON with another encoding than UTF-8
	return hasBrace && (v.Kind == schema.String || utf8.ValidString(v.Str) || hasName)
}

// appendContainer appends a JSON object or array with its members edited.
func (e *memberEditor) appendContainer(dst []byte, container string, selectors []selector, depth int) []byte {
	dst = append(dst, container[0])
	start := len(dst)
	for name, value := range jsonParts(container) {
		whole, inner := noSelector, selectors
		if name != "" {
			whole, inner = e.narrow(selectors, unquote(name))
			name += ":"
		}
		if e.removes(whole, inner) {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}

		dst = append(dst, name...)
		switch {
		case whole != noSelector && e.action == masking && value != "null":
			dst = append(dst, quote(e.maskMember(jsonMember(value)).Str)...)
		case whole == noSelector && len(inner) > 0:
			dst = e.appendValue(dst, value, inner, depth)
		default:
			dst = append(dst, value...)
		}
	}

	return append(dst, container[len(container)-1])
}

// appendValue appends a JSON value that may contain members.
func (e *memberEditor) appendValue(dst []byte, value string, selectors []selector, depth int) []byte {
	isContainer := value[0] == '{' || value[0] == '['
	switch {
	case isContainer && depth < maxNesting:
		return e.appendContainer(dst, value, selectors, depth+1)
	case value[0] == '"':
		if v := e.editScalar(connectors.Text(unquote(value)), selectors, depth); v.State == connectors.Present {
			return append(dst, quote(v.Str)...)
		}
	case !isContainer && e.action != including:
		return append(dst, value...)
	}

	return append(dst, "null"...)
}

// selectorsOf returns the selectors of the members within column i, and the path of which the column is a flattened part, or noSelector.
func (e *memberEditor) selectorsOf(s *connectors.Shape, i int) (whole int, inner []selector) {
	if e.unwraps {
		return noSelector, e.wrappedSelectors(i)
	}

	whole = noSelector
	name, declared := s.Names[i], s.Declared[s.Names[i]]
	for k, path := range e.paths {
		namesColumn := s.Index(path) >= 0 && !s.Declared[path].Lifted
		if namesColumn && (e.action == including || e.action == retyping) {
			continue
		}
		if !namesColumn && !declared.Lifted && e.flattensTo(path, name) {
			whole = k
		}

		for head, rest := range splits(path) {
			if hasName(e.spellings(head), name) || hasName(declared.Aliases, head) {
				inner = append(inner, selector{k, rest})
			}
		}
	}

	return whole, inner
}

// spellings returns the names that a column may have if it was flattened from the member at a path.
func (e *memberEditor) spellings(path string) []string {
	names := []string{path}
	for _, delimiter := range e.delimiters {
		names = append(names, strings.ReplaceAll(path, ".", delimiter))
	}
	return names
}

// flattensTo reports whether flattening moves the member at a path, or one of its own members, into a column.
func (e *memberEditor) flattensTo(path, name string) bool {
	return slices.ContainsFunc(e.delimiters, func(delimiter string) bool {
		flat := strings.ReplaceAll(path, ".", delimiter)
		_, isInside := spelling.CutPrefix(name, flat+delimiter)
		return isInside || spelling.Matches(flat, name)
	})
}

func (e *memberEditor) derive(old *connectors.Shape) (memberPlan, error) {
	p := memberPlan{shape: copyShape(old)}
	defer func() { e.ids = nil }()

	for i, name := range old.Names {
		if lists(e.names, old, i) {
			continue // the property names the whole column
		}

		whole, inner := e.selectorsOf(old, i)
		if e.action == excluding && hasName(e.keys, name) {
			whole = noSelector
		}
		if whole == noSelector && len(inner) == 0 {
			continue
		}

		clear(e.found)
		e.ids = make([]string, len(e.paths))
		if whole != noSelector {
			e.found[whole] = 1
		}

		from := schema.Of(schema.Void)
		if t := typeAt(old, i); t != nil {
			from = *t
		}
		to, edit := e.compileMember(from, whole, inner, "")
		if from.Kind >= schema.Array && whole == noSelector {
			edit = e.acceptingJSON(edit, inner)
		}

		p.columns = append(p.columns, memberColumn{at: i, rewrite: edit, found: slices.Clone(e.found), ids: e.ids})
		d := old.Declared[name]

		if !to.Equal(from) {
			put(p.shape, name, to)
			d = p.shape.Declared[name]
			if old.Types == nil && from.Kind == schema.Struct {
				d.Type = to
			}
		}

		d.Default = edit.apply(d.Default)
		declare(p.shape, name, d)
	}

	return p, nil
}

// acceptingJSON extends the rewrite of a nested column to JSON text, which a stored row has there if its value was rescued.
func (e *memberEditor) acceptingJSON(edit rewrite, selectors []selector) rewrite {
	return func(v connectors.Value) connectors.Value {
		switch {
		case v.Kind >= schema.Array:
			return edit.apply(v)
		case e.action == retyping:
			return v
		}
		return e.editScalar(v, selectors, 0)
	}
}

func (e *memberEditor) edit(c *connectors.Change, r connectors.Row) (connectors.Row, error) {
	p, _ := e.plans.get(r.Shape, e.derive)
	if len(p.columns) == 0 {
		return r, nil
	}

	e.change = c
	out := connectors.NewRow(p.shape, slices.Clone(r.Values), r.Rescued())
	found := make([]byte, 0, 32)
	for _, col := range p.columns {
		copy(e.found, col.found)
		e.rescued = e.rescued[:0]
		out.Values[col.at] = col.rewrite.apply(r.Values[col.at])
		found = append(found, e.found...)
		if e.action != retyping { // A rescued text may have the values of hidden members.
			out.SetRescued(slices.DeleteFunc(slices.Clone(out.Rescued()), func(x connectors.Rescued) bool { return x.Column == col.at }))
		} else if len(e.rescued) > 0 {
			out.Rescue(connectors.Rescued{Column: col.at, Text: strings.Join(e.rescued, "; ")})
		}
	}

	if e.action != retyping {
		out.Shape = e.shapes.get(p.shape, found, func() *connectors.Shape { return e.withMembers(p, found) })
	}
	return out, nil
}

// withMembers returns the shape of a plan, with the members that were found in each of its columns.
func (e *memberEditor) withMembers(p memberPlan, found []byte) *connectors.Shape {
	s := copyShape(p.shape)
	for k, col := range p.columns {
		d := s.Declared[s.Names[col.at]]
		for i, path := range e.paths {
			if found[k*len(e.paths)+i] != 0 {
				d.Members = append(slices.Clip(d.Members), connectors.Member{Path: path, ID: col.ids[i]})
			}
		}
		declare(s, s.Names[col.at], d)
	}

	return s
}
