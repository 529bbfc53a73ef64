package expr

import (
	"errors"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/jsontext"
)

// jsonValue returns the JSON for a value as PostgreSQL writes it. It is never NULL.
func (b *Binder) jsonValue(x *Expr) (_ *Expr, err error) {
	t := x.Type
	nested := t.Kind == schema.Array
	if nested {
		t = *t.Elem
	}

	isJSON := pgtype.IsJSON(t) || x.json || x.unquoted != nil
	switch {
	case isJSON && !nested:
	case (floating(t) || t.Kind == schema.Void) && !nested:
		x, err = b.toText(x)
	case !isJSON && !pgtype.Opaque(t) && (t.Kind == schema.String || t.Kind == schema.Boolean || t.Kind == schema.Date || exact(t)):
		x, err = toJSON(x)
	default:
		err = errors.New("a jsonb value can be built from text, numbers, booleans, dates, their arrays and JSON: cast other values to text")
	}

	if err != nil {
		return nil, err
	}

	return computed("or null", Other, text, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(text, n)
		for i := range n {
			out.Strs[i] = v[0].Strs[i]
			if v[0].IsNull(i) {
				out.Strs[i] = "null"
			}
		}
		return out, nil
	})
}

// jsonMembers returns "key":value for each pair of arguments, with commas between them.
func (b *Binder) jsonMembers(args []*Expr) (_ *Expr, err error) {
	if len(args)%2 != 0 {
		return nil, errors.New("a JSON object needs a value for each key: jsonb_build_object('id', id)")
	}

	for i := 0; i < len(args); i += 2 {
		if t := args[i].Type; t.Kind != schema.String && !exact(t) {
			return nil, fmt.Errorf("the key of a JSON object is text or a number, not %s", t)
		}

		args[i], err = b.printed(args[i])
		if err == nil {
			args[i+1], err = b.jsonValue(args[i+1])
		}
		if err != nil {
			return nil, err
		}
	}

	return computed("members", Other, text, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(text, n)
		for i := range n {
			var members []string
			for k := 0; k < len(v); k += 2 {
				if v[k].IsNull(i) {
					return nil, errors.New("the key of a JSON object is NULL: exclude such rows with WHERE or FILTER")
				}
				members = append(members, string(jsontext.AppendString(nil, v[k].Strs[i]))+":"+v[k+1].Strs[i])
			}
			out.Strs[i] = strings.Join(members, ",")
		}

		return out, nil
	})
}

// enclosed returns the jsonb value of members or elements between a pair of brackets.
func (b *Binder) enclosed(n *syntax.Call, brackets string, parts *Expr) (*Expr, error) {
	x, err := textFunc("enclosed in "+brackets, 1, []*Expr{parts}, func(s []string, _ []int64) (string, error) {
		return brackets[:1] + s[0] + brackets[1:], nil
	})
	if err != nil {
		return nil, err
	}
	return b.cast(&syntax.Cast{At: n.At, Type: text, Name: "jsonb", Size: -1}, x)
}

// jsonObject is jsonb_build_object.
func (b *Binder) jsonObject(n *syntax.Call, args []*Expr) (*Expr, error) {
	members, err := b.jsonMembers(args)
	if err != nil {
		return nil, err
	}
	return b.enclosed(n, "{}", members)
}

// jsonAggregate is jsonb_agg and jsonb_object_agg.
func (b *Binder) jsonAggregate(n *syntax.Call, a aggregate) (*Expr, error) {
	if a.distinct {
		return nil, fmt.Errorf("%s(DISTINCT x) is not supported: select the different values in a query in FROM", a.name)
	}
	var part *Expr
	var err error
	brackets := "[]"

	if a.name == "jsonb_agg" {
		if a.order == nil && vec.ClassOf(a.args[0].Type) != vec.Nested { // 9 comes before 10, as in array_agg
			a.order = []sortKey{{x: a.args[0]}}
		}
		part, err = b.jsonValue(a.args[0])
	} else {
		brackets = "{}"
		part, err = b.jsonMembers(a.args)
	}

	if err != nil {
		return nil, err
	}
	a.args = []*Expr{part}
	parts, err := a.joined()
	if err != nil {
		return nil, err
	}
	return b.enclosed(n, brackets, parts)
}
