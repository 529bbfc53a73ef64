package numeral

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/text/redact"
)

// Number is Unscaled divided by 10 to the power of Scale. Its methods change neither it nor their arguments.
type Number struct {
	Unscaled *big.Int
	Scale    int // not negative
}

// Whole returns an integer as a Number.
func Whole(n int64) Number { return Number{big.NewInt(n), 0} }

// Parse reads a number, which may have an exponent.
func Parse(text string) (Number, error) {
	mantissa, shift := text, 0
	if at := strings.IndexAny(text, "eE"); at >= 0 {
		if n, err := strconv.Atoi(text[at+1:]); err == nil && n >= -MaxDigits && n <= MaxDigits {
			mantissa, shift = text[:at], n
		}
	}
	if len(text) > MaxDigits {
		return Number{}, fmt.Errorf("a number has more than %d digits: use CAST(x AS double)", MaxDigits)
	}

	d, ok := split(mantissa)
	if !ok {
		return Number{}, redact.Errorf("%q is not a number: TRY_CAST(x AS double) returns NULL for such values", redact.Value(text))
	}
	n, _ := new(big.Int).SetString(strings.Replace(mantissa, ".", "", 1), 10) // split has checked it
	if scale := d.scale - shift; scale >= 0 {
		return Number{n, scale}, nil
	}
	return Number{n.Mul(n, tenTo(shift-d.scale)), 0}, nil
}

// String returns the number with all digits of its scale.
func (x Number) String() string {
	text, negative := strings.CutPrefix(x.Unscaled.String(), "-")
	if x.Scale > 0 {
		text = strings.Repeat("0", max(0, x.Scale+1-len(text))) + text
		text = text[:len(text)-x.Scale] + "." + text[len(text)-x.Scale:]
	}
	if negative {
		return "-" + text
	}
	return text
}

func tenTo(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// aligned returns new unscaled numbers of the same scale.
func aligned(x, y Number) (a, b *big.Int, scale int) {
	scale = max(x.Scale, y.Scale)
	a, b = tenTo(scale-x.Scale), tenTo(scale-y.Scale)
	return a.Mul(a, x.Unscaled), b.Mul(b, y.Unscaled), scale
}

// Neg returns -x.
func (x Number) Neg() Number { return Number{new(big.Int).Neg(x.Unscaled), x.Scale} }

// Abs returns x without its sign.
func (x Number) Abs() Number { return Number{new(big.Int).Abs(x.Unscaled), x.Scale} }

// Add returns x + y.
func (x Number) Add(y Number) Number {
	a, b, scale := aligned(x, y)
	return Number{a.Add(a, b), scale}
}

// Mul returns x * y.
func (x Number) Mul(y Number) Number {
	return Number{new(big.Int).Mul(x.Unscaled, y.Unscaled), x.Scale + y.Scale}
}

// QuoRem returns the whole part of x / y, and the remainder. y must not be 0.
func (x Number) QuoRem(y Number) (q, r Number) {
	a, b, scale := aligned(x, y)
	a, b = a.QuoRem(a, b, new(big.Int))
	return Number{a, 0}, Number{b, scale}
}

// quotientDigits is the least number of digits that a quotient has after the point, and of significant ones.
const quotientDigits = 20

// Div returns x / y, rounded, without zeros at the end of its fraction. y must not be 0.
func (x Number) Div(y Number) Number {
	a, b, scale := aligned(x, y)
	scale = max(scale, quotientDigits+max(0, len(new(big.Int).Abs(b).String())-len(new(big.Int).Abs(a).String())))
	q := HalfUp(a.Mul(a, tenTo(scale)), b)
	for ten := big.NewInt(10); scale > 0 && a.Rem(q, ten).Sign() == 0; scale-- {
		q.Quo(q, ten)
	}
	return Number{q, scale}
}

// Round rounds to a number of digits after the point, or before it if that is negative. A half goes away from zero.
func (x Number) Round(digits int) Number {
	if digits >= x.Scale {
		return x
	}
	q := HalfUp(x.Unscaled, tenTo(x.Scale-digits))
	return Number{q.Mul(q, tenTo(max(0, -digits))), max(0, digits)}
}

// Floor returns the greatest integer that is not greater than x.
func (x Number) Floor() Number { return Number{new(big.Int).Div(x.Unscaled, tenTo(x.Scale)), 0} }

// Ceil returns the least integer that is not less than x.
func (x Number) Ceil() Number { return x.Neg().Floor().Neg() }

// HalfUp divides and rounds, a half away from zero.
func HalfUp(x, y *big.Int) *big.Int {
	q, r := new(big.Int).QuoRem(x, y, new(big.Int))
	if r.Abs(r).Lsh(r, 1).CmpAbs(y) >= 0 {
		q.Add(q, big.NewInt(int64(x.Sign()*y.Sign())))
	}
	return q
}
