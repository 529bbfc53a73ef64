package expr

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
)

// Predicate converts a condition to one for scans, which use it to skip files and row groups. ok is false if it has
// more than comparisons of columns with constants.
func Predicate(e *Expr) (p rows.Predicate, ok bool) {
	if e.Const != nil {
		switch {
		case e.Const.IsNull(0):
			return nil, false
		case e.Const.Ints[0] != 0:
			return rows.And{}, true
		}
		return rows.Or{}, true
	}

	switch e.Op {
	case Column:
		return Term(e)
	case And, Or:
		l, ok1 := Predicate(e.Args[0])
		r, ok2 := Predicate(e.Args[1])
		if e.Op == And {
			all, chain := l.(rows.And)
			if !chain || e.Args[0].Op != And {
				all = rows.And{l}
			}
			return append(all, r), ok1 && ok2
		}

		any, chain := l.(rows.Or)
		if !chain || e.Args[0].Op != Or {
			any = rows.Or{l}
		}
		return append(any, r), ok1 && ok2
	case Not:
		of, ok := Predicate(e.Args[0])
		return rows.Not{Of: of}, ok
	case Eq, Ne, Lt, Le, Gt, Ge:
		return comparison(e)
	case IsNull:
		return rows.Term{Column: e.Args[0].Path, Op: rows.IsNull}, e.Args[0].Op == Column
	case Like:
		if len(constant(e.Args[1]).Str) > longestPattern {
			return nil, false
		}
		return rows.Term{Column: e.Args[0].Path, Op: rows.Like, Value: constant(e.Args[1])}, e.Args[0].Op == Column && e.Args[1].Const != nil
	case In:
		var list []connectors.Value
		if !scannable(e.Args[0].Type, In) || (numeral.Is(e.Args[0].Type) && e.list.Len() >= maxNumerals) {
			return nil, false
		}
		for i := range e.list.Len() {
			list = append(list, e.list.Value(i))
		}

		if numeral.Is(e.Args[0].Type) {
			var some rows.Or
			for _, v := range list {
				some = append(some, numeralEquals(e.Args[0].Path, v))
			}
			return some, e.Args[0].Op == Column
		}

		return rows.In(e.Args[0].Path, list...), e.Args[0].Op == Column
	}

	return nil, false
}

func constant(e *Expr) connectors.Value {
	if e.Const == nil {
		return connectors.Value{}
	}
	return e.Const.Value(0)
}

// scanOps has the comparisons for scans, and those with exchanged operands.
var scanOps = map[Op][2]rows.Op{
	Eq: {rows.Eq, rows.Eq},
	Ne: {rows.Ne, rows.Ne},
	Lt: {rows.Lt, rows.Gt},
	Le: {rows.Le, rows.Ge},
	Gt: {rows.Gt, rows.Lt},
	Ge: {rows.Ge, rows.Le},
}

// longestPattern limits the patterns for scans, which cannot stop within a value.
const longestPattern = 1000

// maxNumerals limits the lists of numerals for scans, which evaluate three terms for each.
const maxNumerals = 32

func comparison(e *Expr) (rows.Predicate, bool) {
	if pgtype.IsEnum(e.Args[0].Type) && !scannable(e.Args[0].Type, e.Op) {
		return enumRange(e)
	}

	t, ok := Term(e)
	switch {
	case !ok || !numeral.Is(e.Args[0].Type):
		return t, ok
	case t.Op == rows.Eq:
		return numeralEquals(t.Column, t.Value), true
	case t.Op == rows.Ne:
		return rows.Not{Of: numeralEquals(t.Column, t.Value)}, true
	}

	return nil, false
}

// Term returns the parts of a comparison of a column with a constant. ok is false for other expressions.
func Term(e *Expr) (t rows.Term, ok bool) {
	if e.Op == Column && e.Const == nil {
		return rows.Term{Column: e.Path, Op: rows.Eq, Value: connectors.Bool(true)}, true
	}
	if _, ok := scanOps[e.Op]; !ok {
		return t, false
	}

	l, r := e.Args[0], e.Args[1]
	op := scanOps[e.Op][0]
	if l.Const != nil {
		l, r, op = r, l, scanOps[e.Op][1]
	}
	if l.Op != Column || r.Const == nil || !scannable(l.Type, e.Op) {
		return t, false
	}
	return rows.Term{Column: l.Path, Op: op, Value: constant(r)}, true
}

// Conjuncts returns the operands of a conjunction, which must all be true.
func Conjuncts(e *Expr) []*Expr {
	if e.Op != And || e.Const != nil {
		return []*Expr{e}
	}
	return append(Conjuncts(e.Args[0]), Conjuncts(e.Args[1])...)
}

// Columns calls f with the places of all columns that an expression reads.
func Columns(e *Expr, f func(col int)) {
	if e.Op == Column && e.Const == nil {
		f(e.Col)
	}
	for _, a := range e.Args {
		Columns(a, f)
	}
}
