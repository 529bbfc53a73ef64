package expr

import (
	"errors"
	"fmt"
	"math"
	"math/big"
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
	switch {
	case floating(l) || floating(r) || (divides && whole(l) && whole(r)):
		return b.floats(n.Op, args)
	case whole(l) && whole(r):
		return computed(n.Op, Other, long, args, wholes(wholeOps[n.Op]))
	case numeral.Is(l) || numeral.Is(r):
		return numerals(n.Op, args)
	}

	return decimals(n.Op, args, sparkScale)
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

// sparkScale is the number of digits after the point that a result keeps in Spark if its type would exceed 38 digits.
const sparkScale = 6

// fitted limits a decimal type to 38 digits. Excess digits are taken from the fraction, of which up to keep always
// remain.
func fitted(precision, scale, keep int) schema.Type {
	if precision <= maxPrecision {
		return schema.DecimalOf(precision, scale)
	}
	return schema.DecimalOf(maxPrecision, max(maxPrecision-(precision-scale), min(scale, keep)))
}

// decimals is arithmetic on exact numbers. With sparkScale for keep, the result has the same type as in Spark.
func decimals(op string, args []*Expr, keep int) (*Expr, error) {
	l, r := asDecimal(args[0].Type), asDecimal(args[1].Type)
	s := max(l.Scale, r.Scale)
	ahead := max(l.Precision-l.Scale, r.Precision-r.Scale)
	var t schema.Type

	exact := s // the scale that big numbers have before they are rounded to the type's
	switch op {
	case "+", "-":
		t = fitted(ahead+s+1, s, keep)
	case "*":
		exact = l.Scale + r.Scale
		t = fitted(l.Precision+r.Precision+1, exact, keep)
	case "/":
		s = max(6, l.Scale+r.Precision+1)
		t = fitted(l.Precision-l.Scale+r.Scale+s, s, keep)
		exact = t.Scale
	case "%":
		t = fitted(min(l.Precision-l.Scale, r.Precision-r.Scale)+s, s, keep)
	default:
		t = fitted(l.Precision-l.Scale+r.Scale+1, 0, keep)
		exact = 0
	}

	for i, d := range []schema.Type{l, r} {
		var err error
		args[i], err = Cast(args[i], d)
		if err != nil {
			return nil, err
		}
	}

	// Operands of 64 bits need no big numbers if the result is not rounded: their products have less than 38 digits.
	adds := (op == "+" || op == "-") && max(s-l.Scale, s-r.Scale) <= 18
	quick := t.Scale == exact && (adds || op == "*")
	var left, right int64 // what a sum multiplies its operands by
	if adds {
		left, right = int64(math.Pow10(s-l.Scale)), int64(math.Pow10(s-r.Scale))
	}
	if op == "-" {
		right = -right
	}

	return computed(op, Other, t, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Decs: make([]decimal128.Num, n), Null: anyNull(v[0], v[1])}
		for i, x := range v[0].Decs {
			y := v[1].Decs[i]
			a, b := int64(x.LowBits()), int64(y.LowBits())
			switch small := quick && x.HighBits() == a>>63 && y.HighBits() == b>>63; {
			case small && adds:
				out.Decs[i] = product(a, left).Add(product(b, right))
				continue
			case small:
				out.Decs[i] = product(a, b)
				continue
			case out.IsNull(i):
				continue
			case y.Sign() == 0 && op != "+" && op != "-" && op != "*":
				out.SetNull(i)
				continue
			}

			z, ok := toScale(bigOp(op, x.BigInt(), y.BigInt(), l.Scale, r.Scale, s, exact), exact, t)
			if !ok {
				return nil, errTooLarge
			}
			out.Decs[i] = z
		}

		return out, nil
	})
}

func product(a, b int64) decimal128.Num {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	return decimal128.New(int64(hi)-a>>63&b-b>>63&a, lo)
}

func tenTo(n int) *big.Int {
	if n <= 18 {
		return big.NewInt(int64(math.Pow10(n)))
	}
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil)
}

// bigOp computes with numbers of the scales ls and rs, of which s is the larger one, and returns a number of the scale
// exact.
func bigOp(op string, x, y *big.Int, ls, rs, s, exact int) *big.Int {
	switch op {
	case "*":
		return x.Mul(x, y)
	case "/", "//", "DIV":
		// x/10^ls / (y/10^rs) * 10^exact
		x.Mul(x, tenTo(exact+rs))
		y.Mul(y, tenTo(ls))
		if op != "/" {
			return x.Quo(x, y)
		}
		return halfUp(x, y)
	}

	x.Mul(x, tenTo(s-ls))
	y.Mul(y, tenTo(s-rs))
	switch op {
	case "+":
		return x.Add(x, y)
	case "-":
		return x.Sub(x, y)
	}
	return x.Rem(x, y)
}

// halfUp divides and rounds, a half away from zero.
func halfUp(x, y *big.Int) *big.Int {
	q, r := new(big.Int).QuoRem(x, y, new(big.Int))
	if r.Abs(r).Lsh(r, 1).CmpAbs(y) >= 0 {
		q.Add(q, big.NewInt(int64(x.Sign()*y.Sign())))
	}
	return q
}

// toScale rounds a number of a scale to a decimal type. ok is false if the type has too few digits.
func toScale(x *big.Int, scale int, t schema.Type) (decimal128.Num, bool) {
	if scale > t.Scale {
		x = halfUp(x, tenTo(scale-t.Scale))
	} else if scale < t.Scale {
		x = new(big.Int).Mul(x, tenTo(t.Scale-scale))
	}
	if x.CmpAbs(tenTo(t.Precision)) >= 0 {
		return decimal128.Num{}, false
	}
	return decimal128.FromBigInt(x), true
}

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
