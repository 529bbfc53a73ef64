package expr

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

var boolean = schema.Of(schema.Boolean)

var comparisons = map[string]Op{"=": Eq, "<>": Ne, "<": Lt, "<=": Le, ">": Gt, ">=": Ge}

func (b *Binder) binary(n *syntax.Binary) (*Expr, error) {
	if iv, ok := n.R.(*syntax.Interval); ok && (n.Op == "+" || n.Op == "-") {
		return b.shift(n, n.L, iv, n.Op == "-")
	}
	if iv, ok := n.L.(*syntax.Interval); ok && n.Op == "+" {
		return b.shift(n, n.R, iv, false)
	}
	if n.Op == "||" {
		b = b.forText()
	}

	args, nodes, err := b.both(n)
	if err != nil {
		return nil, err
	}

	switch n.Op {
	case "AND", "OR":
		for i := range args {
			args[i], err = b.truth(nodes[i], args[i])
			if err != nil {
				return nil, err
			}
		}

		op := And
		if n.Op == "OR" {
			op = Or
		}
		if b.Postgres {
			return guarded(n.Op, op, args)
		}
		return computed(n.Op, op, boolean, args, func(v []*vec.Vec, count int) (*vec.Vec, error) { return both(v[0], v[1], op, count), nil })
	case "IS DISTINCT FROM":
		if _, err := b.comparable(nodes, args); err != nil {
			return nil, err
		}
		return computed(n.Op, Other, boolean, args, distinct)
	case "||":
		if b.MySQL {
			e, err := mysqlConcat(args)
			return b.located(n, e, err)
		}
		if b.Postgres {
			e, err := b.pgConcat(args)
			return b.located(n, e, err)
		}
		return concat(args)
	}

	if b.Postgres && (n.Op == "=" || n.Op == "<>") && slices.ContainsFunc(args, isJSONB) {
		e, err := jsonEqual(args)
		if err == nil && n.Op == "<>" {
			e, err = b.not(&syntax.Unary{At: n.At, X: n}, e)
		}
		return b.located(n, e, err)
	}

	if op, ok := comparisons[n.Op]; ok {
		for i, a := range args {
			if op != Eq && op != Ne && a.Type.Kind == schema.String {
				if err := cmp.Or(b.Ordered(nodes[i], a), b.checkLabels(nodes, args)); err != nil {
					return nil, err
				}
			}
		}

		if _, err := b.comparable(nodes, args); err != nil {
			return nil, err
		}
		return computed(n.Op, op, boolean, args, func(v []*vec.Vec, _ int) (*vec.Vec, error) { return compare(v[0], v[1], op), nil })
	}

	if !b.MySQL && takesIntervals(n.Op, args) {
		e, err := b.intervalArithmetic(n, n.Op, args[0], args[1])
		return b.located(n, e, err)
	}
	arithmetic := b.arithmetic

	if b.MySQL {
		arithmetic = b.mysqlArithmetic
	} else if b.Postgres {
		arithmetic = b.pgArithmetic
	}

	b.operatorDiffers(n.Op, args[0].Type, args[1].Type)
	e, err := arithmetic(n, args)
	return b.located(n, e, err)
}

// comparable converts expressions to a common type whose values can be compared.
func (b *Binder) comparable(nodes []syntax.Node, args []*Expr) (schema.Type, error) {
	if slices.ContainsFunc(args, hasInterval) {
		return b.comparableIntervals(nodes, args)
	}
	for i, a := range args {
		if vec.ClassOf(a.Type) == vec.Nested {
			return a.Type, b.fail(nodes[i], "values of %s can't be compared", a.Type)
		}
	}

	if err := alignChars(args); err != nil {
		return text, b.fail(nodes[0], "%s", err)
	}
	if b.Postgres {
		return b.pgUnify(nodes, args, true)
	}

	if slices.ContainsFunc(args, func(a *Expr) bool { return numeral.Is(a.Type) }) { // text beside numerals is compared as they are
		for i, a := range args {
			if a.Type.Kind == schema.String {
				var err error
				args[i], err = Cast(a, numeral.Type)
				if err != nil {
					return a.Type, b.fail(nodes[i], "%s", err)
				}
			}
		}
	}

	return b.unify(nodes, args)
}

func (b *Binder) both(n *syntax.Binary) ([]*Expr, []syntax.Node, error) {
	nodes := []syntax.Node{n.L, n.R}
	args, err := b.all(nodes)
	return args, nodes, err
}

func (b *Binder) all(nodes []syntax.Node) ([]*Expr, error) {
	out := make([]*Expr, len(nodes))
	for i, n := range nodes {
		var err error
		out[i], err = b.Bind(n)
		if err == nil {
			err = b.computable(n, out[i])
		}
		if err != nil {
			return nil, err
		}
	}

	return out, nil
}

