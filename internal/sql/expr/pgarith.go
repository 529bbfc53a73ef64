package expr

import (
	"errors"
	"fmt"
	"math"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// This file has the arithmetic of the PostgreSQL dialect.

var (
	errByZero     = errors.New("division by zero: write x / nullif(y, 0) to get NULL")
	errFloatRange = errors.New("a value is out of range for its floating-point type: cast the operands to numeric")
)

func (b *Binder) pgArithmetic(n *syntax.Binary, args []*Expr) (*Expr, error) {
	l, r := args[0].Type, args[1].Type
	switch {
	case l.Kind == schema.Void && numeric(r):
		return Cast(args[0], r)
	case r.Kind == schema.Void && numeric(l):
		return Cast(args[1], l)
	case l.Kind == schema.Date && r.Kind == schema.Date && n.Op == "-":
		days, err := b.arithmetic(n, args)
		return narrowed(days, integer, err)
	case whole(l) && r.Kind == schema.Date && n.Op == "+":
		return b.arithmetic(n, []*Expr{args[1], args[0]})
	case !numeric(l) || !numeric(r) || n.Op == "//" || n.Op == "DIV":
		return b.arithmetic(n, args)
	case floating(l) || floating(r):
		return pgFloats(n.Op, args)
	case whole(l) && whole(r):
		return pgWholes(n.Op, args)
	case n.Op != "/" && exact(l) && exact(r) && fitsDecimal(n.Op, asDecimal(l), asDecimal(r)):
		return decimals(n.Op, args, sparkScale)
	}

	return pgNumerals(n.Op, args)
}

// fitsDecimal reports whether the exact result of +, - or * always fits a decimal.
func fitsDecimal(op string, l, r schema.Type) bool {
	if op == "*" {
		return l.Precision+r.Precision+1 <= maxPrecision
	}
	return op != "%" && max(l.Precision-l.Scale, r.Precision-r.Scale)+max(l.Scale, r.Scale)+1 <= maxPrecision
}

// narrowed casts an expression that was bound without an error.
func narrowed(e *Expr, t schema.Type, err error) (*Expr, error) {
	if err != nil {
		return nil, err
	}
	return Cast(e, t)
}

// pgWholes computes in the wider of the two integer types. A quotient loses its fraction.
func pgWholes(op string, args []*Expr) (*Expr, error) {
	t := schema.Of(max(args[0].Type.Kind, args[1].Type.Kind, schema.Short))
	f, shift := wholeOps[op], 64-wholeBits[t.Kind]
	if op == "/" {
		f = divided
	}

	return computed("checked "+op, Other, t, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: make([]int64, n), Null: anyNull(v...)}
		for i, y := range v[1].Ints {
			if out.IsNull(i) {
				continue
			}

			z, ok := f(v[0].Ints[i], y)
			switch {
			case !ok && y == 0:
				return nil, errByZero
			case !ok || z<<shift>>shift != z:
				return nil, fmt.Errorf("the result of %s is out of range for %s: cast an operand to bigint or numeric", op, t)
			}

			out.Ints[i] = z
		}

		return out, nil
	})
}

// pgFloats computes with doubles, unless both operands are reals.
func pgFloats(op string, args []*Expr) (*Expr, error) {
	if op == "%" {
		return nil, errors.New("PostgreSQL has no % for floating-point numbers: cast them to numeric")
	}
	t := double
	if args[0].Type.Kind == schema.Float && args[1].Type.Kind == schema.Float {
		t = float
	}

	return checkedFloats(op, t, args, func(x, y float64) (float64, error) {
		var z float64
		switch op {
		case "+":
			z = x + y
		case "-":
			z = x - y
		case "*":
			z = x * y
		default:
			if y == 0 && !math.IsNaN(x) {
				return 0, errByZero
			}
			z = x / y
		}

		if t.Kind == schema.Float {
			z = float64(float32(z))
		}
		if z == 0 && x != 0 && y != 0 && finite(y) && (op == "*" || op == "/") {
			return 0, errFloatRange
		}
		return z, nil
	})
}

// checkedFloats is a function of one or two numbers. It is an error if finite arguments have no finite result.
func checkedFloats(name string, t schema.Type, args []*Expr, f func(x, y float64) (float64, error)) (*Expr, error) {
	if err := asDoubles(args); err != nil {
		return nil, err
	}

	return computed("checked "+name, Other, t, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Floats: make([]float64, n), Null: anyNull(v...)}
		for i, x := range v[0].Floats {
			if out.IsNull(i) {
				continue
			}

			y := v[len(v)-1].Floats[i]
			z, err := f(x, y)
			if err != nil {
				return nil, err
			}
			if !finite(z) && finite(x) && finite(y) {
				return nil, fmt.Errorf("%s has no finite result for a value: exclude such values with WHERE or CASE", name)
			}
			out.Floats[i] = z
		}

		return out, nil
	})
}

// pgNumerals computes with numerics of any size.
func pgNumerals(op string, args []*Expr) (*Expr, error) {
	if op != "/" && op != "%" {
		return numerals(op, args)
	}

	return checkedNumerals("checked "+op, args, func(x []numeral.Number) (numeral.Number, error) {
		if x[1].Unscaled.Sign() == 0 {
			return x[1], errByZero
		}
		if op == "/" {
			return x[0].PostgresDiv(x[1]), nil
		}
		_, rest := x[0].QuoRem(x[1])
		return rest, nil
	})
}

