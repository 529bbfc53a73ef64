package sql

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
)

// relation is a bound query: its rows, and the expressions over them that are the columns of its result.
type relation struct {
	*node
	items []item
}

// selected binds a query. outer resolves the names that its tables do not have; it may be nil.
func (p *planner) selected(s *syntax.Select, outer *expr.Binder) (rel relation, err error) {
	scope := &tables{p: p, outer: outer}
	rel.node, err = p.from(s.From, scope)
	if err != nil {
		return rel, err
	}

	given := p.orderOf(s.From)
	top := p.newStage(scope)
	rel.node, err = top.filter(rel.node, s.Where)
	if err != nil {
		return rel, err
	}

	single := top
	var g *groups

	if grouped(s) {
		g, err = p.groupBy(s, scope, single)
		if err != nil {
			return rel, err
		}
		g.given = given
		if err := g.shareOrder(s); err != nil {
			return rel, err
		}
		top = p.newStage(g)
	}

	top.late = true
	for i := range s.Items {
		rel.items, err = p.addItem(rel.items, top.binder, scope, &s.Items[i], g)
		if err != nil {
			return rel, err
		}
	}

	top.binder.Scope = &aliased{Scope: top, items: rel.items, grouped: g != nil}
	having, err := top.conditions(s.Having)
	if err != nil {
		return rel, err
	}
	qualify, err := top.conditions(s.Qualify)
	if err != nil {
		return rel, err
	}

	order, err := p.orderBy(s, top, rel.items)
	if err != nil {
		return rel, err
	}

	if g != nil {
		rel.node, err = single.attach(rel.node, phaseRows)
		if err != nil {
			return rel, err
		}
		rel.node = g.over(rel.node)
	}

	if top.phaseOf(columnsOf(having...)) > phaseRows {
		return rel, p.fail(s.Having.Place(), "HAVING comes before window functions and unnest: use QUALIFY")
	}
	rel.node, err = top.attach(rel.node, phaseRows)
	if err != nil {
		return rel, err
	}

	rel.node, err = top.attach(rel.where(having...), phaseUnnest)
	if err != nil {
		return rel, err
	}

	rel.node = rel.where(qualify...)
	p.orders[s] = order // finish changes its expressions in place
	if order == nil && g == nil && !s.Distinct {
		p.orders[s] = given
	}
	return p.finish(s, rel, order)
}

// finish adds DISTINCT, ORDER BY and LIMIT.
func (p *planner) finish(s *syntax.Select, rel relation, order []ordering) (relation, error) {
	sorts := len(order) > 0 || s.Limit >= 0 || s.Offset > 0
	if !s.Distinct && !sorts {
		return rel, nil
	}
	next := &node{op: opMap, in: []*node{rel.node}, at: startOf(s)}
	if s.Distinct {
		next.op = opAggregate
	}

	computed := map[expr.ID]int{}
	for i, it := range rel.items {
		col, ok := computed[it.expr.ID]
		switch {
		case ok:
		case s.Distinct && nestedType(it.expr.Type):
			return rel, p.fail(it.at, "DISTINCT cannot compare values of %s: column %s", it.expr.Type, it.name)
		case s.Distinct && len(next.keys) == maxColumns:
			return rel, fmt.Errorf("%w: DISTINCT has more than %d columns. Select fewer", expr.ErrMemory, maxColumns)
		case s.Distinct:
			if err := p.binder.Groupable(syntax.At(it.at), it.expr); err != nil {
				return rel, err
			}
			if it.name == "_cdc_sequence" {
				p.differs("does not have the columns _cdc_* and _event_id, which make all rows distinct")
			}
			col = p.addKey(next, it.expr)
		case it.expr.Const != nil:
			continue
		default:
			col = p.addColumn(next, it.name, it.expr)
		}

		computed[it.expr.ID] = col
		if it.expr.Const == nil { // a literal still takes the type of what it is compared with
			rel.items[i].expr = p.ref(col)
		}
	}

	for i, o := range order {
		if col, ok := computed[o.expr.ID]; ok {
			order[i].expr = p.ref(col)
		}
	}

	rel.node = next
	if sorts {
		rel.node = &node{op: opSort, in: []*node{next}, order: order, limit: s.Limit, offset: s.Offset, at: cmp.Or(s.OrderAt, s.LimitAt)}
	}
	return rel, nil
}

