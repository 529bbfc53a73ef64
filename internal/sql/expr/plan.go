package expr

import (
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// given is a node that stands for an expression.
type given struct {
	syntax.At
	e *Expr
}

// Given returns a node that binds to e.
func Given(at int, e *Expr) syntax.Node { return &given{syntax.At(at), e} }

type givens struct{}

func (givens) Column(n *syntax.Name) (*Expr, error) {
	return nil, syntax.Errorf("", 0, "there is no column %q", n)
}

func (givens) Replace(syntax.Node) (*Expr, error) { return nil, nil }

// Compose binds a node whose operands are literals or come from Given. With it a planner makes expressions that are not
// in the text.
func (b Binder) Compose(n syntax.Node) (*Expr, error) {
	b.Scope, b.bound = givens{}, nil
	return b.Bind(n)
}

// Comparable converts expressions to a common type whose values can be compared. nodes have their positions.
func (b *Binder) Comparable(nodes []syntax.Node, all []*Expr) error {
	_, err := b.comparable(nodes, all)
	return err
}

// Holding returns the expression for a column that holds the values of e.
func Holding(col int, path string, e *Expr) *Expr {
	c := ColumnOf(col, path, e.Type)
	c.json = e.json || e.unquoted != nil
	return c
}

// Ordered returns an error at n if the values of an expression have no order. That of the texts of JSON would put 10 before 9.
func (b *Binder) Ordered(n syntax.Node, e *Expr) error {
	switch {
	case vec.ClassOf(e.Type) == vec.Nested:
		return b.fail(n, "values of %s have no order", e.Type)
	case e.json || e.unquoted != nil || (b.Postgres && pgtype.IsJSON(e.Type)):
		return b.fail(n, "-> returns JSON, which has no order: write x ->> 'a' for text, and CAST(x ->> 'a' AS double) for a number")
	}
	return b.computable(n, e)
}

// Apply returns the expression whose values f computes from those of x. Expressions with the same name and x are equal.
func Apply(name string, t schema.Type, x *Expr, f func(*vec.Vec) *vec.Vec) (*Expr, error) {
	return computed(name, Other, t, []*Expr{x}, func(v []*vec.Vec, _ int) (*vec.Vec, error) { return f(v[0]), nil })
}

// Equality returns the operands of l = r and of l IS NOT DISTINCT FROM r, for which nulls is set. They are nil for other
// expressions.
func Equality(e *Expr) (l, r *Expr, nulls bool) {
	nulls = e.Op == Not && e.Args[0].ID == idOf("IS DISTINCT FROM", boolean, e.Args[0].Args, "")
	if nulls {
		e = e.Args[0]
	}
	if (!nulls && e.Op != Eq) || e.Const != nil || len(e.Args) != 2 || !same(e.Args[0].Type, e.Args[1].Type) {
		return nil, nil, false
	}
	return e.Args[0], e.Args[1], nulls
}
