package sql

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

// aggregate is one that a query asks for.
type aggregate struct {
	name     string
	distinct bool
	arg      *expr.Expr // nil: count(*)
	filter   *expr.Expr
}

// groups is the Scope of grouped rows, whose columns are those of GROUP BY and the aggregates.
type groups struct {
	*node
	rows  *tables
	in    *expr.Binder // of single rows
	try   *expr.Binder // the same, but it adds no operators: it finds out whether a node is a key
	given []ordering   // the order of the rows for aggregates without ORDER BY, or nil
}

// addKey adds a key to an aggregate, and returns its column. A whole column keeps its number,
// so that conditions on it can be moved below the aggregate.
func (p *planner) addKey(n *node, key *expr.Expr) int {
	if i := slices.IndexFunc(n.keys, func(k *expr.Expr) bool { return k.ID == key.ID }); i >= 0 {
		return n.out[i]
	}
	col := p.columnFor("key", key)
	n.out, n.keys = slices.Insert(n.out, len(n.keys), col), append(n.keys, key)
	return col
}

// Column implements expr.Scope.
func (g *groups) Column(n *syntax.Name) (*expr.Expr, error) {
	if e, _ := g.rows.local(n, nil); e == nil {
		return g.rows.Column(n)
	}

	e, err := g.try.Bind(n)
	if err != nil {
		return nil, err
	}
	if g.determined(e) {
		return g.carry(e)
	}
	return nil, syntax.Errorf(g.in.Text, n.Place(), "%s is neither in GROUP BY nor in an aggregate such as max(%s)", n, n)
}

// star replaces the columns that * stands for by their values in a group.
func (g *groups) star(all []item) (err error) {
	for i, it := range all {
		isKey := slices.ContainsFunc(g.keys, func(k *expr.Expr) bool { return k.ID == it.expr.ID })
		if !isKey && !g.determined(it.expr) {
			return g.rows.p.fail(it.at, "* includes %s, which is not in GROUP BY: name the columns, or group by its table's key", it.name)
		}
		all[i].expr, err = g.carry(it.expr)
		if err != nil {
			return err
		}
	}

	return nil
}

// carry returns the column of the groups for an expression that has one value in each of them.
func (g *groups) carry(e *expr.Expr) (_ *expr.Expr, err error) {
	if nestedType(e.Type) { // it needs a column of its own, or valueAt would ask the scan for its parts
		e, err = expr.Apply("carried", e.Type, e, func(v *vec.Vec) *vec.Vec { return v.Slice(0, v.Len()) })
		if err != nil {
			return nil, err
		}
	}
	return g.rows.p.ref(g.rows.p.addKey(g.node, e)), nil
}

// determined reports whether an expression is a column of a table whose whole key is in GROUP BY.
func (g *groups) determined(e *expr.Expr) bool {
	p := g.rows.p
	if e.Op != expr.Column || p.owners[e.Col] == nil {
		return false
	}
	t := p.owners[e.Col]
	key := KeyOf(t.snap)
	return len(key) > 0 && !slices.ContainsFunc(key, func(name string) bool {
		return !slices.ContainsFunc(g.keys, func(k *expr.Expr) bool { return p.plain(k) && p.owners[k.Col] == t && k.Path == name })
	})
}

// Replace implements expr.Scope.
func (g *groups) Replace(n syntax.Node) (*expr.Expr, error) {
	if isAggregate(n) {
		return g.aggregate(n.(*syntax.Call))
	}
	if _, ok := n.(*syntax.Interval); ok {
		return nil, nil
	}

	e, err := g.try.Bind(n)
	if err != nil { // its parts may be aggregates or columns of the result, whose errors are more precise
		if _, ok := n.(*syntax.Call); ok {
			return g.rows.Replace(n)
		}
		return nil, nil
	}

	if e.Const != nil {
		return e, nil
	}
	for k, key := range g.keys {
		if key.ID == e.ID {
			return g.rows.p.ref(g.out[k]), nil
		}
	}
	return nil, nil
}

