package sql

import (
	"errors"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
)

// maxJoins limits the joins of a query, with the subqueries and window functions in its expressions.
const maxJoins = 500

func (p *planner) countJoin(at int) error {
	p.joins++
	if p.joins > maxJoins {
		return syntax.LimitErrorf(p.binder.Text, at, "the query has more than %d joins, subqueries and window functions: split it",
			maxJoins)
	}
	return nil
}

// from binds the tables of FROM with their joins, and adds them to a scope.
func (p *planner) from(all []syntax.Source, scope *tables) (n *node, err error) {
	for i := 0; i < len(all); i += 1 + all[i].Group {
		if i > 0 && all[i].Comma && keepsRight(all[i+1:]) { // the joins after the comma come first
			after := &tables{p: p, outer: scope.outer}
			r, err := p.from(all[i:], after)
			scope.sources = append(scope.sources, after.sources...)
			return newJoin(innerJoin, n, r, all[i].Place()), err
		}

		n, err = p.join(n, &all[i], all[i+1:i+1+all[i].Group], scope)
		if err != nil {
			return nil, err
		}
	}

	if n == nil {
		n = &node{op: opOne}
	}
	return n, nil
}

// keepsRight reports whether a RIGHT or FULL JOIN comes before the next comma.
func keepsRight(all []syntax.Source) bool {
	i := slices.IndexFunc(all, func(s syntax.Source) bool { return s.Comma || s.Join == syntax.Right || s.Join == syntax.Full })
	return i >= 0 && !all[i].Comma
}

// join adds a source to the rows so far, which are nil for the first one. members are those of a join in parentheses.
func (p *planner) join(l *node, from *syntax.Source, members []syntax.Source, scope *tables) (*node, error) {
	if from.Unnest != nil && joinsEachRow(from) {
		return p.joinElements(l, from, scope)
	}

	right := &tables{p: p, outer: scope.outer}
	r, err := p.joinedSide(from, members, right)
	if err != nil || l == nil {
		scope.sources = append(scope.sources, right.sources...)
		return r, err
	}
	if err := p.countJoin(from.Place()); err != nil {
		return nil, err
	}

	conds, err := p.using(from, scope, right)
	if err != nil {
		return nil, err
	}
	scope.sources = append(scope.sources, right.sources...)
	st := p.newStage(scope)
	if from.Join == syntax.Inner {
		return st.filter(newJoin(innerJoin, l, r, from.Place(), conds...), from.On)
	}

	on, err := st.conditions(from.On)
	if err != nil {
		return nil, err
	}

	for _, a := range st.pending { // a subquery in ON is computed for the rows of one side
		switch {
		case !a.uses.meets(l.offers()):
			r, err = a.add(r)
		case !a.uses.meets(r.offers()):
			l, err = a.add(l)
		default:
			err = p.fail(from.On.Place(), "a subquery in the ON of an outer join can use the columns of only one side: join its table instead")
		}

		if err != nil {
			return nil, err
		}
	}

	kind := leftJoin
	if from.Join == syntax.Right {
		l, r = r, l
	} else if from.Join == syntax.Full {
		kind = fullJoin
	}
	return newJoin(kind, l, r, from.Place(), append(conds, on...)...), nil
}

// joinedSide binds the right side of a join, which cannot use the columns of the left side, and adds it to an empty scope.
func (p *planner) joinedSide(from *syntax.Source, members []syntax.Source, scope *tables) (*node, error) {
	switch {
	case from.Group > 0:
		return p.from(members, scope)
	case from.Unnest != nil:
		n, err := p.joinElements(nil, &syntax.Source{At: from.At, Unnest: from.Unnest, Alias: from.Alias, Columns: from.Columns}, scope)
		if wrong, ok := errors.AsType[*syntax.Error](err); ok && strings.HasPrefix(wrong.Msg, noColumn) {
			err = p.fail(from.Place(), "to use the columns of other tables, unnest is joined with a comma, "+
				"with JOIN … ON, or with LEFT JOIN … ON true")
		}
		return n, err
	}

	n, src, err := p.source(from, scope.outer)
	scope.sources = append(scope.sources, src)
	return n, err
}

