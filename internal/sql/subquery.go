package sql

import (
	"errors"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
)

// phase is when a query computes a value.
type phase uint8

const (
	phaseRows   phase = iota // before HAVING
	phaseWindow              // after it
	phaseUnnest              // after all window functions
)

// stage is a Scope for expressions whose values need operators of their own: subqueries, window functions and unnest.
// It binds them to new columns, and attach puts the operators for these on top of the rows.
type stage struct {
	expr.Scope
	p       *planner
	binder  *expr.Binder // with this scope
	late    bool         // window functions and unnest are allowed
	bound   map[syntax.Node]*expr.Expr
	pending []attachment
	phases  map[int]phase // of the new columns
	windows []*node
	unnest  *node
}

// attachment adds operators to rows.
type attachment struct {
	uses  *colSet
	phase phase
	add   func(*node) (*node, error)
}

func (p *planner) newStage(scope expr.Scope) *stage {
	b := p.binder
	s := &stage{Scope: scope, p: p, binder: &b, bound: map[syntax.Node]*expr.Expr{}, phases: map[int]phase{}}
	b.Scope = s
	return s
}

// subqueryOf returns the query of a node that is one, or that is IN with one.
func subqueryOf(n syntax.Node) *syntax.Select {
	switch n := n.(type) {
	case *syntax.Subquery:
		return n.Query
	case *syntax.In:
		return n.Query
	}
	return nil
}

// Replace implements expr.Scope.
func (s *stage) Replace(n syntax.Node) (e *expr.Expr, err error) {
	if e := s.bound[n]; e != nil {
		return e, nil
	}

	switch c, _ := n.(*syntax.Call); {
	case c != nil && s.late && c.Over != nil:
		e, err = s.windowed(c)
	case c != nil && s.late && c.Name == "unnest":
		e, err = s.unnested(c)
	default:
		of, keyed := n.(*syntax.Subscript)
		e, err = s.Scope.Replace(n)
		if e != nil || err != nil || (!keyed && subqueryOf(n) == nil) {
			return e, err
		}

		if !keyed {
			e, err = s.subquery(n, markJoin)
		} else {
			e, err = s.binder.Bind(of.X)
			if err == nil {
				e, err = s.p.valueAt("the value", of.Key, e)
			}
		}
	}

	if err == nil {
		s.bound[n] = e
	}
	return e, err
}

// trying is a stage that knows only the subqueries that have been bound.
type trying struct{ *stage }

// Replace implements expr.Scope.
func (t trying) Replace(n syntax.Node) (*expr.Expr, error) {
	if subqueryOf(n) != nil && t.bound[n] == nil {
		return nil, errors.New("the subquery is no key")
	}
	return t.stage.Replace(n)
}

func (s *stage) phaseOf(cols *colSet) (last phase) {
	for c, ph := range s.phases {
		if cols.has(c) {
			last = max(last, ph)
		}
	}
	return last
}

// later notes operators that read some columns and make others.
func (s *stage) later(ph phase, uses *colSet, makes []int, add func(*node) (*node, error)) {
	ph = max(ph, s.phaseOf(uses))
	for _, c := range makes {
		s.phases[c] = ph
	}
	s.pending = append(s.pending, attachment{uses, ph, add})
}

// attach adds the pending operators up to a phase.
func (s *stage) attach(n *node, upTo phase) (_ *node, err error) {
	slices.SortStableFunc(s.pending, func(a, b attachment) int { return int(a.phase) - int(b.phase) })
	for ; len(s.pending) > 0 && s.pending[0].phase <= upTo && err == nil; s.pending = s.pending[1:] {
		n, err = s.pending[0].add(n)
	}
	return n, err
}

// conditions binds a condition, which may be nil, and returns its conjuncts.
func (s *stage) conditions(cond syntax.Node) ([]*expr.Expr, error) {
	if cond == nil {
		return nil, nil
	}
	e, err := s.binder.Condition(cond)
	if err != nil {
		return nil, err
	}
	return expr.Conjuncts(e), nil
}

// filter returns the rows that satisfy a condition, which may be nil. Where IN and EXISTS alone decide about a row, they
// are joins that drop rows.
func (s *stage) filter(n *node, cond syntax.Node) (*node, error) {
	var conds []*expr.Expr
	for todo := []syntax.Node{cond}; len(todo) > 0; {
		c, kind := todo[len(todo)-1], semiJoin
		todo = todo[:len(todo)-1]
		if both, ok := c.(*syntax.Binary); ok && both.Op == "AND" {
			todo = append(todo, both.R, both.L)
			continue
		}

		test := c
		if not, ok := c.(*syntax.Unary); ok && not.Op == "NOT" {
			test, kind = not.X, antiJoin
		}

		var more []*expr.Expr
		var err error
		if sub, ok := test.(*syntax.Subquery); (ok && sub.Exists) || (!ok && kind == semiJoin && subqueryOf(test) != nil) {
			_, err = s.subquery(test, kind)
		} else {
			more, err = s.conditions(c)
		}

		conds = append(conds, more...)
		if err != nil {
			return nil, err
		}
	}

	made := &colSet{}
	for c := range s.phases {
		made.add(c)
	}

	after, before := split(conds, made.meets)
	n, err := s.attach(n.where(before...), phaseRows)
	if err != nil {
		return nil, err
	}
	return n.where(after...), nil
}