// checkedNumerals is a function of exact numbers that can fail.
func checkedNumerals(name string, args []*Expr, f func([]numeral.Number) (numeral.Number, error)) (*Expr, error) {
	return texts(name, numeral.Type, len(args), args, func(r *row) (err error) {
		x := make([]numeral.Number, len(r.s))
		for i, s := range r.s {
			x[i], err = numeral.Parse(s)
			if err != nil {
				return err
			}
		}

		z, err := f(x)
		if err == nil {
			r.out.Strs[r.i] = z.String()
		}
		return err
	})
}

// keepingType returns -x or abs(x) in the type of x, if that is an integer type.
func keepingType(x, e *Expr, err error) (*Expr, error) {
	if whole(x.Type) {
		return narrowed(e, schema.Of(max(x.Type.Kind, schema.Short)), err)
	}
	return e, err
}

// isNumeric reports whether a type is PostgreSQL's numeric.
func isNumeric(t schema.Type) bool { return t.Kind == schema.Decimal || numeral.Is(t) }

// pgRound is round. A numeric gets exactly the digits that are asked for, and half a double goes to the even neighbor.
func pgRound(args []*Expr) (*Expr, error) {
	x := args[0]
	if len(args) == 1 && !isNumeric(x.Type) {
		return floatFunc("round to even", args, func(x, _ float64) float64 { return math.RoundToEven(x) })
	}

	digits, err := roundDigits(args)
	switch {
	case err != nil:
		return nil, err
	case floating(x.Type):
		return nil, errors.New("PostgreSQL rounds only numerics to a number of digits: write round(x::numeric, 2)")
	case !numeric(x.Type) && x.Type.Kind != schema.Void:
		return nil, errNoNumbers
	case exact(x.Type) && digits >= 0:
		from := asDecimal(x.Type)
		if precision := from.Precision - from.Scale + 1 + int(digits); precision <= maxPrecision {
			return Cast(x, schema.DecimalOf(precision, int(digits)))
		}
	}

	e, err := ofNumeral(fmt.Sprint("with scale ", digits), x, func(x numeral.Number) numeral.Number { return x.WithScale(int(digits)) })
	if digits > maxPrecision/2 {
		return e, err
	}
	return narrowed(e, schema.DecimalOf(maxPrecision, int(max(digits, 0))), err) // other readers of a gold table see a number
}

func pgSign(args []*Expr) (*Expr, error) {
	if !isNumeric(args[0].Type) {
		return floatFunc("sign", args, func(x, _ float64) float64 { return float64(bit(x > 0) - bit(x < 0)) })
	}
	e, err := ofNumeral("sign", args[0], func(x numeral.Number) numeral.Number { return numeral.Whole(int64(x.Unscaled.Sign())) })
	return narrowed(e, schema.DecimalOf(1, 0), err)
}

func pgSqrt(args []*Expr) (*Expr, error) {
	if !isNumeric(args[0].Type) {
		return checkedFloats("sqrt", double, args, func(x, _ float64) (float64, error) { return math.Sqrt(x), nil })
	}
	return checkedNumerals("sqrt", args, func(x []numeral.Number) (numeral.Number, error) {
		if x[0].Unscaled.Sign() < 0 {
			return x[0], errors.New("a negative number has no square root: exclude such values with WHERE or CASE")
		}
		return x[0].PostgresSqrt(), nil
	})
}

// ofDoubles returns a function that is computed for doubles only. For numerics PostgreSQL computes more digits than a double has.
func ofDoubles(name string, count int, f func(x, y float64) float64) function {
	return function{count, count, func(args []*Expr) (*Expr, error) {
		first, last := args[0].Type, args[count-1].Type
		if (isNumeric(first) || isNumeric(last)) && !floating(first) && !floating(last) {
			return nil, fmt.Errorf("%s of a numeric is not supported: cast the argument to double precision", name)
		}

		return checkedFloats(name, double, args, func(x, y float64) (float64, error) {
			z := f(x, y)
			if z == 0 && x != 0 && (name == "exp" || name == "power") && finite(x) && finite(y) {
				return 0, errFloatRange
			}
			return z, nil
		})
	}}
}

// guarded binds AND and OR. The right side fails only for the rows that the left side does not decide, so y <> 0 AND x / y > 1 is safe.
func guarded(name string, op Op, args []*Expr) (*Expr, error) {
	return node(name, op, boolean, args, func(batch *Batch) (*vec.Vec, error) {
		l, err := args[0].Eval(batch)
		if err != nil {
			return nil, err
		}

		r, err := args[1].Eval(batch)
		if errors.Is(err, ErrValue) {
			r, err = whereOpen(args[1], batch, l, bit(op == Or))
		}
		if err != nil {
			return nil, err
		}
		return both(l, r, op, batch.N), nil
	})
}

// whereOpen computes a condition for the rows in which another one does not have the value that decides. It is NULL in the others.
func whereOpen(e *Expr, batch *Batch, other *vec.Vec, decides int64) (*vec.Vec, error) {
	var open []int32
	places := make([]int32, batch.N)
	for i := range places {
		places[i] = -1
		if other.IsNull(i) || other.Ints[i] != decides {
			places[i] = int32(len(open))
			open = append(open, int32(i))
		}
	}

	if len(open) == 0 {
		return other, nil
	}
	v, err := e.Eval(batch.Take(open))
	if err != nil {
		return nil, err
	}
	return v.Take(places), nil
}
