package graphql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/vektah/gqlparser/v2/ast"

	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/text/jsontext"
)

// request is one operation that was found valid.
type request struct {
	*Handler
	ctx    context.Context
	roots  []string // names of fields of the root
	schema *ast.Schema
	op     *ast.OperationDefinition
	tables map[string]*table
	choice sql.Choice // of the tables that the roots read
	vars   map[string]any
}

// field is a field of an answer, with its selection sets.
type field struct {
	alias, name string
	args        ast.ArgumentList
	sets        []ast.SelectionSet
}

func (f *field) arg(q *request, name string) any {
	if a := f.args.ForName(name); a != nil {
		return plain(a.Value, q.vars)
	}
	return nil
}

// collect returns the fields of selections in their order. Those that are named twice are one.
func (q *request) collect(sets []ast.SelectionSet) []*field {
	var out []*field
	by := map[string]*field{}
	var add func(set ast.SelectionSet)
	add = func(set ast.SelectionSet) {
		for _, s := range set {
			switch s := s.(type) {
			case *ast.Field:
				if !q.wanted(s.Directives) {
					continue
				}
				f := by[s.Alias]
				if f == nil {
					f = &field{alias: s.Alias, name: s.Name, args: s.Arguments}
					by[s.Alias] = f
					out = append(out, f)
				}

				f.sets = append(f.sets, s.SelectionSet)
			case *ast.InlineFragment:
				if q.wanted(s.Directives) {
					add(s.SelectionSet)
				}
			case *ast.FragmentSpread:
				if q.wanted(s.Directives) {
					add(s.Definition.SelectionSet)
				}
			}
		}
	}

	for _, s := range sets {
		add(s)
	}
	return out
}

// wanted evaluates @skip and @include.
func (q *request) wanted(directives ast.DirectiveList) bool {
	for _, d := range directives {
		if a := d.Arguments.ForName("if"); a != nil && plain(a.Value, q.vars) == (d.Name == "skip") {
			return false
		}
	}
	return true
}

// answer returns the data of the operation.
func (q *request) answer() (json.RawMessage, error) {
	out := []byte{'{'}
	for i, f := range q.collect([]ast.SelectionSet{q.op.SelectionSet}) {
		v, err := q.root(f)
		if err != nil {
			return nil, &fieldError{f.alias, err}
		}
		if len(out)+len(v) > maxAnswer {
			return nil, &fieldError{f.alias, errLarge}
		}
		out = appendMember(out, i, f.alias, v)
	}

	return append(out, '}'), nil
}

func appendMember(out []byte, i int, name string, v []byte) []byte {
	if i > 0 {
		out = append(out, ',')
	}
	out = strconv.AppendQuote(out, name) // names in GraphQL have only letters, digits and _
	return append(append(out, ':'), v...)
}

// root answers a field of the root.
func (q *request) root(f *field) ([]byte, error) {
	switch f.name {
	case "__typename":
		return jsontext.Quote(string(q.op.Operation) + "_root"), nil
	case "__schema":
		return q.object(f.sets, schemaObject(q.schema))
	case "__type":
		name, _ := f.arg(q, "name").(string)
		return q.object(f.sets, typeObject(q.schema, q.schema.Types[name]))
	case "no_tables":
		return []byte("null"), nil
	}

	if t := q.tables[f.name]; t != nil {
		rows, _, err := q.rows(t, f, f.sets, nil)
		return rows, err
	}

	if t := q.tables[strings.TrimSuffix(f.name, "_by_pk")]; t != nil && strings.HasSuffix(f.name, "_by_pk") {
		var key syntax.Node
		for _, a := range f.args {
			v, err := literal(plain(a.Value, q.vars))
			if err != nil {
				return nil, err
			}
			key = joined("AND", key, &syntax.Binary{Op: "=", L: t.ref(a.Name), R: v})
		}

		rows, n, err := q.rows(t, &field{}, f.sets, key)
		if err != nil || n == 0 {
			return []byte("null"), err
		}
		return rows[1 : len(rows)-1], nil
	}

	return q.aggregate(q.tables[strings.TrimSuffix(f.name, "_aggregate")], f)
}

// rows answers with rows of a table, as a list. more is a further condition.
func (q *request) rows(t *table, f *field, sets []ast.SelectionSet, more syntax.Node) ([]byte, int64, error) {
	s, err := q.selected(t, f)
	if err != nil {
		return nil, 0, err
	}
	if more != nil {
		s.Where = joined("AND", s.Where, more)
	}

	for _, c := range q.collect(sets) {
		it := syntax.Item{As: c.alias, X: &syntax.Literal{Kind: syntax.String, Text: t.name}} // __typename
		if c.name != "__typename" {
			it.X = t.ref(c.name)
		}
		s.Items = append(s.Items, it)
	}

	s.OrderBy = t.orders(f.arg(q, "order_by"))
	for name, at := range map[string]*int64{"limit": &s.Limit, "offset": &s.Offset} {
		v := f.arg(q, name)
		if v == nil {
			continue
		}
		*at, err = strconv.ParseInt(fmt.Sprint(v), 10, 64)
		if err != nil || *at < 0 {
			return nil, 0, fmt.Errorf("%s must be a non-negative integer", name)
		}
	}

	return q.run(s)
}

// selected returns a SELECT on a table with the where argument of a field.
func (q *request) selected(t *table, f *field) (*syntax.Select, error) {
	where, err := t.condition(f.arg(q, "where"))
	if err != nil {
		return nil, err
	}
	return &syntax.Select{Limit: -1, Where: where, From: []syntax.Source{{Parts: t.path, Version: t.snap.Version}}}, nil
}

