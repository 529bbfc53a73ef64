package sql

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// source is a table of FROM, or what stands in its place.
type source struct {
	schema schema.Schema
	names  []string    // valid prefixes for its columns
	using  []string    // columns that it shares with the tables before it
	cols   map[int]int // the columns of the query by field. Those of a table are added when they are used
	table  *scanned    // nil unless it is one
	// merged has the values of columns that a RIGHT or FULL JOIN has in USING, by field. They hold without a prefix.
	merged map[int]*expr.Expr
	// numbered has the names of a query's columns that got a number because another differs only by case, by their exact names.
	numbered map[string]string
}

func tableSource(t *scanned, sc schema.Schema, names ...string) *source {
	t.parts, t.schema = map[int]origin{}, pgtype.Schema(numeral.Schema(sc))
	return &source{schema: t.schema, names: names, table: t, cols: map[int]int{}}
}

func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
}

// tables is the Scope of rows: of all tables of FROM, joined.
type tables struct {
	p       *planner
	sources []*source
	outer   *expr.Binder // of the query in whose expression this one is, or nil
	// How many names have been found here, and in the outer query.
	own, foreign int
}

// field returns a column of a source.
func (s *tables) field(src *source, field int, prefixed bool) *expr.Expr {
	if e := src.merged[field]; e != nil && !prefixed {
		return e
	}

	col, ok := src.cols[field]
	if !ok {
		f := src.table.schema.Fields[field]
		if isPrintedInterval(f) {
			f.Type = pgtype.Plain(f.Type)
		}
		col = s.p.newColumn(f.Name, f.Type)
		src.cols[field] = col
		src.table.parts[col] = origin{field: field}
		s.p.owners[col] = src.table
	}

	if src.table != nil && isPrintedInterval(src.table.schema.Fields[field]) {
		return s.p.readInterval(col)
	}
	return s.p.ref(col)
}

// Column implements expr.Scope.
func (s *tables) Column(n *syntax.Name) (*expr.Expr, error) { return s.find(n, nil) }

const noColumn = "there is no column "

// find returns a column of this query or of an outer one, or the value of a key in it.
func (s *tables) find(n *syntax.Name, key *syntax.Literal) (*expr.Expr, error) {
	if e, err := s.local(n, key); e != nil || err != nil {
		s.own++
		return e, err
	}

	if s.outer != nil {
		var whole syntax.Node = n
		if key != nil {
			whole = &syntax.Subscript{At: n.At, X: n, Key: key}
		}
		e, err := s.outer.Bind(whole)
		if wrong, ok := errors.AsType[*syntax.Error](err); !ok || !strings.HasPrefix(wrong.Msg, noColumn) {
			s.foreign++
			return e, err
		}
	}

	hint := s.memberHint(n)
	if name := n.Parts[0]; len(n.Parts) == 1 && name != strings.ToLower(name) { // more often a value than a column
		hint = ". A text needs single quotes: '" + name + "'"
	}
	return nil, s.p.fail(n.Place(), noColumn+"%q%s%s", n, s.all(), hint)
}

// memberHint returns the advice for a name that continues after a list, or after a text that may hold JSON. For others it is empty.
func (s *tables) memberHint(n *syntax.Name) string {
	for _, src := range s.sources {
		end := 1 // of the column's name
		if len(n.Parts) > 2 && hasName(src.names, n.Parts[0]) {
			end = 2
		}

		_, t, err := rows.FindColumn(src.schema, n.Parts[end-1])
		if err != nil {
			continue
		}
		if end == len(n.Parts) || (t.Kind != schema.String && t.Kind != schema.Array) {
			continue
		}

		column := strings.Join(n.Parts[:end], ".")
		if t.Kind == schema.Array {
			return ". " + column + " is a list: to read a field of its first element, write " + column + "[1]." + strings.Join(n.Parts[end:], ".")
		}

		var path strings.Builder
		path.WriteString(column)
		for i := end; i < len(n.Parts); i++ {
			operator := "->"
			if i == len(n.Parts)-1 {
				operator = "->>"
			}
			path.WriteString(operator + "'" + strings.ReplaceAll(n.Parts[i], "'", "''") + "'")
		}

		return ". " + column + " is text: to read a field of its JSON, write " + path.String()
	}

	return ""
}