// startOf returns the position of the columns of a query.
func startOf(s *syntax.Select) int {
	if len(s.Items) == 0 {
		return 0
	}
	return s.Items[0].Place()
}

// addColumn returns the column of a map that has the values of an expression.
func (p *planner) addColumn(m *node, name string, e *expr.Expr) int {
	col := p.columnFor(name, e)
	if !p.plain(e) {
		m.exprs, m.out = append(m.exprs, e), append(m.out, col)
	}
	return col
}

// settled computes the items of a query, and returns their columns. One that is NULL in all rows is text.
func (p *planner) settled(rel relation) (*node, []int, error) {
	m := &node{op: opMap, in: []*node{rel.node}}
	cols := make([]int, len(rel.items))
	for i, it := range rel.items {
		e, err := typed(it.expr)
		if err != nil {
			return nil, nil, err
		}
		cols[i] = p.addColumn(m, it.name, e)
	}

	return m, cols, nil
}

func typed(e *expr.Expr) (*expr.Expr, error) {
	if e.Type.Kind != schema.Void {
		return e, nil
	}
	return expr.Cast(e, schema.Of(schema.String))
}

// grouped reports whether a query has groups.
func grouped(s *syntax.Select) bool {
	found := s.GroupBy != nil || s.Having != nil
	walkGrouped(s, func(n syntax.Node) { found = found || isAggregate(n) })
	return found
}

// walkGrouped visits the expressions of a query that may have aggregates.
func walkGrouped(s *syntax.Select, inspect func(syntax.Node)) {
	for _, it := range s.Items {
		syntax.Walk(it.X, inspect)
	}
	for _, o := range s.OrderBy {
		syntax.Walk(o.X, inspect)
	}
	syntax.Walk(s.Having, inspect)
	syntax.Walk(s.Qualify, inspect)
}

func (p *planner) groupBy(s *syntax.Select, scope *tables, single *stage) (*groups, error) {
	try := p.binder
	try.Scope = trying{single}
	g := &groups{node: &node{op: opAggregate, at: startOf(s)}, rows: scope, in: single.binder, try: try.Remembering()}
	for _, n := range s.GroupBy {
		k, err := groupKey(single.binder, s, n)
		if err != nil {
			return nil, err
		}
		p.addKey(g.node, k)
	}

	return g, nil
}

// groupKey binds an expression of GROUP BY, which may be the place or the name of a column of the result.
func groupKey(b *expr.Binder, s *syntax.Select, n syntax.Node) (*expr.Expr, error) {
	place := n
	if l, ok := n.(*syntax.Literal); ok && l.Kind == syntax.Number {
		i, err := strconv.Atoi(l.Text)
		if err != nil || i < 1 || i > len(s.Items) || s.Items[i-1].X == nil {
			return nil, syntax.Errorf(b.Text, n.Place(), "the result has no column %s to group by", l.Text)
		}
		n = s.Items[i-1].X
	}

	if c, ok := n.(*syntax.Call); ok && (c.Name == "rollup" || c.Name == "cube") {
		return nil, syntax.Errorf(b.Text, n.Place(), "%s is not supported: write a UNION ALL with a query for each level",
			strings.ToUpper(c.Name))
	}

	e, err := b.Bind(n)
	if name, ok := n.(*syntax.Name); ok && err != nil && len(name.Parts) == 1 {
		for _, it := range s.Items {
			if it.X != nil && strings.EqualFold(it.As, name.Parts[0]) {
				e, err = b.Bind(it.X)
			}
		}
		if err != nil && strings.EqualFold(name.Parts[0], "ALL") {
			err = syntax.Errorf(b.Text, n.Place(), "GROUP BY ALL is not supported: name the columns, or their places as in GROUP BY 1, 2")
		}
	}

	if err != nil {
		return nil, err
	}
	if nestedType(e.Type) {
		return nil, syntax.Errorf(b.Text, place.Place(), "values of %s can't be grouped", e.Type)
	}
	return e, b.Groupable(place, e)
}