// run returns the rows of a SELECT as JSON.
func (q *request) run(s *syntax.Select) ([]byte, int64, error) {
	select {
	case q.slots <- struct{}{}:
		defer func() { <-q.slots }()
	case <-q.ctx.Done():
		return nil, 0, q.ctx.Err()
	}

	o := sql.Options{Now: time.Now(), Memory: q.Memory, Shared: q.Shared, Find: q.Find, Loaded: q.choice.Tables}
	bound, err := sql.Bind(q.ctx, "", s, q.Catalog, o)
	if err != nil {
		return nil, 0, err
	}

	for i, f := range bound.Schema().Fields {
		if f.Name != s.Items[i].As {
			return nil, 0, fmt.Errorf("the names %s differ only in case: choose others", s.Items[i].As)
		}
	}

	var out limited
	n, err := format.Write(&out, format.JSON, bound.Schema(), bound.Run(q.ctx))
	return []byte(strings.TrimSpace(string(out.text))), n, err
}

var errLarge = fmt.Errorf("the response exceeds %d MiB: request fewer rows with limit", maxAnswer>>20)

// limited stores what is written to it, up to maxAnswer.
type limited struct{ text []byte }

func (l *limited) Write(p []byte) (int, error) {
	if len(l.text)+len(p) > maxAnswer {
		return 0, errLarge
	}
	l.text = append(l.text, p...)
	return len(p), nil
}

// aggregate answers …_aggregate: aggregates of all rows that match where, and the rows.
func (q *request) aggregate(t *table, f *field) ([]byte, error) {
	out := []byte{'{'}
	for i, c := range q.collect(f.sets) {
		var v []byte
		var err error
		switch c.name {
		case "__typename":
			v = jsontext.Quote(t.name + "_aggregate")
		case "nodes":
			v, _, err = q.rows(t, f, c.sets, nil)
		case "aggregate":
			if f.arg(q, "limit") != nil || f.arg(q, "offset") != nil {
				return nil, errors.New("limit and offset apply only to nodes, but aggregate covers all rows that match where: request aggregate in a " +
					"separate field without limit and offset")
			}
			v, err = q.figures(t, f, c)
		}

		if err != nil {
			return nil, err
		}
		out = appendMember(out, i, c.alias, v)
	}

	return append(out, '}'), nil
}

// figures answers count, sum, avg, min and max with one SELECT.
func (q *request) figures(t *table, f, asked *field) ([]byte, error) {
	s, err := q.selected(t, f)
	if err != nil {
		return nil, err
	}
	item := func(x syntax.Node) int {
		s.Items = append(s.Items, syntax.Item{As: fmt.Sprint("a", len(s.Items)), X: x})
		return len(s.Items) - 1
	}

	count := func(c *field) (int, error) {
		call := &syntax.Call{Name: "count", Star: true}
		if columns := c.arg(q, "columns"); columns != nil {
			list, ok := columns.([]any)
			if !ok {
				list = []any{columns}
			}
			if len(list) != 1 {
				return 0, errors.New("count takes one column")
			}
			call.Star, call.Args = false, []syntax.Node{t.ref(fmt.Sprint(list[0]))}
			call.Distinct = c.arg(q, "distinct") == true
		}

		return item(call), nil
	}
	item(&syntax.Call{Name: "count", Star: true}) // so that there is always a column

	// The answer is written when the result is known. Until then each part is a function of its row.
	var parts []func(row map[string]json.RawMessage) []byte
	place := func(i int) func(map[string]json.RawMessage) []byte {
		return func(row map[string]json.RawMessage) []byte { return row[fmt.Sprint("a", i)] }
	}
	fields := q.collect(asked.sets)
	for _, c := range fields {
		switch c.name {
		case "__typename":
			parts = append(parts, func(map[string]json.RawMessage) []byte { return jsontext.Quote(t.name + "_aggregate_fields") })
		case "count":
			i, err := count(c)
			if err != nil {
				return nil, err
			}
			parts = append(parts, place(i))
		default: // sum, avg, min, max
			columns := q.collect(c.sets)
			kind := t.name + "_number_fields"
			if c.name == "min" || c.name == "max" {
				kind = t.name + "_extreme_fields"
			}

			var places []int
			for _, col := range columns {
				var x syntax.Node = &syntax.Literal{Kind: syntax.String, Text: kind}
				if col.name != "__typename" {
					x = &syntax.Call{Name: c.name, Args: []syntax.Node{t.ref(col.name)}}
				}
				places = append(places, item(x))
			}

			parts = append(parts, func(row map[string]json.RawMessage) []byte {
				out := []byte{'{'}
				for i, col := range columns {
					out = appendMember(out, i, col.alias, place(places[i])(row))
				}
				return append(out, '}')
			})
		}
	}

	text, _, err := q.run(s)
	if err != nil {
		return nil, err
	}
	var rows []map[string]json.RawMessage
	if err := json.Unmarshal(text, &rows); err != nil || len(rows) != 1 {
		return nil, fmt.Errorf("read the figures: %w", err)
	}

	out := []byte{'{'}
	for i, c := range fields {
		out = appendMember(out, i, c.alias, parts[i](rows[0]))
	}
	return append(out, '}'), nil
}

// fieldError is an error with the field of the root that caused it.
type fieldError struct {
	path string
	error
}

func (e *fieldError) Unwrap() error { return e.error }

// refusal is an error with its status.
type refusal struct {
	status int
	error
}

var _ http.Handler = (*Handler)(nil)
