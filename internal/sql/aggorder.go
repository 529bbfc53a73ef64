package sql

import (
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// This file orders the values of aggregates such as array_agg that have no ORDER BY. PostgreSQL and DuckDB pass them rows as they arrive.

// takesRowOrder reports whether the result of an aggregate depends on the order in which its rows arrive.
func takesRowOrder(c *syntax.Call) bool {
	name, _, _ := agg.Lookup(c.Name)
	return c.OrderBy == nil && !c.Distinct && slices.Contains([]string{"string_agg", "list", "jsonb_agg", "jsonb_object_agg"}, name)
}

// inOrder returns the call of an aggregate that gets its values in the order of its rows, unless it has its own.
func (g *groups) inOrder(c *syntax.Call) *syntax.Call {
	if g.given == nil || !takesRowOrder(c) {
		return c
	}

	ordered := *c
	for _, o := range g.given {
		ordered.OrderBy = append(ordered.OrderBy, syntax.Order{X: expr.Given(c.Place(), o.expr), Desc: o.desc, NullsFirst: o.nullsFirst})
	}
	return &ordered
}

// shareOrder extends the order of the rows by the values of all such aggregates of a query, so that their elements pair up.
func (g *groups) shareOrder(s *syntax.Select) error {
	var calls []*syntax.Call
	walkGrouped(s, func(n syntax.Node) {
		if c, ok := n.(*syntax.Call); ok && isAggregate(c) && takesRowOrder(c) && len(c.Args) > 0 {
			calls = append(calls, c)
		}
	})

	if len(calls) < 2 {
		return nil
	}
	if !g.in.Postgres && g.given == nil {
		g.rows.p.differs("gives " + calls[0].Name + " and " + calls[1].Name + " their values in the same order")
		return nil
	}

	g.given = slices.Clone(g.given)
	for _, c := range calls {
		key, err := g.orderKey(c)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(g.given, func(o ordering) bool { return o.expr.ID == key.ID }) {
			g.given = append(g.given, ordering{expr: key})
		}
	}

	return nil
}

// orderKey returns an expression that orders rows by the values that an aggregate takes from them.
func (g *groups) orderKey(c *syntax.Call) (*expr.Expr, error) {
	key, err := g.in.Bind(c.Args[0])
	if err == nil && g.in.Ordered(c, key) != nil { // any order will do for JSON and arrays
		key, err = expr.Apply("key bytes", schema.Of(schema.Binary), key, keyBytes)
	}
	if err != nil || c.Filter == nil {
		return key, err
	}

	filter, err := g.in.Condition(c.Filter) // it may exclude the rows for which the value cannot be computed
	if err != nil {
		return nil, err
	}
	return g.rows.p.compose(&syntax.Case{When: []syntax.Node{operand(filter)}, Then: []syntax.Node{operand(key)}}), nil
}

func keyBytes(v *vec.Vec) *vec.Vec {
	out := vec.New(schema.Of(schema.Binary), v.Len())
	for i := range out.Strs {
		out.Strs[i] = string(v.AppendKey(nil, i))
	}
	return out
}
