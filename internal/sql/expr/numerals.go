package expr

import (
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/vec"
)

// This file has the operations on numbers that are stored as text.

// same reports whether two types are equal, and their values compare in the same way.
func same(a, b schema.Type) bool {
	return a.Equal(b) && numeral.Is(a) == numeral.Is(b) && IsInterval(a) == IsInterval(b) &&
		((!pgtype.Collated(a) && !pgtype.Collated(b)) || pgtype.Same(a, b))
}

// numeralOf returns a text as a numeral: without an exponent if it is a number, and otherwise unchanged.
func numeralOf(s string) string {
	if strings.ContainsAny(s, "eE") {
		if x, err := numeral.Parse(s); err == nil {
			return x.String()
		}
	}
	return s
}

// numeralFunc computes with one or two exact numbers. If f returns not ok the result is NULL.
func numeralFunc(name string, args []*Expr, f func(x, y numeral.Number) (z numeral.Number, ok bool)) (*Expr, error) {
	for i := range args {
		var err error
		args[i], err = Cast(args[i], numeral.Type)
		if err != nil {
			return nil, err
		}
	}

	return computed(name, Other, numeral.Type, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(numeral.Type, n)
		out.Null = anyNull(v...)

		for i := range n {
			if out.IsNull(i) {
				continue
			}

			var xs [2]numeral.Number
			for k := range v {
				var err error
				xs[k], err = numeral.Parse(v[k].Strs[i])
				if err != nil {
					return nil, err
				}
			}

			if z, ok := f(xs[0], xs[1]); ok {
				out.Strs[i] = z.String()
			} else {
				out.SetNull(i)
			}
		}

		return out, nil
	})
}

// ofNumeral is numeralFunc for one argument.
func ofNumeral(name string, x *Expr, f func(numeral.Number) numeral.Number) (*Expr, error) {
	return numeralFunc(name, []*Expr{x}, func(x, _ numeral.Number) (numeral.Number, bool) { return f(x), true })
}

// numerals is arithmetic. Only a quotient is rounded.
func numerals(op string, args []*Expr) (*Expr, error) {
	return numeralFunc(op, args, func(x, y numeral.Number) (numeral.Number, bool) {
		switch {
		case op == "+":
			return x.Add(y), true
		case op == "-":
			return x.Add(y.Neg()), true
		case op == "*":
			return x.Mul(y), true
		case y.Unscaled.Sign() == 0:
			return x, false
		case op == "/":
			return x.Div(y), true
		}

		q, r := x.QuoRem(y)
		if op == "%" {
			return r, true
		}
		return q, true
	})
}

// numeralIntoWhole rounds a numeral to an integer type.
func numeralIntoWhole(t schema.Type) func(v *vec.Vec, i int, out *vec.Vec) bool {
	return func(v *vec.Vec, i int, out *vec.Vec) bool {
		x, err := numeral.Parse(v.Strs[i])
		if err == nil {
			out.Ints[i], err = strconv.ParseInt(x.Round(0).String(), 10, wholeBits[t.Kind])
		}
		return err == nil
	}
}

// zeros is longer than any fraction that a source sends.
var zeros = strings.Repeat("0", numeral.MaxDigits)

// numeralEquals returns the predicate for the texts of a number: the shortest, and those with more zeros at the end.
// Scans order text by its bytes, so they cannot evaluate other comparisons.
func numeralEquals(column string, value connectors.Value) rows.Predicate {
	if value.State != connectors.Present || !numeral.Valid(value.Str) {
		return rows.Term{Column: column, Op: rows.Eq, Value: value}
	}

	shortest := numeral.Canonical(value.Str)
	stem := shortest
	if !strings.Contains(stem, ".") {
		stem += "."
	}
	return rows.Or{rows.Term{Column: column, Op: rows.Eq, Value: connectors.Text(shortest)}, rows.And{
		rows.Term{Column: column, Op: rows.Ge, Value: connectors.Text(stem + "0")},
		rows.Term{Column: column, Op: rows.Le, Value: connectors.Text(stem + zeros)}}}
}