// local is find for the tables of this query. It returns nil if they have no such column.
func (s *tables) local(n *syntax.Name, key *syntax.Literal) (out *expr.Expr, err error) {
	var found *source
	search := func(src *source, name string, prefixed bool) error {
		if n.Quoted {
			name = src.storedName(name)
		}

		path, t, err := rows.FindColumn(src.schema, name)
		if err != nil && !lakeformat.IsColumnName(name) { // a table without column mapping stores it under another name
			path, t, err = rows.FindColumn(src.schema, lakeformat.EscapeColumn(name, false))
		}

		key := key
		if at := strings.LastIndexByte(name, '.'); err != nil && key == nil && at > 0 { // of a map: data.city is data['city']
			path, t, err = rows.FindColumn(src.schema, name[:at])
			if t.Kind != schema.Map {
				return nil
			}
			key = &syntax.Literal{At: n.At, Kind: syntax.String, Text: name[at+1:]}
		}

		if err != nil || (!prefixed && hasName(src.using, name)) {
			return nil
		}
		if found != nil {
			return s.p.fail(n.Place(), "%s is a column of both %s and %s: qualify it with the table", n, found.names[0], src.names[0])
		}

		found, out = src, s.field(src, path[0], prefixed)
		if len(path) > 1 {
			out = expr.MemberOf(out.Col, out.Path+memberPath(out.Type, path[1:]), path[1:], t)
		}
		if key != nil {
			out, err = s.p.valueAt(n.String(), key, out)
		}
		return err
	}

	for _, src := range s.sources {
		if err == nil && len(n.Parts) > 1 && hasName(src.names, n.Parts[0]) {
			err = search(src, strings.Join(n.Parts[1:], "."), true)
		}
	}

	if found == nil && len(n.Parts) > 2 { // the table is named with its schema, as in public.orders.id
		for _, src := range s.sources {
			if err == nil && src.isTable(n.Parts[:2]) {
				err = search(src, strings.Join(n.Parts[2:], "."), true)
			}
		}
	}

	if found == nil {
		for _, src := range s.sources {
			err = cmp.Or(err, search(src, n.String(), false))
		}
	}
	return out, err
}

// storedName returns the path of the column or member that has exactly a name in the source, if it had to get another one because a
// sibling differs only by case. Otherwise it returns the name.
func (s *source) storedName(name string) string {
	last := strings.LastIndexByte(name, '.') + 1
	variant := name[:last] + lakeformat.CaseVariant(lakeformat.EscapeColumn(name[last:], false))
	variant = cmp.Or(s.numbered[name], variant)
	if _, _, err := rows.FindColumn(s.schema, variant); err != nil {
		return name
	}
	return variant
}

// isTable reports whether the source is the table with a name that has a schema or a folder.
func (s *source) isTable(name []string) bool {
	return s.table != nil && hasName(s.names, name[1]) && hasName(ShortNames(s.table.snap.Table().Path()), strings.Join(name, "."))
}

// memberPath returns the names of nested members of a struct, each after a dot.
func memberPath(t schema.Type, path []int) (text string) {
	for _, i := range path {
		text, t = text+"."+t.Fields[i].Name, t.Fields[i].Type
	}
	return text
}

// valueAt returns the value of a key in a map, a struct or an array with the name n.
// Of a table's column, the scan makes only this value.
func (p *planner) valueAt(n string, key *syntax.Literal, of *expr.Expr) (*expr.Expr, error) {
	t := of.Type
	switch {
	case t.Kind == schema.Struct:
		members := schema.Schema{Fields: t.Fields}
		place := cmp.Or(members.IndexFold(key.Text)+1, members.IndexFold(lakeformat.EscapeColumn(key.Text, false))+1)
		if place == 0 {
			return nil, p.fail(key.Place(), "%s is %s, which has no field %q", n, t, key.Text)
		}

		member, at := t.Fields[place-1].Type, strconv.Itoa(place)
		return expr.Apply("part "+at, member, of, func(v *vec.Vec) *vec.Vec { return partOf(v, at, member) })
	case t.Kind == schema.String:
		return nil, p.fail(key.Place(), "%s is %s, which has no keys, fields or elements. If it holds JSON, write ->>'name' for a field, "+
			"or ->0->>'name' for a field of its first element", n, t)
	case t.Kind != schema.Map && t.Kind != schema.Array:
		return nil, p.fail(key.Place(), "%s is %s, which has no keys, fields or elements", n, t)
	case (t.Kind == schema.Map && nestedType(*t.Key)) || (t.Kind == schema.Array && key.Kind != syntax.Number):
		return nil, p.fail(key.Place(), "this is not a valid key of %s, which is %s", n, t)
	case !p.plain(of) || p.owners[of.Col] == nil:
		return expr.Apply("part "+key.Text, *t.Elem, of, func(v *vec.Vec) *vec.Vec { return partOf(v, key.Text, *t.Elem) })
	}

	table := p.owners[of.Col]
	want := origin{table.parts[of.Col].field, true, key.Text}
	for col, have := range table.parts {
		if have == want {
			return expr.Part(p.ref(col))
		}
	}

	col := p.newColumn(of.Path+"["+key.Text+"]", *t.Elem)
	table.parts[col] = want
	return expr.Part(p.ref(col))
}