// using returns the conditions of USING for the sources of right, which are about to be added to a scope.
func (p *planner) using(from *syntax.Source, scope, right *tables) (conds []*expr.Expr, err error) {
	at := from.Place()
	for _, u := range from.Using {
		name := &syntax.Name{At: from.At, Parts: []string{u}, Quoted: true}
		l, err := (&tables{p: p, sources: scope.sources}).Column(name)
		if err != nil {
			return nil, err
		}

		r, err := (&tables{p: p, sources: right.sources}).Column(name)
		if err != nil {
			return nil, err
		}
		eq, err := p.binder.Compose(&syntax.Binary{At: from.At, Op: "=", L: expr.Given(at, l), R: expr.Given(at, r)})
		if err != nil {
			return nil, err
		}

		conds = append(conds, eq)
		for _, left := range scope.sources {
			u := left.storedName(u)
			path, _, err := rows.FindColumn(left.schema, u)
			if err != nil || hasName(left.using, u) || (from.Join != syntax.Right && from.Join != syntax.Full) {
				continue
			}
			if left.merged == nil {
				left.merged = map[int]*expr.Expr{}
			}

			left.merged[path[0]] = r
			if from.Join == syntax.Full {
				left.merged[path[0]] = p.coalesce(l, r)
			}
		}
	}

	for _, src := range right.sources {
		for _, u := range from.Using {
			src.using = append(src.using, src.storedName(u))
		}
	}
	return conds, nil
}

// source binds a table or a query of FROM.
func (p *planner) source(from *syntax.Source, outer *expr.Binder) (*node, *source, error) {
	if from.Query == nil {
		names := []string{from.Alias}
		if last := from.Parts[len(from.Parts)-1]; from.Alias == "" {
			names = []string{last, strings.Join(from.Parts, "."), last[strings.LastIndexAny(last, "./")+1:]}
		}
		t := &scanned{index: p.index[from], snap: p.tables[p.index[from]]}
		src := tableSource(t, t.snap.Schema(), names...)
		return &node{op: opScan, table: t, at: from.Place()}, src, p.rename(src, from)
	}

	if from.Named {
		outer = nil // it was written elsewhere
	}
	rel, err := p.combined(from, outer)
	if err != nil {
		return nil, nil, err
	}

	n, cols, err := p.settled(rel)
	if err != nil {
		return nil, nil, err
	}

	names := uniqueNames(rel.items)
	src := p.sourceOf(from, names, cols)
	for i, it := range slices.Backward(rel.items) {
		if names[i] != it.name && !slices.Contains(names, it.name) {
			src.numbered[it.name] = names[i]
		}
	}
	return n, src, p.rename(src, from)
}

func (p *planner) sourceOf(from *syntax.Source, names []string, cols []int) *source {
	src := &source{names: []string{from.Alias}, cols: map[int]int{}, numbered: map[string]string{}}
	for i, c := range cols {
		src.cols[i] = c
		src.schema.Fields = append(src.schema.Fields, schema.Field{Name: names[i], Type: p.columns[c].Type, Nullable: true})
	}
	return src
}

// rename applies the names in brackets after a source to its columns.
func (p *planner) rename(src *source, from *syntax.Source) error {
	if len(from.Columns) > len(src.schema.Fields) {
		return p.fail(from.Place(), "%s has %d columns, but %d names for them", from.Alias, len(src.schema.Fields), len(from.Columns))
	}
	src.schema.Fields = slices.Clone(src.schema.Fields)
	for i, name := range from.Columns {
		src.schema.Fields[i].Name = name
	}

	for i, name := range from.Columns {
		if slices.ContainsFunc(src.schema.Fields[i+1:], func(f schema.Field) bool { return strings.EqualFold(f.Name, name) }) {
			return p.fail(from.Place(), "%s has two columns named %s: rename one", from.Alias, name)
		}
	}

	return nil
}

// joinsEachRow reports whether the join of an unnest can be computed for each row on its own.
func joinsEachRow(from *syntax.Source) bool {
	always, _ := from.On.(*syntax.Literal)
	return from.Using == nil && (from.Join == syntax.Inner || (from.Join == syntax.Left && always != nil && always.Text == "true"))
}

