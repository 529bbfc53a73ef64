package sql

import (
	"cmp"
	"slices"

	"sluice.io/sluice/internal/sql/expr"
)

// arrange returns a copy of a tree whose rows also satisfy conds. Each condition is as far down as it can be, inner joins
// are ordered, and all joins have their keys.
func (p *planner) arrange(n *node, conds []*expr.Expr) *node {
	p.failed = cmp.Or(p.failed, p.ctx.Err())
	if p.failed != nil {
		return &node{op: opOne}
	}

	through := &colSet{} // conditions on these columns commute with the operator
	switch n.op {
	case opFilter:
		return p.arrange(n.in[0], slices.Concat(n.conds, conds))
	case opScan:
		n = n.over()
		n.conds, n.rows = conds, share(rowsOf(n.table), conds)
		return n
	case opJoin:
		return p.arrangeJoin(n, conds)
	case opMap, opUnnest:
		if n.idle() {
			return p.arrange(n.in[0], conds)
		}
		through = n.in[0].offers()
	case opSort:
		if n.limit < 0 && n.offset == 0 {
			through = n.in[0].offers()
		}
	case opAggregate, opWindow:
		for i, k := range n.keys {
			if p.plain(k) && (n.op == opWindow || n.out[i] == k.Col) {
				through.add(k.Col)
			}
		}
	}

	down, conds := split(conds, func(cols *colSet) bool { return cols.within(through) && cols.meets(through) })
	n = n.over(n.in...)
	for i := range n.in {
		n.in[i] = p.arrange(n.in[i], down)
		n.rows += n.in[i].rows
	}

	switch {
	case n.op == opOne || (n.op == opAggregate && len(n.keys) == 0):
		n.rows = 1
	case n.op == opAggregate:
		n.rows = max(1, n.rows/4)
	case n.op == opSort && n.limit >= 0:
		n.rows = min(n.rows, float64(n.limit))
	}

	return estimated(n, conds)
}

// idle reports whether a node is a map that does nothing.
func (n *node) idle() bool { return n.op == opMap && len(n.out) == 0 && n.hides == nil }

func rowsOf(t *scanned) float64 {
	if n, exact := t.snap.NumRecords(); exact {
		return float64(max(n, 1))
	}
	return float64(max(t.snap.SizeBytes()/50, 1))
}

// share guesses how many of some rows satisfy conditions.
func share(rows float64, conds []*expr.Expr) float64 {
	for _, c := range conds {
		if c.Op == expr.Eq {
			rows /= 10
		} else {
			rows /= 3
		}
	}
	return max(rows, 1)
}

// estimated is n.where for an arranged node.
func estimated(n *node, conds []*expr.Expr) *node {
	f := n.where(conds...)
	f.rows = share(n.rows, conds)
	return f
}

func (p *planner) arrangeJoin(n *node, conds []*expr.Expr) *node {
	if n.inner(conds) {
		return p.orderJoins(n, conds)
	}
	on := withCommon(n.conds)
	var left, right []*expr.Expr
	if l, r := n.in[0].offers(), n.in[1].offers(); n.kind != fullJoin {
		left, conds = split(conds, func(cols *colSet) bool { return cols.within(l) })
		right, on = split(on, func(cols *colSet) bool { return cols.within(r) })
	}

	n = n.over(p.arrange(n.in[0], left), p.arrange(n.in[1], right))
	n.joinOn(on)
	n.rows = n.in[0].rows
	if n.kind == fullJoin {
		n.rows += n.in[1].rows
	}
	return estimated(n, conds)
}

// inner reports whether a node is an inner join, or a left one whose rows without a partner fail one of conds.
func (n *node) inner(conds []*expr.Expr) bool {
	if n.op != opJoin || n.kind != leftJoin {
		return n.op == opJoin && n.kind == innerJoin
	}
	right := n.in[1].offers()
	return slices.ContainsFunc(conds, func(c *expr.Expr) bool {
		return c.Op >= expr.Eq && c.Op <= expr.Ge &&
			slices.ContainsFunc(c.Args, func(a *expr.Expr) bool { return a.Op == expr.Column && right.has(a.Col) })
	})
}