func isAggregate(n syntax.Node) bool {
	c, ok := n.(*syntax.Call)
	return ok && c.Over == nil && agg.Is(c.Name)
}

func (g *groups) aggregate(c *syntax.Call) (*expr.Expr, error) {
	own, foreign := g.rows.own, g.rows.foreign
	e, err := bindAggregate(g.in, g.inOrder(c), func(a aggregate) (*expr.Expr, error) { return g.rows.p.aggregated(g.node, a) })
	if err == nil && g.rows.own == own && g.rows.foreign > foreign {
		return nil, syntax.Errorf(g.in.Text, c.Place(), "%s() has only columns of the outer query: compute it there, in a query in FROM", c.Name)
	}
	return e, err
}

// aggregated returns the column of an aggregate, which it adds to a node unless that has it already.
func (p *planner) aggregated(n *node, a aggregate) (*expr.Expr, error) {
	acc, err := a.make(1)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(n.aggs, func(o aggregate) bool { return o.same(&a) })
	if i < 0 {
		i = len(n.aggs)
		n.aggs = append(n.aggs, a)
		n.out = append(n.out, p.newColumn(a.name, acc.Type()))
	}

	return p.ref(n.out[len(n.keys)+i]), nil
}

// bindAggregate returns the value of a call of an aggregate, for which it gets columns from add.
func bindAggregate(b *expr.Binder, c *syntax.Call, add func(aggregate) (*expr.Expr, error)) (*expr.Expr, error) {
	bind := b.Aggregate
	if b.Postgres {
		bind = b.PostgresAggregate
	}

	return bind(c, func(name string, distinct bool, arg, filter *expr.Expr) (*expr.Expr, error) {
		a := aggregate{name, distinct, arg, filter}
		if (name == "min" || name == "max") && !nestedType(arg.Type) {
			if err := b.Ordered(c, arg); err != nil {
				return nil, err
			}
		}
		if name == "avg" && arg.Type.Kind == schema.Decimal && b.Differs != nil {
			b.Differs("keeps more digits in an average")
		}
		if b.MySQL && slices.Contains([]string{"sum", "avg", "min", "max"}, name) {
			return addAsMySQL(a, add)
		}
		return add(a)
	})
}

// addAsMySQL is add for aggregates of values. They keep the digits that their values do not show, and the
// average of exact numbers is the quotient of their sum and their count.
func addAsMySQL(a aggregate, add func(aggregate) (*expr.Expr, error)) (*expr.Expr, error) {
	t, mean := a.arg.Type, a.name == "avg"
	switch {
	case t.Kind == schema.Decimal && !a.distinct:
		a.arg = a.arg.Unrounded()
	case t.Kind == schema.Decimal:
	case mean && t.Kind >= schema.Byte && t.Kind <= schema.Long:
		var err error
		a.arg, err = expr.Cast(a.arg, schema.DecimalOf(19, 0))
		if err != nil {
			return nil, err
		}
	default:
		return add(a)
	}

	if mean {
		a.name = "sum"
	}

	sum, err := add(a)
	if err == nil {
		sum, err = expr.Shown(sum, t.Scale)
	}
	if err != nil || !mean {
		return sum, err
	}

	a.name = "count"
	count, err := add(a)
	if err != nil {
		return nil, err
	}
	return expr.Quotient(sum, count)
}

func (a *aggregate) make(keep int) (agg.Acc, error) {
	t := schema.Of(schema.Long)
	if a.arg != nil {
		t = a.arg.Type
	}
	return agg.New(a.name, a.distinct, t, keep)
}

func (a *aggregate) same(b *aggregate) bool {
	id := func(e *expr.Expr) expr.ID {
		if e == nil {
			return expr.ID{}
		}
		return e.ID
	}
	return a.name == b.name && a.distinct == b.distinct && id(a.arg) == id(b.arg) && id(a.filter) == id(b.filter)
}