// memberName returns the name after the dot in an expression such as items[1].sku, or "" for any other expression.
func memberName(query string, n syntax.Node) string {
	if s, ok := n.(*syntax.Subscript); ok && s.Place() < len(query) && query[s.Place()] == '.' {
		return s.Key.Text
	}
	return ""
}

// all lists the names of the columns.
func (s *tables) all() string {
	var names []string
	for _, src := range s.sources {
		for _, f := range src.schema.Fields {
			names = append(names, f.Name)
		}
	}

	if len(names) == 0 {
		return ": the query has no FROM"
	}
	if len(names) > 40 {
		names = append(names[:40], "…")
	}
	return "; there are: " + strings.Join(names, ", ")
}

// Replace implements expr.Scope.
func (s *tables) Replace(n syntax.Node) (*expr.Expr, error) {
	if of, ok := n.(*syntax.Subscript); ok {
		if name, ok := of.X.(*syntax.Name); ok {
			return s.find(name, of.Key)
		}
	}

	switch c, ok := n.(*syntax.Call); {
	case !ok:
	case c.Over != nil:
		return nil, s.p.fail(n.Place(), "%s() OVER is allowed only in the result columns, QUALIFY or ORDER BY", c.Name)
	case c.Name == "unnest":
		return nil, s.p.fail(n.Place(), "unnest() is not allowed here: write FROM t, unnest(t.tags) AS u(tag)")
	case agg.Is(c.Name):
		return nil, s.p.fail(n.Place(), "%s() is allowed only in the result columns, HAVING or ORDER BY", c.Name)
	case windowArgs[c.Name] != [2]int{}:
		return nil, s.p.fail(n.Place(), "%s() needs a window: OVER (PARTITION BY … ORDER BY …)", c.Name)
	}

	return nil, nil
}

// aliased is a Scope that also knows the names of the result columns.
type aliased struct {
	expr.Scope
	items   []item
	first   bool // they take precedence over the columns of tables, as in ORDER BY
	grouped bool // only the keys take precedence otherwise
}

// Replace implements expr.Scope.
func (s *aliased) Replace(n syntax.Node) (*expr.Expr, error) {
	name, ok := n.(*syntax.Name)
	if !ok || len(name.Parts) != 1 {
		return s.Scope.Replace(n)
	}

	if !s.first {
		if e, err := s.Scope.Replace(n); e != nil && err == nil {
			return e, nil
		}
		if !s.grouped {
			if e, err := s.Scope.Column(name); err == nil {
				return e, nil
			}
		}
	}

	at := slices.IndexFunc(s.items, func(it item) bool { return it.expr != nil && name.Quoted && it.name == name.Parts[0] })
	if at < 0 {
		at = slices.IndexFunc(s.items, func(it item) bool {
			return it.expr != nil && strings.EqualFold(it.name, name.Parts[0]) && !s.isSibling(it, name)
		})
	}
	if at >= 0 {
		return s.items[at].expr, nil
	}
	return s.Scope.Replace(n)
}

// isSibling reports whether an item is a table's column, and a name that differs from it only by case means another one.
func (s *aliased) isSibling(it item, name *syntax.Name) bool {
	if it.name == name.Parts[0] {
		return false
	}

	own, err := s.Scope.Column(&syntax.Name{At: name.At, Parts: []string{it.name}, Quoted: true})
	if err != nil {
		return false
	}

	meant, err := s.Scope.Column(name)
	if err != nil {
		return false
	}
	return own.ID == it.expr.ID && meant.ID != own.ID
}

// item is a column of the result.
type item struct {
	name string
	expr *expr.Expr
	at   int
}
