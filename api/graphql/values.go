package graphql

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vektah/gqlparser/v2/ast"

	"sluice.io/sluice/internal/sql/syntax"
)

// member is a member of an input object. Objects preserve the order, which matters in order_by.
type member struct {
	key   string
	value any
}

// plain returns the value of an argument: nil, bool, string, json.Number, []any or []member. Numbers keep their digits.
func plain(v *ast.Value, vars map[string]any) any {
	if v == nil {
		return nil
	}

	switch v.Kind {
	case ast.Variable:
		return ordered(vars[v.Raw])
	case ast.IntValue, ast.FloatValue:
		return json.Number(v.Raw)
	case ast.BooleanValue:
		return v.Raw == "true"
	case ast.NullValue:
		return nil
	case ast.ListValue:
		out := []any{}
		for _, c := range v.Children {
			out = append(out, plain(c.Value, vars))
		}
		return out
	case ast.ObjectValue:
		out := []member{}
		for _, c := range v.Children {
			out = append(out, member{c.Name, plain(c.Value, vars)})
		}
		return out
	}

	return v.Raw
}

// ordered returns a value of JSON in the same form.
func ordered(v any) any {
	switch v := v.(type) {
	case []any:
		out := []any{}
		for _, x := range v {
			out = append(out, ordered(x))
		}
		return out
	case map[string]any:
		out := []member{}
		for _, k := range slices.Sorted(maps.Keys(v)) {
			out = append(out, member{k, ordered(v[k])})
		}
		return out
	}

	return v
}

func literal(v any) (syntax.Node, error) {
	switch v := v.(type) {
	case nil:
		return nil, errors.New("use _is_null to compare with null")
	case bool:
		return &syntax.Literal{Kind: syntax.Bool, Text: fmt.Sprint(v)}, nil
	case string:
		return &syntax.Literal{Kind: syntax.String, Text: v}, nil
	case []any, []member:
		return nil, errors.New("a single value is expected")
	}

	return &syntax.Literal{Kind: syntax.Number, Text: fmt.Sprint(v)}, nil
}

// condition converts the where argument of a table to a condition, or nil if there is none.
func (t *table) condition(v any) (syntax.Node, error) {
	members, _ := v.([]member)
	var all syntax.Node
	add := func(n syntax.Node, err error) error {
		if n != nil {
			all = joined("AND", all, n)
		}
		return err
	}

	for _, m := range members {
		var err error
		switch m.key {
		case "_and", "_or":
			list, isList := m.value.([]any)
			if !isList && m.value != nil {
				list = []any{m.value}
			}

			var some syntax.Node
			for _, x := range list {
				n, e := t.condition(x)
				if e != nil {
					return nil, e
				}
				if n == nil { // an empty object is true
					n = &syntax.Literal{Kind: syntax.Bool, Text: "true"}
				}
				some = joined(strings.ToUpper(m.key[1:]), some, n)
			}

			if some == nil && m.key == "_or" && isList { // one of none
				some = &syntax.Literal{Kind: syntax.Bool, Text: "false"}
			}
			err = add(some, nil)
		case "_not":
			n, e := t.condition(m.value)
			if n != nil {
				n = &syntax.Unary{Op: "NOT", X: n}
			}
			err = add(n, e)
		default:
			compared, _ := m.value.([]member)
			for _, c := range compared {
				n, e := comparison(t.ref(m.key), c)
				if e != nil {
					return nil, fmt.Errorf("%s: %s: %w", m.key, c.key, e)
				}
				err = add(n, e)
			}
		}

		if err != nil {
			return nil, err
		}
	}

	return all, nil
}

func joined(op string, l, r syntax.Node) syntax.Node {
	if l == nil {
		return r
	}
	return &syntax.Binary{Op: op, L: l, R: r}
}

func (t *table) ref(name string) syntax.Node {
	return &syntax.Name{Parts: []string{t.column(name).column}}
}

var operators = map[string]string{"_eq": "=", "_neq": "<>", "_gt": ">", "_gte": ">=", "_lt": "<", "_lte": "<="}

func comparison(x syntax.Node, c member) (syntax.Node, error) {
	switch c.key {
	case "_is_null":
		var n syntax.Node = &syntax.IsNull{X: x}
		switch c.value {
		case true:
			return n, nil
		case false:
			return &syntax.Unary{Op: "NOT", X: n}, nil
		}
		return nil, errors.New("true or false is expected")
	case "_in", "_nin":
		list, _ := c.value.([]any)
		in := &syntax.In{X: x}
		for _, v := range list {
			l, err := literal(v)
			if err != nil {
				return nil, err
			}
			in.List = append(in.List, l)
		}

		switch {
		case c.value == nil:
			return nil, errors.New("a list is expected")
		case len(list) == 0:
			return &syntax.Literal{Kind: syntax.Bool, Text: fmt.Sprint(c.key == "_nin")}, nil
		case c.key == "_nin":
			return &syntax.Unary{Op: "NOT", X: in}, nil
		}
		return in, nil
	}

	v, err := literal(c.value)
	if err != nil {
		return nil, err
	}
	if op := operators[c.key]; op != "" {
		return &syntax.Binary{Op: op, L: x, R: v}, nil
	}

	like := &syntax.Like{X: x, Pattern: v, Fold: strings.Contains(c.key, "ilike"), Escape: `\`}
	if strings.HasPrefix(c.key, "_n") {
		return &syntax.Unary{Op: "NOT", X: like}, nil
	}
	return like, nil
}

// orders reads order_by: a list of objects, or one.
func (t *table) orders(v any) []syntax.Order {
	list, ok := v.([]any)
	if !ok && v != nil {
		list = []any{v}
	}

	var out []syntax.Order
	for _, x := range list {
		members, _ := x.([]member)
		for _, m := range members {
			how, ok := m.value.(string)
			if !ok {
				continue // null orders nothing
			}
			desc := strings.HasPrefix(how, "desc")
			first := strings.HasSuffix(how, "nulls_first") || (desc && !strings.HasSuffix(how, "nulls_last"))
			out = append(out, syntax.Order{X: t.ref(m.key), Desc: desc, NullsFirst: first})
		}
	}

	return out
}