// joinOn sets the conditions of a join whose inputs are arranged. Equalities between its inputs become its keys.
func (n *node) joinOn(conds []*expr.Expr) {
	left, right := n.in[0].offers(), n.in[1].offers()
	var strict []*expr.Expr
	n.conds, n.holdLeft = nil, 2*n.in[0].rows < n.in[1].rows
	for _, c := range conds {
		l, r, nulls := expr.Equality(c)
		if l != nil && (!columnsOf(l).within(left) || !columnsOf(r).within(right)) {
			l, r = r, l
		}
		if l == nil || !columnsOf(l).within(left) || !columnsOf(r).within(right) {
			n.conds = append(n.conds, c)
			continue
		}

		n.keys = append(n.keys, l)
		n.rightKeys = append(n.rightKeys, r)
		n.nullsJoin = n.nullsJoin || nulls
		if !nulls {
			strict = append(strict, c)
		}
	}

	if n.nullsJoin {
		n.conds = append(strict, n.conds...)
	}
}

// alternatives returns the conjuncts of each operand of an OR.
func alternatives(e *expr.Expr) [][]*expr.Expr {
	if e.Op != expr.Or || e.Const != nil {
		return [][]*expr.Expr{expr.Conjuncts(e)}
	}
	return append(alternatives(e.Args[0]), alternatives(e.Args[1])...)
}

// withCommon adds to conditions what all operands of an OR among them require.
func withCommon(conds []*expr.Expr) (out []*expr.Expr) {
	for _, c := range conds {
		if all := alternatives(c); len(all) > 1 {
			for _, x := range all[0] {
				lacks := func(other []*expr.Expr) bool {
					return !slices.ContainsFunc(other, func(y *expr.Expr) bool { return x.ID == y.ID })
				}
				if !slices.ContainsFunc(all[1:], lacks) {
					out = append(out, x)
				}
			}
		}

		out = append(out, c)
	}

	return out
}

// implied returns what an OR requires of some of its columns alone, or nil.
func (p *planner) implied(e *expr.Expr, cols *colSet) (some *expr.Expr) {
	const most = 16
	all := alternatives(e)
	if len(all) == 1 || len(all) > most {
		return nil
	}

	for _, conds := range all {
		own, _ := split(conds, func(c *colSet) bool { return c.within(cols) })
		if len(own) == 0 || len(own) > most {
			return nil
		}

		each := own[0]
		for _, c := range own[1:] {
			each = p.binary(each, "AND", c)
		}
		if some != nil {
			each = p.binary(some, "OR", each)
		}
		some = each
	}

	return some
}

// link is a condition on several inputs of inner joins.
type link struct {
	cond   *expr.Expr
	inputs []int
	// For an equality: about how many different values it compares, and the rows of the smaller table. Otherwise 0.
	values, rows float64
}

// orderJoins arranges a tree of inner joins. It always joins the two inputs next that an equality connects and that are
// expected to give the fewest rows, so all pairs of rows are only formed where the query asks for them.
func (p *planner) orderJoins(top *node, conds []*expr.Expr) *node {
	var inputs []*node
	var flatten func(n *node)
	flatten = func(n *node) {
		if !n.inner(conds) && n.op != opFilter && !n.idle() {
			inputs = append(inputs, n)
			return
		}
		conds = slices.Concat(n.conds, conds)
		for _, in := range n.in {
			flatten(in)
		}
	}

	flatten(top)
	conds = withCommon(conds)
	offers := make([]*colSet, len(inputs))
	for i, in := range inputs {
		offers[i] = in.offers()
		var own []*expr.Expr
		own, conds = split(conds, func(cols *colSet) bool { return cols.within(offers[i]) })
		for _, c := range conds {
			if e := p.implied(c, offers[i]); e != nil {
				own = append(own, e)
			}
		}

		inputs[i] = p.arrange(in, own)
		if p.failed != nil {
			return inputs[i]
		}
	}

	links := p.links(conds, inputs, offers)
	for range len(inputs) - 1 {
		a, b, rows := nextPair(inputs, links)
		var on []*expr.Expr
		links = slices.DeleteFunc(links, func(l *link) bool {
			if i := slices.Index(l.inputs, b); i >= 0 {
				l.inputs[i] = a
				slices.Sort(l.inputs)
				l.inputs = slices.Compact(l.inputs)
			}
			if len(l.inputs) <= 1 {
				on = append(on, l.cond)
			}
			return len(l.inputs) <= 1
		})

		j := newJoin(innerJoin, inputs[a], inputs[b], cmp.Or(inputs[b].at, top.at))
		j.joinOn(on)
		j.rows, inputs[a], inputs[b] = rows, j, nil
	}

	return inputs[0]
}

