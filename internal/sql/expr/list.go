package expr

import (
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

var textList = schema.ArrayOf(text)

// list makes an array, and counts its elements.
type list struct {
	meter *Meter
	kids  []connectors.Value
	err   error // of the Meter; nothing is added after it
}

func (l *list) add(x connectors.Value) {
	if l.err != nil {
		return
	}
	l.err = l.meter.take(0, 128+int64(len(x.Str)))
	if l.err == nil { // twice its size, since kids is copied as it grows
		l.kids = append(l.kids, x)
	}
}

// put makes the array value i of out.
func (l *list) put(out *vec.Vec, i int) error {
	out.Nested[i] = connectors.Nested(schema.Array, l.kids)
	return l.err
}

func listLength(args []*Expr) (*Expr, error) {
	if args[0].Type.Kind != schema.Array {
		return nil, fmt.Errorf("array_length needs an array, not %s; for JSON there is json_array_length", args[0].Type)
	}

	return computed("array_length", Other, long, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: make([]int64, n), Null: v[0].Null}
		for i, x := range v[0].Nested {
			out.Ints[i] = int64(len(x.Kids()))
		}
		return out, nil
	})
}

// listContains reports whether an element of an array equals a value. Elements that are NULL equal nothing.
func (b *Binder) listContains(n *syntax.Call) (*Expr, error) {
	args, err := b.all(n.Args)
	if err != nil {
		return nil, err
	}
	if args[0].Type.Kind != schema.Array {
		return nil, b.fail(n.Args[0], "%s needs an array, not %s", n.Name, args[0].Type)
	}

	elem := *args[0].Type.Elem
	sides := []*Expr{ColumnOf(0, "", elem), args[1]}
	if _, err := b.comparable(n.Args, sides); err != nil {
		return nil, err
	}

	return computed("list_contains", Other, boolean, []*Expr{args[0], sides[1]}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: make([]int64, n), Null: anyNull(v...)}
		elems, rows := vec.New(elem, 0), []int(nil)
		for i, x := range v[0].Nested {
			for _, kid := range x.Kids() {
				if one, ok := vec.ValueOf(kid, elem); ok && !one.IsNull(0) {
					elems.AppendAll(one)
					rows = append(rows, i)
				}
			}
		}

		elems, err := sides[0].Eval(&Batch{N: len(rows), Cols: []*vec.Vec{elems}})
		if err != nil {
			return nil, err
		}
		for k, i := range rows {
			out.Ints[i] |= bit(elems.Compare(k, v[1], i) == 0)
		}
		return out, nil
	})
}
