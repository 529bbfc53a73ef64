package expr

import (
	"math"
	"math/big"
	"math/bits"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/vec"
)

// This file has the arithmetic of decimals.

// maxProductScale is the number of places up to which a product of wide decimals is a decimal. That leaves 18 digits before the point.
const maxProductScale = 20

// A quotient whose type would exceed 38 digits is a decimal only if it keeps minQuotientScale places, and its operands have at most
// maxOperandDigits, as the sums of ordinary amounts do. Wider operands can have quotients that vanish in any number of places.
const minQuotientScale, maxOperandDigits = 18, 28

// decimalArithmetic computes with exact numbers, of which at least one is a decimal. If no decimal type has room for both the large and
// the small results, the result is a double.
func (b *Binder) decimalArithmetic(op string, args []*Expr) (*Expr, error) {
	l, r := asDecimal(args[0].Type), asDecimal(args[1].Type)

	switch {
	case b.Coarse:
		return decimals(op, args, sparkScale)
	case op == "*" && l.Scale+r.Scale <= maxProductScale:
		return decimals(op, args, maxProductScale)
	case op == "*" && !fitsDecimal(op, l, r), op == "/" && losesQuotient(l, r):
		return approximated(op, args)
	}
	return decimals(op, args, sparkScale)
}

func losesQuotient(l, r schema.Type) bool {
	kept := quotientType(l, r, sparkScale).Scale
	return kept < quotientScale(l, r) && (kept < minQuotientScale || max(l.Precision, r.Precision) > maxOperandDigits)
}

// quotientScale returns the places that a quotient has unless its type would exceed 38 digits.
func quotientScale(l, r schema.Type) int { return max(sparkScale, l.Scale+r.Precision+1) }

func quotientType(l, r schema.Type, keep int) schema.Type {
	s := quotientScale(l, r)
	return fitted(l.Precision-l.Scale+r.Scale+s, s, keep)
}

// approximated computes with all digits, and returns the nearest double. Further arithmetic, round and casts to exact types continue with
// all digits, so that a result such as 1.005 is rounded as a decimal would be.
func approximated(op string, args []*Expr) (*Expr, error) {
	precise, err := numerals(op, []*Expr{args[0].precisely(), args[1].precisely()})
	if err != nil {
		return nil, err
	}

	e, err := Cast(precise, double)
	if err == nil {
		e.precise = precise
	}
	return e, err
}

// precisely returns the number of which a double is the approximation, or else the expression itself.
func (e *Expr) precisely() *Expr {
	if e.precise != nil {
		return e.precise
	}
	return e
}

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
		t = quotientType(l, r, keep)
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
		return numeral.HalfUp(x, y)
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

// toScale rounds a number of a scale to a decimal type. ok is false if the type has too few digits.
func toScale(x *big.Int, scale int, t schema.Type) (decimal128.Num, bool) {
	if scale > t.Scale {
		x = numeral.HalfUp(x, tenTo(scale-t.Scale))
	} else if scale < t.Scale {
		x = new(big.Int).Mul(x, tenTo(t.Scale-scale))
	}
	if x.CmpAbs(tenTo(t.Precision)) >= 0 {
		return decimal128.Num{}, false
	}
	return decimal128.FromBigInt(x), true
}
