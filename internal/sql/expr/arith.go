package expr

import (
	"errors"
	"fmt"
	"math"
	"math/bits"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

var (
	long         = schema.Of(schema.Long)
	double       = schema.Of(schema.Double)
	errTooLarge  = errors.New("a number in it is too large for its type: use CAST(x AS decimal(38,0)) or double")
	errNoNumbers = errors.New("numbers expected")
)

func (b *Binder) arithmetic(n *syntax.Binary, args []*Expr) (*Expr, error) {
	l, r := args[0].Type, args[1].Type
	switch {
	case l.Kind == schema.Date && (n.Op == "+" || n.Op == "-") && whole(r):
		return computed("days"+n.Op, Other, l, args, wholes(func(x, y int64) (int64, bool) {
			if n.Op == "-" {
				y = -y
			}
			z := x + y
			return z, int64(int32(z)) == z // a date has 32 bits
		}))
	case l.Kind == schema.Date && r.Kind == schema.Date && n.Op == "-":
		return computed("days between", Other, long, args, wholes(func(x, y int64) (int64, bool) { return x - y, true }))
	case timed(l) || timed(r):
		return nil, fmt.Errorf("%s %s %s is not supported: add or subtract INTERVAL 1 HOUR, or use date_diff('second', a, b)", l, n.Op, r)
	}

	for _, a := range args {
		if !numeric(a.Type) && a.Type.Kind != schema.Void {
			return nil, fmt.Errorf("%s needs numbers, not %s", n.Op, a.Type)
		}
	}

	if l.Kind == schema.Void || r.Kind == schema.Void {
		return computed(n.Op, Other, schema.Of(schema.Void), args, func(_ []*vec.Vec, n int) (*vec.Vec,
			error) {
			return vec.New(schema.Of(schema.Void), n), nil
		})
	}

	divides := n.Op == "/"
	isApproximated := args[0].precise != nil || args[1].precise != nil
	switch {
	case isApproximated && !floating(args[0].precisely().Type) && !floating(args[1].precisely().Type):
		return approximated(n.Op, args)
	case floating(l) || floating(r) || (divides && whole(l) && whole(r)):
		return b.floats(n.Op, args)
	case whole(l) && whole(r):
		return computed(n.Op, Other, long, args, wholes(wholeOps[n.Op]))
	case numeral.Is(l) || numeral.Is(r):
		return numerals(n.Op, args)
	}

	return b.decimalArithmetic(n.Op, args)
}

// wholes converts a function on numbers to one on columns. If f returns not ok, the result is an error, or NULL if y is
// 0.
func wholes(f func(x, y int64) (int64, bool)) func([]*vec.Vec, int) (*vec.Vec, error) {
	return func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: make([]int64, n), Null: anyNull(v[0], v[1])}
		for i := range n {
			if out.IsNull(i) {
				continue
			}

			var ok bool
			out.Ints[i], ok = f(v[0].Ints[i], v[1].Ints[i])
			if !ok {
				if v[1].Ints[i] != 0 {
					return nil, errTooLarge
				}
				out.SetNull(i)
			}
		}

		return out, nil
	}
}

var wholeOps = map[string]func(x, y int64) (int64, bool){
	"+": func(x, y int64) (int64, bool) { z := x + y; return z, (x^z)&(y^z) >= 0 },
	"-": func(x, y int64) (int64, bool) { z := x - y; return z, (x^y)&(x^z) >= 0 || y == 0 },
	"*": func(x, y int64) (int64, bool) {
		hi, lo := bits.Mul64(uint64(max(x, -x)), uint64(max(y, -y)))
		z := x * y
		return z, (hi == 0 && (lo <= math.MaxInt64 || (lo == 1<<63 && x^y < 0))) || y == 0
	},
	"//":  divided,
	"DIV": divided,
	"%": func(x, y int64) (int64, bool) {
		if y == 0 || y == -1 {
			return 0, y != 0
		}
		return x % y, true
	},
}

func divided(x, y int64) (int64, bool) {
	if y == 0 || (y == -1 && x == math.MinInt64) {
		return 0, false
	}
	return x / y, true
}

func (b *Binder) floats(op string, args []*Expr) (*Expr, error) {
	for i := range args {
		var err error
		args[i], err = Cast(args[i], double)
		if err != nil {
			return nil, err
		}
	}

	return computed(op, Other, double, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Floats: make([]float64, n), Null: anyNull(v[0], v[1])}
		for i, x := range v[0].Floats {
			y := v[1].Floats[i]
			switch op {
			case "+":
				out.Floats[i] = x + y
			case "-":
				out.Floats[i] = x - y
			case "*":
				out.Floats[i] = x * y
			default:
				switch {
				case y == 0:
					out.SetNull(i)
				case op == "/":
					out.Floats[i] = x / y
				case op == "%":
					out.Floats[i] = math.Mod(x, y)
				default:
					out.Floats[i] = math.Trunc(x / y)
				}
			}

			if b.MySQL && !finite(out.Floats[i]) && finite(x) && finite(y) && !out.IsNull(i) {
				return nil, redact.Errorf("%g %s %g is too large for a double: exclude such values with WHERE", redact.Value(x), op, redact.Value(y))
			}
		}

		return out, nil
	})
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

func negative(x *Expr) (*Expr, error) {
	t := x.Type
	if IsInterval(t) {
		return negativeInterval(x)
	}
	if numeral.Is(t) {
		return ofNumeral("negative", x, numeral.Number.Neg)
	}
	if whole(t) {
		t = long
	}
	if !numeric(t) && t.Kind != schema.Void {
		return nil, fmt.Errorf("- needs a number, not %s", t)
	}
	return computed("negative", Other, t, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) { return negated(v[0], n) })
}

func negated(v *vec.Vec, n int) (*vec.Vec, error) {
	out := &vec.Vec{Null: v.Null}
	switch {
	case v.Ints != nil:
		out.Ints = make([]int64, n)
		for i, y := range v.Ints {
			out.Ints[i] = -y
			if y == math.MinInt64 && !out.IsNull(i) {
				return nil, errTooLarge
			}
		}
	case v.Floats != nil:
		out.Floats = make([]float64, n)
		for i, y := range v.Floats {
			out.Floats[i] = -y
		}
	default:
		out.Decs = make([]decimal128.Num, n)
		for i, y := range v.Decs {
			out.Decs[i] = y.Negate()
		}
	}

	return out, nil
}