// anyNull returns which rows have a null in one of the columns, or nil if none has.
func anyNull(cols ...*vec.Vec) []bool {
	var out []bool
	for _, c := range cols {
		if c.Null == nil {
			continue
		}
		if out == nil {
			out = append([]bool{}, c.Null...)
			continue
		}

		for i, n := range c.Null {
			out[i] = out[i] || n
		}
	}

	return out
}

// both implements AND and OR. The result is null only if the other side does not decide it.
func both(l, r *vec.Vec, op Op, n int) *vec.Vec {
	decides := int64(0)
	if op == Or {
		decides = 1
	}
	out := vec.New(boolean, n)

	if l.Null == nil && r.Null == nil {
		for i, x := range l.Ints {
			out.Ints[i] = (x + r.Ints[i] + decides) >> 1
		}
		return out
	}

	for i := range out.Ints {
		x, y := l.Ints[i], r.Ints[i]
		xn, yn := l.IsNull(i), r.IsNull(i)
		switch {
		case (!xn && x == decides) || (!yn && y == decides):
			out.Ints[i] = decides
		case xn || yn:
			out.SetNull(i)
		default:
			out.Ints[i] = 1 - decides
		}
	}

	return out
}

// signs has the results of comparisons for less, equal and greater.
var signs = [...][3]int64{Eq: {0, 1, 0}, Ne: {1, 0, 1}, Lt: {1, 0, 0}, Le: {1, 1, 0}, Gt: {0, 0, 1}, Ge: {0, 1, 1}}

func compare(l, r *vec.Vec, op Op) *vec.Vec {
	out := vec.New(boolean, l.Len())
	sign := signs[op]
	switch {
	case l.Ints != nil:
		for i, x := range l.Ints {
			out.Ints[i] = sign[bit(x >= r.Ints[i])+bit(x > r.Ints[i])]
		}
	case l.Decs != nil:
		for i, x := range l.Decs {
			out.Ints[i] = sign[x.Cmp(r.Decs[i])+1]
		}
	case l.Strs != nil && (op == Eq || op == Ne) && !l.HasSpellings():
		for i, x := range l.Strs {
			out.Ints[i] = sign[bit(x == r.Strs[i])]
		}
	default:
		for i := range out.Ints {
			out.Ints[i] = sign[l.Compare(i, r, i)+1]
		}
	}

	out.Null = anyNull(l, r)
	return out
}

func distinct(v []*vec.Vec, n int) (*vec.Vec, error) {
	out := vec.New(boolean, n)
	for i := range out.Ints {
		xn, yn := v[0].IsNull(i), v[1].IsNull(i)
		if xn != yn || (!xn && v[0].Compare(i, v[1], i) != 0) {
			out.Ints[i] = 1
		}
	}
	return out, nil
}

func (b *Binder) not(n *syntax.Unary, x *Expr) (*Expr, error) {
	x, err := b.truth(n.X, x)
	if err != nil {
		return nil, err
	}

	return computed("NOT", Not, boolean, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(boolean, n)
		for i, t := range v[0].Ints {
			out.Ints[i] = 1 - t
		}
		out.Null = v[0].Null
		return out, nil
	})
}

func isNull(x *Expr) (*Expr, error) {
	return computed("IS NULL", IsNull, boolean, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(boolean, n)
		for i := range out.Ints {
			if v[0].IsNull(i) {
				out.Ints[i] = 1
			}
		}
		return out, nil
	})
}

func (b *Binder) in(n *syntax.In) (*Expr, error) {
	if n.Query != nil {
		return b.inQuery(n)
	}

	x, err := b.Bind(n.X)
	if err == nil {
		err = b.computable(n.X, x)
	}
	if err != nil {
		return nil, err
	}
	if x.literal == nil && !hasInterval(x) {
		if list := b.literalsAs(n.List, x.Type); list != nil {
			return inList(x, list)
		}
	}

	args, err := b.all(n.List)
	if err != nil {
		return nil, err
	}

	nodes, args := append([]syntax.Node{n.X}, n.List...), append([]*Expr{x}, args...)
	t, err := b.comparable(nodes, args)
	if err != nil {
		return nil, err
	}
	constant := true
	for _, a := range args[1:] {
		constant = constant && a.Const != nil
	}

	if !constant {
		return computed("IN", Other, boolean, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
			out := compare(v[0], v[1], Eq)
			for _, m := range v[2:] {
				out = both(out, compare(v[0], m, Eq), Or, n)
			}
			return out, nil
		})
	}

	list := vec.New(t, 0)
	for _, a := range args[1:] {
		list.Append(a.Const, 0)
	}
	return inList(args[0], list)
}