func nestedType(t schema.Type) bool {
	return t.Kind == schema.Array || t.Kind == schema.Map || t.Kind == schema.Struct || t.Kind == schema.Variant
}

// addItem adds the columns of the result that an item stands for. g is nil if the query has no groups.
func (p *planner) addItem(items []item, b *expr.Binder, scope *tables, it *syntax.Item, g *groups) ([]item, error) {
	if it.X == nil {
		all := scope.star(it)
		if len(all) == 0 {
			return nil, p.fail(it.Place(), "* matches no column: there is no such table in FROM")
		}
		if g != nil {
			if err := g.star(all); err != nil {
				return nil, err
			}
		}
		return append(items, all...), b.Meter.Count(len(all), 0)
	}

	e, err := b.Bind(it.X)
	if b.Postgres {
		return append(items, item{p.postgresName(it), e, it.Place()}), err
	}

	name := it.As
	if n, ok := it.X.(*syntax.Name); ok && name == "" {
		name = n.Parts[len(n.Parts)-1]
	}
	if name == "" {
		name = cmp.Or(memberName(b.Text, it.X), it.Label)
	}
	return append(items, item{name, e, it.Place()}), err
}

// star returns all columns of all tables, or of one.
func (s *tables) star(it *syntax.Item) (all []item) {
	for _, src := range s.sources {
		if it.Of != "" && !hasName(src.names, it.Of) {
			continue
		}

		for k, f := range src.schema.Fields {
			if star := s.p.opts.Star; star != nil && src.table != nil && !star(src.table.snap, src.table.schema.Fields[k].Name) {
				continue
			}
			if s.p.binder.Postgres && src.table != nil && isOwnColumn(src.schema, f.Name) {
				continue
			}
			if it.Of != "" || !hasName(src.using, f.Name) {
				all = append(all, item{f.Name, s.field(src, k, it.Of != ""), it.Place()})
			}
		}

		if (s.p.opts.MySQL || s.p.binder.Postgres) && it.Of == "" { // the columns of USING come first
			rank := func(it item) int {
				if hasName(src.using, it.name) {
					return 0
				}
				return 1
			}
			slices.SortStableFunc(all, func(x, y item) int { return rank(x) - rank(y) })
		}
	}

	return all
}

func (p *planner) orderBy(s *syntax.Select, top *stage, items []item) (order []ordering, err error) {
	groups := grouped(s)
	for _, o := range s.OrderBy {
		var e *expr.Expr
		if l, ok := o.X.(*syntax.Literal); ok && l.Kind == syntax.Number {
			i, err := strconv.Atoi(l.Text)
			if err != nil || i < 1 || i > len(items) {
				return nil, p.fail(l.Place(), "the result has no column %s to order by", l.Text)
			}
			e = items[i-1].expr
		} else {
			_, bare := o.X.(*syntax.Name) // within an expression, the column of a table takes precedence
			b := p.binder
			b.Scope = &aliased{Scope: top, items: items, first: bare, grouped: groups}
			e, err = b.Bind(o.X)
			if err != nil {
				return nil, err
			}
		}

		if err := p.binder.Ordered(o.X, e); err != nil {
			return nil, err
		}
		if s.Distinct && !slices.ContainsFunc(items, func(it item) bool { return it.expr.ID == e.ID }) {
			return nil, p.fail(o.X.Place(), "with DISTINCT, ORDER BY takes columns of the result")
		}
		order = append(order, ordering{e, o.Desc, o.NullsFirst})
	}

	return order, nil
}

// uniqueNames returns the names of columns, with a number after those that are taken.
func uniqueNames(items []item) (names []string) {
	taken, last := map[string]bool{}, map[string]int{} // last is the last number that was added to a name
	for _, it := range items {
		name := it.name
		for taken[strings.ToLower(name)] {
			base := strings.ToLower(it.name)
			last[base]++
			name = fmt.Sprintf("%s_%d", it.name, last[base])
		}
		taken[strings.ToLower(name)], names = true, append(names, name)
	}

	return names
}