// joinElements adds unnest(…) to the rows so far.
func (p *planner) joinElements(l *node, from *syntax.Source, scope *tables) (*node, error) {
	if l == nil {
		l = &node{op: opOne}
	}

	st := p.newStage(scope)
	n, err := st.elements(from.Unnest)
	if err != nil {
		return nil, err
	}
	if from.Join == syntax.Left {
		n.kind = leftJoin
	}

	l, err = st.attach(l, phaseRows)
	if err != nil {
		return nil, err
	}
	name := from.Alias
	if name == "" {
		name = "unnest"
	}

	src := p.sourceOf(from, []string{name}, n.out)
	if err := p.rename(src, from); err != nil {
		return nil, err
	}
	scope.sources = append(scope.sources, src)
	return st.filter(n.over(l), from.On)
}

// combined binds a query of FROM, and those that a set operation combines with it. Their columns get common types.
func (p *planner) combined(from *syntax.Source, outer *expr.Binder) (relation, error) {
	var all []relation
	for _, s := range append([]*syntax.Select{from.Query}, from.More...) {
		rel, err := p.selected(s, outer)
		if err != nil || len(from.More) == 0 {
			return rel, err
		}
		all = append(all, rel)
		if len(rel.items) != len(all[0].items) {
			return rel, p.fail(s.Items[0].Place(), "the queries of a UNION, EXCEPT or INTERSECT must have as many columns as the first: %d, but "+
				"this one has %d", len(all[0].items), len(rel.items))
		}
	}

	out := relation{node: &node{op: opUnion, at: from.Place()}}
	for _, rel := range all {
		out.in = append(out.in, &node{op: opMap, in: []*node{rel.node}})
	}

	places, column := make([]syntax.Node, len(all)), make([]*expr.Expr, len(all))
	for i, it := range all[0].items {
		for k, rel := range all {
			places[k], column[k] = syntax.At(rel.items[i].at), rel.items[i].expr
		}
		if err := p.binder.Unify(places, column); err != nil {
			return out, err
		}
		if from.Set != syntax.Union && nestedType(column[0].Type) {
			return out, p.fail(it.at, "EXCEPT and INTERSECT cannot compare values of %s: column %s", column[0].Type, it.name)
		}

		col := p.newColumn(it.name, column[0].Type)
		for k, m := range out.in {
			m.exprs, m.out = append(m.exprs, column[k]), append(m.out, col)
		}
		out.out, out.items = append(out.out, col), append(out.items, item{it.name, p.ref(col), it.at})
	}

	if from.Set != syntax.Union {
		return p.compared(out, from)
	}
	return out, nil
}

// compared turns the union of two queries into their EXCEPT or INTERSECT: it keeps the rows that only the first has, or
// both. For ALL, equal rows of each query are numbered first, which makes them different.
func (p *planner) compared(rel relation, from *syntax.Source) (relation, error) {
	union, values := rel.node, p.refs(rel.out)
	side, number := p.newColumn("side", bigint), p.newColumn("number", bigint)
	for k, m := range union.in {
		m.exprs, m.out = append(m.exprs, constant(bigint, int64(k))), append(m.out, side)
		if from.All {
			union.in[k] = &node{
				op:    opWindow,
				in:    []*node{m},
				keys:  values,
				funcs: []*windowFunc{{name: "row_number"}},
				out:   []int{number},
				at:    from.Place(),
			}
		}
	}

	union.out = append(union.out, side)
	if from.All {
		union.out, values = append(union.out, number), append(slices.Clip(values), p.ref(number))
	}
	g := &node{op: opAggregate, in: []*node{union}, at: from.Place()}
	for _, v := range values {
		p.addKey(g, v)
	}

	var conds []*expr.Expr
	for k, op := range []string{">", map[syntax.SetKind]string{syntax.Except: "=", syntax.Intersect: ">"}[from.Set]} {
		count, err := p.aggregated(g, aggregate{name: "count", filter: p.binary(p.ref(side), "=", constant(bigint, int64(k)))})
		if err != nil {
			return rel, err
		}
		conds = append(conds, p.binary(count, op, constant(bigint, 0)))
	}

	rel.node = g.where(conds...)
	return rel, nil
}
