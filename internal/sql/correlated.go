package sql

import (
	"math"
	"slices"

	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
)

// correlation is how a subquery depends on the rows of the query around it. The subquery is rewritten to run once for all
// of them, and is then joined to them.
type correlation struct {
	*planner
	outer  *colSet // the columns of those rows that it reads
	domain *node   // their different values
	at     int
}

func (p *planner) correlation(sub, rows *node, at int) *correlation {
	c := &correlation{planner: p, outer: sub.uses().shared(rows.offers()), at: at}
	cols := c.outer.list()
	c.domain = &node{op: opAggregate, in: []*node{rows}, keys: p.refs(cols), out: cols, at: at}
	return c
}

// uncorrelated returns a subquery that reads no column of rows, and the conditions on which it joins them.
func (p *planner) uncorrelated(sub, rows *node, at int) (*node, []*expr.Expr, error) {
	c := p.correlation(sub, rows, at)
	if n, conds, ok := c.lift(sub, false); ok {
		return n, conds, nil
	}

	for _, k := range c.domain.keys {
		if nestedType(k.Type) {
			return nil, nil, p.fail(at, "this subquery cannot use %s of the outer query, which is %s: select the field in a query "+
				"in FROM, and for an array use list_contains(x, value) or FROM t, unnest(t.x)", k.Path, k.Type)
		}
	}

	n, err := c.forEach(sub)
	if err != nil {
		return nil, nil, err
	}
	n, conds := c.renamed(n)
	return n, conds, nil
}

// maxCopied limits the operators that are in the tree more than once, which can double with each subquery.
const maxCopied = 5000

// share counts a node that is put into the tree once more.
func (p *planner) share(n *node, at int) error {
	n.walk(func(*node) { p.copied++ })
	if p.copied > maxCopied {
		return syntax.LimitErrorf(p.binder.Text, at, "too many subqueries would run again for each other: write some as joins with GROUP BY")
	}
	return nil
}

// lift takes the conditions that read outer columns out of a subquery. ok is false if that would change its rows, or if
// it reads them elsewhere. With total, n may be an aggregate without keys, which then lacks its row for no rows.
func (c *correlation) lift(n *node, total bool) (_ *node, conds []*expr.Expr, ok bool) {
	if !n.uses().meets(c.outer) {
		return n, nil, true
	}
	if n.op == opSort {
		return c.lift(c.numbered(n), false)
	}

	lifted, own := split(n.conds, c.outer.meets)
	inner := n.op != opJoin || n.kind == innerJoin
	if n.op == opUnion || n.hides != nil || columnsOf(n.computes()...).meets(c.outer) {
		return nil, nil, false
	}

	losesEmptyTotal := n.op == opAggregate && len(n.keys) == 0 && !total
	changesOuterJoin := !inner && (n.kind == fullJoin || lifted != nil || n.in[1].uses().meets(c.outer))
	if losesEmptyTotal || changesOuterJoin {
		return nil, nil, false
	}

	n = n.over(n.in...)
	n.conds = own
	for i := range n.in {
		var more []*expr.Expr
		n.in[i], more, ok = c.lift(n.in[i], false)
		if !ok {
			return nil, nil, false
		}
		conds = append(conds, more...)
	}

	for i, cond := range conds {
		if (n.op != opAggregate && n.op != opWindow) || columnsOf(cond).within(c.outer) {
			continue
		}
		mine, theirs, nulls := expr.Equality(cond) // only equality selects whole groups
		if mine != nil && columnsOf(mine).within(c.outer) {
			mine, theirs = theirs, mine
		}

		switch {
		case mine == nil || columnsOf(mine).meets(c.outer) || !columnsOf(theirs).within(c.outer):
			return nil, nil, false
		case n.op == opWindow:
			n.keys = append(n.keys, mine)
		case nulls:
			conds[i] = c.alike(c.ref(c.addKey(n, mine)), theirs)
		default:
			conds[i] = c.binary(c.ref(c.addKey(n, mine)), "=", theirs)
		}
	}

	return n, append(conds, lifted...), true
}