// group returns a row for each group of the input.
func (r *run) group(n *node, in stream, emit func(*expr.Batch) error) error {
	what := "groups"
	if len(n.aggs) == 0 {
		what = "different rows"
	}
	held := r.hold(what)
	defer held.free()

	keys := vec.NewGroups(emptyOf(n.keys))
	accs := make([]agg.Acc, len(n.aggs))
	for i := range accs {
		var err error
		accs[i], err = n.aggs[i].make(1)
		if err != nil {
			return err
		}
	}

	streams := len(accs) == 0 && len(n.keys) > 0 // a group is complete with its first row, so LIMIT can end the input
	done := 0
	results := func(count int) error {
		for done < count {
			some := sequence(done, min(count, done+batchRows))
			b := r.blank(len(some))
			for i, k := range keys.Keys {
				b.Cols[n.out[i]] = k.Slice(done, done+b.N)
			}

			for i, acc := range accs {
				acc.Grow(count)
				var err error
				b.Cols[n.out[len(n.keys)+i]], err = acc.Result(some)
				if err != nil {
					return explain(n, keys, i, err)
				}
			}

			done += b.N
			if err := emit(r.narrow(n, b)); err != nil {
				return err
			}
		}

		return nil
	}

	err := in(false, func(b *expr.Batch) error {
		return r.meter.Each(b, n.keys, func(from, count int, values []*vec.Vec) error {
			of := keys.Of(values, count)
			err := r.aggregate(n, accs, b.Slice(from, from+count), of, 1, max(keys.Len(), 1), func(bytes int64) error {
				return held.set(keys.Bytes() + bytes)
			})
			if err != nil || !streams {
				return err
			}
			return results(keys.Len())
		})
	})

	switch {
	case err != nil:
		return err
	case len(n.keys) == 0:
		return results(1)
	}

	return results(keys.Len())
}

// aggregate adds rows to the aggregates of their groups, which are in, or subtracts them. It calls enough with the
// memory of all aggregates whenever that has grown.
func (r *run) aggregate(n *node, accs []agg.Acc, b *expr.Batch, in []int32, sign int64, groups int, enough func(bytes int64) error) error {
	bytes := int64(0)
	for _, acc := range accs {
		bytes += acc.Bytes()
	}

	for i, acc := range accs {
		bytes -= acc.Bytes()
		acc.Grow(groups)
		if err := r.feed(&n.aggs[i], acc, b, in, sign, func() error { return enough(bytes + acc.Bytes()) }); err != nil {
			return err
		}
		bytes += acc.Bytes()
	}

	return enough(bytes)
}

// feed adds the values of rows to one aggregate, and calls enough after each part of them.
func (r *run) feed(a *aggregate, acc agg.Acc, b *expr.Batch, in []int32, sign int64, enough func() error) error {
	if a.filter != nil {
		keep, err := r.filtered(b, []*expr.Expr{a.filter})
		if err != nil {
			return err
		}

		if keep != nil {
			b = b.Take(keep)
			some := make([]int32, len(keep))
			for i, k := range keep {
				some[i] = in[k]
			}
			in = some
		}
	}

	var args []*expr.Expr
	if a.arg != nil {
		args = append(args, a.arg)
	}

	return r.meter.Each(b, args, func(from, n int, values []*vec.Vec) error {
		if values == nil {
			values = []*vec.Vec{{}}
		}

		switch err := acc.Add(in[from:from+n], values[0], sign); {
		case err == nil:
			return enough()
		case errors.Is(err, agg.ErrNegative):
			return err
		default:
			return expr.Fault(err)
		}
	})
}

// explain adds the group to an error of an aggregate.
func explain(n *node, keys *vec.Groups, i int, err error) error {
	ge, ok := errors.AsType[*agg.GroupError](err)
	if !ok {
		return err
	}

	var values []string
	for _, k := range keys.Keys {
		values = append(values, expr.Format(k, int(ge.Group)))
	}
	if values == nil {
		return expr.Fault(fmt.Errorf("%s: %w", n.aggs[i].name, err))
	}
	return expr.Fault(redact.Errorf("%s of the group (%s): %w", n.aggs[i].name, redact.Value(strings.Join(values, ", ")), err))
}