func (b *Binder) like(n *syntax.Like) (*Expr, error) {
	args, err := b.all([]syntax.Node{n.X, n.Pattern})
	if err != nil {
		return nil, err
	}
	for i, a := range args {
		if a.Type.Kind != schema.String && a.Type.Kind != schema.Void {
			return nil, b.fail([]syntax.Node{n.X, n.Pattern}[i], "this is %s, and LIKE is for strings", a.Type)
		}
	}

	if pgtype.IsChar(args[1].Type) {
		args[1], err = Cast(args[1], text)
		if err != nil {
			return nil, err
		}
	}

	escape := n.Escape
	if escape == "" && b.Postgres {
		escape = `\`
	}

	if args[1].Const != nil && !args[1].Const.IsNull(0) {
		if escape == "" && strings.Contains(args[1].Const.Strs[0], `\`) {
			b.differs("takes a backslash in a pattern of LIKE for an escape")
		}

		p, ok := escaped(args[1].Const.Strs[0], escape)
		if !ok {
			return nil, b.fail(n.Pattern, "the pattern ends with its escape character")
		}
		v := vec.New(schema.Of(schema.String), 1)
		v.Strs[0] = p
		args[1] = Constant(v)
	}

	op, name := Like, "LIKE"
	if n.Fold {
		op, name = Other, "ILIKE"
	}

	ready := args[1].Const != nil
	var ctx context.Context // of the current batch
	match := func(v []*vec.Vec, count int) (*vec.Vec, error) {
		out := vec.New(boolean, count)
		out.Null = anyNull(v...)
		if v[0].Strs == nil || v[1].Strs == nil { // NULL
			return out, nil
		}

		for i, text := range v[0].Strs {
			if out.IsNull(i) {
				continue
			}
			p := v[1].Strs[i]

			if !ready {
				var ok bool
				p, ok = escaped(p, escape)
				if !ok {
					return nil, redact.Errorf("the pattern %q ends with its escape character: write that twice", redact.Value(v[1].Strs[i]))
				}
			}

			if n.Fold {
				text, p = strings.ToLower(text), strings.ToLower(p)
			}

			ok, err := rows.MatchLikeContext(ctx, text, p)
			if err != nil {
				return nil, err
			}
			if ok {
				out.Ints[i] = 1
			}
		}

		return out, nil
	}

	run := applied(name, boolean, args, match)
	return node(name+escape, op, boolean, args, func(batch *Batch) (*vec.Vec, error) {
		ctx = batch.meter.context() //nolint:fatcontext // it replaces that of the previous batch, and does not derive from it
		return run(batch)
	})
}

// escaped returns a pattern with \ as its escape character. In SQL there is none unless ESCAPE sets one.
func escaped(pattern, escape string) (string, bool) {
	var b strings.Builder
	for rest := pattern; rest != ""; {
		_, n := utf8.DecodeRuneInString(rest)
		c := rest[:n]
		rest = rest[n:]
		switch {
		case c == escape:
			_, n = utf8.DecodeRuneInString(rest)
			if n == 0 {
				return "", false
			}
			b.WriteString(`\` + rest[:n])
			rest = rest[n:]
		case c == `\`:
			b.WriteString(`\\`)
		default:
			b.WriteString(c)
		}
	}

	return b.String(), true
}

func (b *Binder) caseOf(n *syntax.Case) (*Expr, error) {
	conds := make([]*Expr, len(n.When))
	for i, w := range n.When {
		var err error
		conds[i], err = b.Condition(w)
		if err != nil {
			return nil, err
		}
	}

	nodes := append([]syntax.Node{}, n.Then...)
	if n.Else != nil {
		nodes = append(nodes, n.Else)
	} else {
		nodes = append(nodes, &syntax.Literal{At: n.At, Kind: syntax.Null})
	}
	return b.choice("CASE", conds, nodes)
}

// choice returns the value of the first condition that is true, or else the last value. Values that may fail are
// computed only for their own rows.
func (b *Binder) choice(name string, conds []*Expr, nodes []syntax.Node) (*Expr, error) {
	return b.oneOf(nodes, func(t schema.Type, values []*Expr) (*Expr, error) {
		return node(name, Other, t, append(append([]*Expr{}, conds...), values...), func(batch *Batch) (*vec.Vec, error) {
			return choose(batch, t, conds, values)
		})
	})
}

func choose(batch *Batch, t schema.Type, conds, values []*Expr) (*vec.Vec, error) {
	open := make([]int32, batch.N) // rows that no condition held for
	for i := range open {
		open[i] = int32(i)
	}

	from := make([]int32, batch.N) // the position of each row's value in all
	all := vec.New(t, 0)
	rest := batch
	for k, x := range values {
		mine := open
		if k < len(conds) {
			c, err := conds[k].Eval(rest)
			if err != nil {
				return nil, err
			}

			mine = nil
			var still, places []int32
			for j, row := range open {
				if c.Ints[j] != 0 && !c.IsNull(j) {
					mine = append(mine, row)
				} else {
					still, places = append(still, row), append(places, int32(j))
				}
			}

			open = still
			if len(mine) > 0 {
				rest = rest.Take(places)
			}
		}

		if len(mine) == 0 {
			continue
		}
		v, err := x.Eval(batch.Take(mine))
		if err != nil {
			return nil, err
		}

		for j, row := range mine {
			from[row] = int32(all.Len() + j)
		}
		all.AppendAll(v)
	}

	return all.Take(from), nil
}