// numbered returns the rows of a sort, without their order, from operators that can take keys.
func (c *correlation) numbered(n *node) *node {
	if n.limit < 0 && n.offset == 0 {
		return n.in[0]
	}

	col := c.newColumn("number", bigint)
	w := &node{op: opWindow, in: n.in, order: n.order, funcs: []*windowFunc{{name: "row_number"}}, out: []int{col}, at: n.at}
	var conds []*expr.Expr
	if n.limit >= 0 && n.limit < math.MaxInt64-n.offset {
		conds = append(conds, c.binary(c.ref(col), "<=", constant(bigint, n.limit+n.offset)))
	}
	if n.offset > 0 {
		conds = append(conds, c.binary(c.ref(col), ">", constant(bigint, n.offset)))
	}
	return w.where(conds...)
}

// forEach returns the rows of a subquery for each row of the domain, together with that row's columns.
func (c *correlation) forEach(n *node) (_ *node, err error) {
	depends := func(n *node) bool { return n.uses().meets(c.outer) }
	switch {
	case !depends(n):
		return newJoin(innerJoin, n, c.domain, c.at), c.share(c.domain, c.at)
	case n.op == opSort:
		return c.forEach(c.numbered(n))
	case n.op == opJoin && n.kind == fullJoin:
		return nil, c.fail(n.at, "a FULL JOIN in a subquery cannot use columns of the outer query: compare them in WHERE")
	}

	n = n.over(n.in...)
	for i, in := range n.in {
		if n.op == opJoin && i == 1 && !depends(in) {
			return n, nil
		}
		n.in[i], err = c.forEach(in)
		if err != nil {
			return nil, err
		}
	}

	switch n.op {
	case opJoin:
		var same []*expr.Expr
		n.in[1], same = c.renamed(n.in[1])
		n.conds = append(same, n.conds...)
	case opUnion:
		n.out = slices.Concat(n.out, c.domain.out)
	case opWindow:
		n.keys = slices.Concat(n.keys, c.domain.keys)
	case opAggregate:
		total := len(n.keys) == 0
		for _, k := range c.domain.keys {
			c.addKey(n, k)
		}

		if total {
			var same []*expr.Expr
			for i, k := range c.domain.keys {
				n.out[i] = c.newColumn(k.Path, k.Type)
				same = append(same, c.alike(k, c.ref(n.out[i])))
			}
			if err := c.share(c.domain, c.at); err != nil {
				return nil, err
			}
			return c.joinTotals(c.domain, n, c.at, same)
		}
	}

	return n, nil
}

// renamed moves the outer columns of a result of forEach to new ones, and returns the conditions that both are the same.
func (c *correlation) renamed(n *node) (m *node, same []*expr.Expr) {
	m = &node{op: opMap, in: []*node{n}, exprs: c.domain.keys, hides: c.domain.out}
	for _, k := range m.exprs {
		col := c.newColumn(k.Path, k.Type)
		m.out, same = append(m.out, col), append(same, c.alike(k, c.ref(col)))
	}
	return m, same
}

// joinTotals joins an aggregate that had no keys in its subquery. Rows without a group get the aggregates of no rows, such
// as a count of 0.
func (p *planner) joinTotals(rows, totals *node, at int, on []*expr.Expr) (*node, error) {
	totals = totals.over(totals.in...)
	m := &node{op: opMap, in: []*node{newJoin(leftJoin, rows, totals, at, on...)}}
	for i := range totals.aggs {
		acc, err := totals.aggs[i].make(1)
		if err != nil {
			return nil, err
		}
		acc.Grow(1)
		none, err := acc.Result([]int32{0})
		if err != nil {
			return nil, err
		}

		if col := &totals.out[len(totals.keys)+i]; !none.IsNull(0) && len(on) > 0 {
			m.out = append(m.out, *col)
			*col = p.newColumn(totals.aggs[i].name, none.Type)
			m.exprs = append(m.exprs, p.coalesce(p.ref(*col), expr.Constant(none)))
		}
	}

	return m, nil
}
