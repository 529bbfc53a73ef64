package expr

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

var errIntervalArray = errors.New("an array cannot hold intervals: use extract(epoch FROM x), or CAST(x AS text)")

// eachArray returns an array with elements of a type, which fill adds for each row in which no argument is NULL.
func eachArray(name string, element schema.Type, args []*Expr, fill func(v []*vec.Vec, i int, l *list) error) (*Expr, error) {
	t := schema.ArrayOf(element)
	return growing(name, t, args, func(m *Meter, v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = anyNull(v...)

		for i := range n {
			if out.IsNull(i) {
				continue
			}

			l := list{meter: m}
			if err := fill(v, i, &l); err != nil {
				return nil, err
			}
			if err := l.put(out, i); err != nil {
				return nil, err
			}
		}

		return out, nil
	})
}

// arrayOf is ARRAY[…].
func (b *Binder) arrayOf(n *syntax.Call, args []*Expr) (*Expr, error) {
	element, err := b.unify(n.Args, args)
	switch {
	case err != nil:
		return nil, err
	case IsInterval(element):
		return nil, errIntervalArray
	case element.Kind == schema.Array:
		return nil, errors.New("arrays of several dimensions are not supported: use JSON")
	case numeral.Is(element):
		return nil, errors.New("an array cannot hold numbers that are stored as text: use CAST(x AS decimal(38,10))")
	case element.Kind == schema.Void:
		element = text
	}

	t := schema.ArrayOf(element)
	return growing("ARRAY", t, args, func(m *Meter, v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		for i := range n {
			l := list{meter: m}
			for _, column := range v {
				l.add(column.Value(i))
			}
			if err := l.put(out, i); err != nil {
				return nil, err
			}
		}

		return out, nil
	})
}

// elementsAt returns the elements of array i, converted by an expression that reads them from column 0.
func elementsAt(arrays *vec.Vec, i int, convert *Expr) (*vec.Vec, error) {
	t := *arrays.Type.Elem
	elements := vec.New(t, 0)
	for _, kid := range arrays.Nested[i].Kids() {
		one, ok := vec.ValueOf(kid, t)
		if !ok {
			return nil, errTooLarge
		}
		elements.AppendAll(one)
	}

	return convert.Eval(&Batch{N: elements.Len(), Cols: []*vec.Vec{elements}})
}

// castArray casts each element of an array.
func castArray(x *Expr, t schema.Type) (*Expr, error) {
	if x.Type.Kind != schema.Array {
		return Cast(x, t)
	}
	if same(*x.Type.Elem, *t.Elem) {
		return x, nil
	}

	for _, element := range []schema.Type{*x.Type.Elem, *t.Elem} {
		if (element.Kind != schema.String && !exact(element)) || pgtype.Opaque(element) { // dialects differ in the casts of other types
			return nil, fmt.Errorf("%s can't become %s: write ARRAY[…] with a cast for each element", x.Type, t)
		}
	}

	convert, err := Cast(ColumnOf(0, "", *x.Type.Elem), *t.Elem)
	if err != nil {
		return nil, err
	}

	return eachArray("CAST", *t.Elem, []*Expr{x}, func(v []*vec.Vec, i int, l *list) error {
		elements, err := elementsAt(v[0], i, convert)
		if err != nil {
			return err
		}
		for k := range elements.Len() {
			l.add(elements.Value(k))
		}
		return nil
	})
}

// equalsAny is x = ANY (array). Unlike list_contains, it is NULL if the value may be one of the NULLs, as IN is.
func (b *Binder) equalsAny(n *syntax.Call, args []*Expr) (*Expr, error) {
	if args[0].Type.Kind != schema.Array {
		return nil, fmt.Errorf("ANY and ALL need an array or a query, not %s", args[0].Type)
	}
	sides := []*Expr{ColumnOf(0, "", *args[0].Type.Elem), args[1]}
	if _, err := b.comparable(n.Args, sides); err != nil {
		return nil, err
	}

	return computed("= ANY", Other, boolean, []*Expr{args[0], sides[1]}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(boolean, n)
		out.Null = anyNull(v[0])

		for i := range n {
			if out.IsNull(i) {
				continue
			}
			elements, err := elementsAt(v[0], i, sides[0])
			if err != nil {
				return nil, err
			}

			unknown := false
			for k := range elements.Len() {
				if elements.IsNull(k) || v[1].IsNull(i) {
					unknown = true
				} else if elements.Compare(k, v[1], i) == 0 {
					out.Ints[i] = 1
				}
			}

			if unknown && out.Ints[i] == 0 {
				out.SetNull(i)
			}
		}

		return out, nil
	})
}

