package expr

import (
	"fmt"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// Members has the values after IN.
type Members struct {
	// Column is the result column of a query after IN, converted to the type of the searched value.
	Column *Expr

	groups *vec.Groups // nil if there are no values
	null   bool        // NULL is among them
}

// Add adds values.
func (m *Members) Add(v *vec.Vec) {
	var some []int32
	for i := range v.Len() {
		if v.IsNull(i) {
			m.null = true
		} else {
			some = append(some, int32(i))
		}
	}

	if len(some) == 0 {
		return
	}
	if len(some) < v.Len() {
		v = v.Take(some)
	}
	if m.groups == nil {
		m.groups = vec.NewGroups([]*vec.Vec{v})
	}
	m.groups.Of([]*vec.Vec{v}, v.Len())
}

// have reports which of n values are members. The result is NULL if that is not known. An empty list contains nothing,
// not even NULL.
func (m *Members) have(x *vec.Vec, n int) *vec.Vec {
	out := vec.New(boolean, n)
	if m.groups == nil && !m.null {
		return out
	}
	out.Null = anyNull(x)
	var found []int32
	if m.groups != nil {
		found = m.groups.Find([]*vec.Vec{x}, n)
	}

	for i := range n {
		if found != nil && found[i] >= 0 {
			out.Ints[i] = 1
		} else if m.null {
			out.SetNull(i)
		}
	}

	return out
}

// search is have for the values of an expression.
func (m *Members) search(x *Expr, b *Batch) (*vec.Vec, error) {
	return b.meter.metered(boolean, b, func(b *Batch) (*vec.Vec, error) {
		v, err := x.Eval(b)
		if err != nil {
			return nil, err
		}
		return b.meter.apply("IN", boolean, []*vec.Vec{v}, b.N, func([]*vec.Vec, int) (*vec.Vec, error) { return m.have(v, b.N), nil })
	})
}

// inList returns x IN (…) for constants of the type of x.
func inList(x *Expr, list *vec.Vec) (*Expr, error) {
	var members Members
	members.Add(list)
	var key []byte
	for i := range list.Len() {
		key = list.AppendKey(key, i)
	}

	e, err := node(fmt.Sprint("IN ", xxh3.Hash128(key)), In, boolean, []*Expr{x}, func(b *Batch) (*vec.Vec, error) {
		return members.search(x, b)
	})
	if err == nil {
		e.list = list
	}
	return e, err
}

// literalsAs returns the values of nodes that are all literals of a type, or nil. A long list needs much less memory
// like this than with an expression for each value.
func (b *Binder) literalsAs(nodes []syntax.Node, t schema.Type) *vec.Vec {
	if len(nodes) < 64 || t.Kind == schema.Void || t.Kind == schema.Boolean ||
		(b.Postgres && pgtype.IsJSON(t)) || vec.ClassOf(t) == vec.Nested {
		return nil
	}

	list := vec.New(t, 0)
	for _, n := range nodes {
		l, ok := n.(*syntax.Literal)
		if !ok {
			return nil
		}
		v, ok := b.parseAs(l, t)
		if !ok || b.Meter.Count(0, nodeBytes+int(v.Weight(0))) != nil {
			return nil
		}
		list.AppendAll(v)
	}

	return list
}

// inQuery binds x IN (SELECT …). It is never a constant, since the query has not run yet.
func (b *Binder) inQuery(n *syntax.In) (*Expr, error) {
	if b.Members == nil {
		return nil, b.fail(n, "a query is not allowed here")
	}
	x, err := b.Bind(n.X)
	if err != nil {
		return nil, err
	}

	members, err := b.Members(n.Query)
	if err != nil {
		return nil, err
	}
	args := []*Expr{x, members.Column}
	if _, err := b.comparable([]syntax.Node{n.X, n}, args); err != nil {
		return nil, err
	}

	x, members.Column = args[0], args[1]
	return &Expr{
		Type: boolean,
		Args: []*Expr{x},
		ID:   idOf(fmt.Sprint("IN a query at ", n.Place()), boolean, []*Expr{x}, ""),
		run: func(batch *Batch) (*vec.Vec, error) {
			v, err := members.search(x, batch)
			if err != nil {
				return nil, batch.fault(err)
			}
			return v, nil
		},
	}, nil
}

// Unify converts expressions to a common type, like the values of a CASE. nodes have their positions.
func (b *Binder) Unify(nodes []syntax.Node, all []*Expr) error {
	_, err := b.unify(nodes, all)
	return err
}