// subquery binds a query in an expression. IN and EXISTS become a join of the given kind, and have a value if that is markJoin.
func (s *stage) subquery(n syntax.Node, kind joinKind) (*expr.Expr, error) {
	p, at := s.p, n.Place()
	if err := p.countJoin(at); err != nil {
		return nil, err
	}
	rel, err := p.selected(subqueryOf(n), s.binder)
	if err != nil {
		return nil, err
	}

	in, isIn := n.(*syntax.In)
	switch {
	case !isIn && n.(*syntax.Subquery).Exists:
		return s.tested(rel.node, kind, at), nil
	case len(rel.items) != 1 && isIn:
		return nil, p.fail(rel.items[0].at, "a query after IN must have one column, but this one has %d", len(rel.items))
	case len(rel.items) != 1:
		return nil, p.fail(rel.items[0].at, "a query that stands for a value must have one column, but this one has %d", len(rel.items))
	case !isIn:
		return s.scalar(rel, at), nil
	}

	x, err := s.binder.Bind(in.X)
	if err != nil {
		return nil, err
	}
	both := []*expr.Expr{x, rel.items[0].expr}
	if err := s.binder.Comparable([]syntax.Node{in.X, in}, both); err != nil {
		return nil, err
	}

	m := &node{op: opMap, in: []*node{rel.node}}
	x, y := both[0], p.ref(p.addColumn(m, rel.items[0].name, both[1]))
	found := s.tested(m, kind, at, p.binary(x, "=", y))
	if kind != markJoin {
		return nil, nil
	}

	// A value that is not found may be one of the NULLs of the query, and NULL may be any of its values.
	summary := &node{op: opAggregate, in: []*node{m}, at: at}
	nulls, err := p.aggregated(summary, aggregate{name: "max", arg: p.compose(&syntax.IsNull{X: operand(y)})})
	if err != nil {
		return nil, err
	}

	s.scalar(relation{summary, []item{{expr: nulls}}}, at)
	yes, no := operand(constant(boolean, 1)), operand(constant(boolean, 0))
	unknown := &syntax.Binary{Op: "OR", L: operand(nulls), R: &syntax.IsNull{X: operand(x)}}
	return p.compose(&syntax.Case{
		When: []syntax.Node{operand(found), &syntax.IsNull{X: operand(nulls)}, unknown},
		Then: []syntax.Node{yes, no, &syntax.Literal{}},
		Else: no,
	}), p.share(m, at)
}

// tested joins a subquery that is only asked whether it has a row that satisfies some conditions.
func (s *stage) tested(sub *node, kind joinKind, at int, conds ...*expr.Expr) (mark *expr.Expr) {
	var out []int
	if kind == markJoin {
		out = []int{s.p.newColumn("found", boolean)}
		mark = s.p.ref(out[0])
	}

	s.later(phaseRows, sub.uses().read(conds...), out, func(rows *node) (*node, error) {
		r, on, err := s.p.uncorrelated(sub, rows, at)
		on = append(on, conds...)
		if len(on) == 0 && !s.p.opts.Repeatable {
			r = &node{op: opSort, in: []*node{r}, limit: 1, at: at}
		}
		j := newJoin(kind, rows, r, at, on...)
		j.out = out
		return j, err
	})
	return mark
}

// scalar joins a subquery that stands for a value, and returns that.
func (s *stage) scalar(rel relation, at int) *expr.Expr {
	p, sub, value := s.p, rel.node, rel.items[0].expr
	total, kind := sub.op == opAggregate && len(sub.keys) == 0, leftJoin
	if !total {
		col := p.newColumn(rel.items[0].name, value.Type)
		sub = &node{op: opMap, in: []*node{sub}, exprs: []*expr.Expr{value}, out: []int{col}}
		value = p.ref(col)
		kind = singleJoin
	}

	s.later(phaseRows, sub.uses(), sub.out, func(rows *node) (*node, error) {
		if c := p.correlation(sub, rows, at); total {
			if r, on, ok := c.lift(sub, true); ok {
				return p.joinTotals(rows, r, at, on)
			}
		}
		r, on, err := p.uncorrelated(sub, rows, at)
		return newJoin(kind, rows, r, at, on...), err
	})
	return value
}

// elements returns an unnest without an input.
func (s *stage) elements(array syntax.Node) (*node, error) {
	e, err := s.binder.Bind(array)
	if err != nil {
		return nil, err
	}
	if e.Type.Kind != schema.Array {
		return nil, s.p.fail(array.Place(), "unnest needs an array, but this is %s", e.Type)
	}
	return &node{op: opUnnest, exprs: []*expr.Expr{e}, out: []int{s.p.newColumn("unnest", *e.Type.Elem)}, at: array.Place()}, nil
}

// unnested binds unnest(…) in the columns of the result.
func (s *stage) unnested(c *syntax.Call) (*expr.Expr, error) {
	if len(c.Args) != 1 || c.Distinct || c.Filter != nil || c.OrderBy != nil {
		return nil, s.p.fail(c.Place(), "unnest takes one array")
	}

	n, err := s.elements(c.Args[0])
	switch {
	case err != nil:
		return nil, err
	case s.unnest == nil:
		s.unnest = n
		s.later(phaseUnnest, columnsOf(n.exprs...), n.out, func(rows *node) (*node, error) { return n.over(rows), nil })
	case s.unnest.exprs[0].ID != n.exprs[0].ID:
		return nil, s.p.fail(c.Place(), "the columns can have only one unnest: write the others in FROM, as in FROM t, unnest(t.tags) AS u(tag)")
	}

	return s.p.ref(s.unnest.out[0]), nil
}