// containment is a @> b, for arrays and for JSON, and a && b, which reports whether two arrays have an element in common.
func (b *Binder) containment(n *syntax.Call, args []*Expr) (_ *Expr, err error) {
	known := slices.IndexFunc(args, func(a *Expr) bool { return a.Type.Kind == schema.Array })
	if known < 0 && n.Name == "@>" {
		return jsonHasAll(args)
	}
	if known < 0 {
		return nil, errors.New("&& needs two arrays: for conditions write AND")
	}

	sides := make([]*Expr, 2)
	for i, a := range args {
		if a.Type.Kind != schema.Array {
			args[i], err = b.arrayLike(a, args[known].Type)
			if err != nil {
				return nil, err
			}
		}
		sides[i] = ColumnOf(0, "", *args[i].Type.Elem)
	}

	if _, err := b.comparable(n.Args, sides); err != nil {
		return nil, err
	}

	needsAll := n.Name == "@>"
	return eachRow(n.Name, boolean, args, func(v []*vec.Vec, i int, out *vec.Vec) error {
		have, err := elementsAt(v[0], i, sides[0])
		if err != nil {
			return err
		}
		want, err := elementsAt(v[1], i, sides[1])
		if err != nil {
			return err
		}

		var members Members
		members.Add(have)
		found, count := members.have(want, want.Len()), 0
		for k, yes := range found.Ints {
			if yes != 0 && !found.IsNull(k) {
				count++
			}
		}

		out.Ints[i] = bit((needsAll && count == want.Len()) || (!needsAll && count > 0))
		return nil
	})
}

// arrayLike converts NULL, or a literal such as '{a,b}', to an array type.
func (b *Binder) arrayLike(x *Expr, t schema.Type) (*Expr, error) {
	if x.Type.Kind == schema.Void {
		return Cast(x, t)
	}

	if isStringLiteral(x) {
		if elements, ok := syntax.ArrayElements(x.literal); ok {
			array, err := b.Compose(&syntax.Call{At: x.literal.At, Name: "array[]", Args: elements})
			if err != nil {
				return nil, err
			}
			return castArray(array, t)
		}
	}

	return nil, errors.New("one operand is an array, so the other must be one, too: write ARRAY['a'] or '{a}'")
}

// arrayToString joins the elements of an array that are not NULL.
func (b *Binder) arrayToString(_ *syntax.Call, args []*Expr) (*Expr, error) {
	if args[0].Type.Kind != schema.Array || args[1].Type.Kind != schema.String {
		return nil, errors.New("array_to_string needs an array and a separator: array_to_string(tags, ', ')")
	}
	element := ColumnOf(0, "", *args[0].Type.Elem)
	if vec.ClassOf(element.Type) == vec.Nested || pgtype.Opaque(element.Type) {
		return nil, fmt.Errorf("array_to_string cannot print the elements of this %s: use unnest and string_agg", args[0].Type)
	}

	printed, err := b.printed(element)
	if err != nil {
		return nil, err
	}

	return growing("array_to_string", text, args, func(m *Meter, v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(text, n)
		out.Null = anyNull(v...)

		for i := range n {
			if out.IsNull(i) {
				continue
			}
			elements, err := elementsAt(v[0], i, printed)
			if err != nil {
				return nil, err
			}

			var parts []string
			size := 0
			for k, s := range elements.Strs {
				if !elements.IsNull(k) {
					parts = append(parts, s)
					size += len(s) + len(v[1].Strs[i])
				}
			}

			if err := m.take(0, int64(size)); err != nil {
				return nil, err
			}
			out.Strs[i] = strings.Join(parts, v[1].Strs[i])
		}

		return out, nil
	})
}
