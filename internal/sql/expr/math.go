package expr

import (
	"errors"
	"fmt"
	"math"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/vec"
)

func sign(x float64) float64 {
	switch {
	case x > 0:
		return 1
	case x < 0:
		return -1
	}
	return x
}

// log10 is exact for powers of ten, which math.Log10 is not.
func log10(x, _ float64) float64 {
	y := math.Log10(x)
	if n := math.Round(y); finite(n) && math.Pow10(int(n)) == x {
		return n
	}
	return y
}

// logarithm returns log(base, x), and log(x), which is plain.
func logarithm(plain func(x, _ float64) float64) function {
	return function{1, 2, func(a []*Expr) (*Expr, error) {
		if len(a) == 1 {
			return floatFunc(fmt.Sprint("log ", plain(10, 0)), a, plain)
		}
		return floatFunc("log", a, func(base, x float64) float64 { return log10(x, 0) / log10(base, 0) })
	}}
}

// asDoubles converts arguments that must be numbers.
func asDoubles(args []*Expr) (err error) {
	for i := range args {
		if !numeric(args[i].Type) && args[i].Type.Kind != schema.Void {
			return errNoNumbers
		}
		args[i], err = Cast(args[i], double)
		if err != nil {
			return err
		}
	}

	return nil
}

// floatFunc is a function of one or two numbers. What has no result is NULL.
func floatFunc(name string, args []*Expr, f func(x, y float64) float64) (*Expr, error) {
	if err := asDoubles(args); err != nil {
		return nil, err
	}

	return computed(name, Other, double, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Floats: make([]float64, n), Null: anyNull(v...)}
		for i, x := range v[0].Floats {
			out.Floats[i] = f(x, v[len(v)-1].Floats[i])
			if !finite(out.Floats[i]) && finite(x) && !out.IsNull(i) {
				out.SetNull(i)
			}
		}
		return out, nil
	})
}

func absolute(args []*Expr) (*Expr, error) {
	x := args[0]
	if numeral.Is(x.Type) {
		return ofNumeral("abs", x, numeral.Number.Abs)
	}

	minus, err := negative(x)
	if err != nil {
		return nil, err
	}
	x, err = Cast(x, minus.Type)
	if err != nil {
		return nil, err
	}

	return computed("abs", Other, minus.Type, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		less, err := negated(v[0], n)
		if err != nil {
			return nil, err
		}

		less.Type = v[0].Type
		out := v[0].Take(sequence(n))
		for i := range n {
			if out.IsNull(i) || v[0].Compare(i, less, i) >= 0 {
				continue
			}

			switch {
			case out.Ints != nil:
				out.Ints[i] = less.Ints[i]
			case out.Floats != nil:
				out.Floats[i] = less.Floats[i]
			default:
				out.Decs[i] = less.Decs[i]
			}
		}

		return out, nil
	})
}

func sequence(n int) []int32 {
	out := make([]int32, n)
	for i := range out {
		out[i] = int32(i)
	}
	return out
}

// rounded implements floor and ceil. Integers stay the same, and decimals lose their fraction.
func rounded(name string, args []*Expr, f func(float64) float64) (*Expr, error) {
	x := args[0]
	switch {
	case whole(x.Type) || x.Type.Kind == schema.Void:
		return x, nil
	case floating(x.Type):
		return floatFunc(name, args, func(x, _ float64) float64 { return f(x) })
	case numeral.Is(x.Type) && name == "ceil":
		return ofNumeral(name, x, numeral.Number.Ceil)
	case numeral.Is(x.Type):
		return ofNumeral(name, x, numeral.Number.Floor)
	case x.Type.Kind != schema.Decimal:
		return nil, errNoNumbers
	}

	from := x.Type
	t := schema.DecimalOf(min(maxPrecision, from.Precision-from.Scale+1), 0)
	up := f(0.5) > 0
	return computed(name, Other, t, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = v[0].Null
		unit := tenTo(from.Scale)
		for i, d := range v[0].Decs {
			q, r := d.BigInt(), tenTo(0)
			q.QuoRem(q, unit, r)
			if (up && r.Sign() > 0) || (!up && r.Sign() < 0) {
				q.Add(q, tenTo(0).SetInt64(int64(r.Sign())))
			}
			out.Decs[i], _ = toScale(q, 0, t)
		}

		return out, nil
	})
}

// roundDigits returns the second argument of round.
func roundDigits(args []*Expr) (int64, error) {
	switch {
	case len(args) < 2:
		return 0, nil
	case args[1].Const == nil || !whole(args[1].Type) || args[1].Const.IsNull(0):
		return 0, errors.New("round needs a number of digits: round(x, 2)")
	case args[1].Const.Ints[0] < -30:
		return 0, errors.New("round does not support that many digits")
	}
	return min(args[1].Const.Ints[0], 300), nil
}

func round(args []*Expr) (*Expr, error) {
	x := args[0]
	digits, err := roundDigits(args)
	switch {
	case err != nil:
		return nil, err
	case x.precise != nil && digits >= 0 && digits <= maxProductScale:
		return Cast(x.precise, schema.DecimalOf(maxPrecision, int(digits)))
	case numeral.Is(x.Type):
		return ofNumeral(fmt.Sprint("round ", digits), x, func(x numeral.Number) numeral.Number { return x.Round(int(digits)) })
	case (whole(x.Type) || x.Type.Kind == schema.Void) && digits >= 0:
		return x, nil
	case x.Type.Kind == schema.Decimal && digits >= 0:
		s := int(min(digits, int64(x.Type.Scale)))
		return Cast(x, schema.DecimalOf(min(maxPrecision, x.Type.Precision-x.Type.Scale+1+s), s))
	}

	return roundFloat(x, digits, math.Round)
}

func roundFloat(x *Expr, digits int64, toWhole func(float64) float64) (*Expr, error) {
	unit := math.Pow10(int(max(digits, -digits)))
	return floatFunc(fmt.Sprint("round ", digits), []*Expr{x}, func(x, _ float64) float64 {
		scaled := x * unit
		if digits < 0 {
			scaled = x / unit
		}
		if math.IsInf(scaled, 0) {
			return x
		}
		if digits < 0 {
			return toWhole(scaled) * unit
		}
		return toWhole(scaled) / unit
	})
}