// links estimates the conditions between inputs. Columns that are equal, also through others, are taken to have as many
// values as the smallest of their tables has rows, as if they referred to its key.
func (p *planner) links(conds []*expr.Expr, inputs []*node, offers []*colSet) (all []*link) {
	values := map[expr.ID]float64{}
	for _, c := range conds {
		l, cols := &link{cond: c}, columnsOf(c).list()
		x, y, _ := expr.Equality(c)
		for i, in := range inputs {
			own := slices.IndexFunc(cols, offers[i].has)
			if own < 0 {
				continue
			}

			rows := max(in.rows, 1)
			if t := p.owners[cols[own]]; t != nil {
				rows = rowsOf(t)
			}
			l.inputs = append(l.inputs, i)
			if x != nil {
				l.rows = min(cmp.Or(l.rows, rows), rows)
			}
		}

		all = append(all, l)
		if x != nil && slices.ContainsFunc(l.inputs, func(i int) bool { return columnsOf(x).meets(offers[i]) && columnsOf(y).meets(offers[i]) }) {
			l.rows = 0 // it can be no key
		}
	}

	for range 3 {
		for _, l := range all {
			if x, y, _ := expr.Equality(l.cond); l.rows > 0 {
				l.values = min(l.rows, cmp.Or(values[x.ID], l.rows), cmp.Or(values[y.ID], l.rows))
				values[x.ID], values[y.ID] = l.values, l.values
			}
		}
	}
	return all
}

// nextPair returns the inputs to join next, a before b, and the rows that this is expected to give. Those that have been
// joined to others are nil.
func nextPair(inputs []*node, links []*link) (a, b int, rows float64) {
	type pair struct {
		a, b         int
		values, most float64
	}

	var pairs []*pair
	known := map[[2]int]*pair{}
	for _, l := range links {
		if len(l.inputs) != 2 {
			continue
		}
		x := known[[2]int(l.inputs)]
		if x == nil {
			x = &pair{a: l.inputs[0], b: l.inputs[1], values: 1}
			known[[2]int(l.inputs)], pairs = x, append(pairs, x)
		}
		x.values, x.most = x.values*max(l.values, 1), max(x.most, l.rows)
	}

	if pairs == nil {
		pairs = []*pair{{b: 1 + slices.IndexFunc(inputs[1:], func(n *node) bool { return n != nil })}}
	}
	size := func(x *pair) float64 { return max(1, inputs[x.a].rows*inputs[x.b].rows/max(1, min(x.values, x.most))) }
	best := slices.MinFunc(pairs, func(x, y *pair) int {
		return cmp.Or(cmp.Compare(min(y.most, 1), min(x.most, 1)), cmp.Compare(size(x), size(y)))
	})
	return best.a, best.b, size(best)
}

// prune sets the columns of an arranged tree to those that are needed, and drops what computes others.
func (p *planner) prune(n *node, need *colSet) {
	need = need.shared(n.offers())
	n.cols = need.list()
	switch n.op {
	case opScan:
		_, rest := n.pushed()
		n.reads = columnsOf(rest...).add(n.cols...).list()
		p.width += len(n.reads)
	case opMap:
		n.exprs, n.out = needed(n.exprs, n.out, need), needed(n.out, n.out, need)
	case opWindow:
		n.funcs, n.out = needed(n.funcs, n.out, need), needed(n.out, n.out, need)
	case opAggregate:
		keys, results := n.out[:len(n.keys)], n.out[len(n.keys):]
		n.aggs = needed(n.aggs, results, need)
		n.out = slices.Concat(keys, needed(results, results, need))
		need = &colSet{}
		p.width += len(n.aggs)
	case opJoin, opUnnest:
		p.width += len(n.cols)
	}

	need.read(n.conds...).read(n.computes()...)
	for _, in := range n.in {
		p.prune(in, need)
	}
}

// needed returns the elements of all whose columns are needed.
func needed[T any](all []T, cols []int, need *colSet) (some []T) {
	for i, c := range cols {
		if need.has(c) {
			some = append(some, all[i])
		}
	}
	return some
}
