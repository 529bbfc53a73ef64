package numeral

import "math/big"

// PostgreSQL stores a numeric in groups of four decimal digits, and chooses the scale of an inexact result from these groups, so that
// the result has at least 16 significant digits.
const (
	groupDigits       = 4
	significantDigits = 16
	maxScale          = 1000
)

// leadingGroup returns the first group of digits that is not zero, and its position: 0 for 1 to 9999, and -1 for 0.0001 to 0.9999.
func (x Number) leadingGroup() (group int64, position int) {
	if x.Unscaled.Sign() == 0 {
		return 0, 0
	}

	size := new(big.Int).Abs(x.Unscaled)
	exponent := len(size.String()) - 1 - x.Scale
	position = exponent >> 2 // rounded down
	shift := x.Scale + position*groupDigits
	if shift < 0 {
		return size.Mul(size, tenTo(-shift)).Int64(), position
	}
	return size.Quo(size, tenTo(shift)).Int64(), position
}

// PostgresDiv returns x / y with the digits that it has in PostgreSQL. y must not be 0.
func (x Number) PostgresDiv(y Number) Number {
	xGroup, xPosition := x.leadingGroup()
	yGroup, yPosition := y.leadingGroup()
	position := xPosition - yPosition
	if xGroup <= yGroup {
		position--
	}
	scale := min(max(significantDigits-position*groupDigits, x.Scale, y.Scale), maxScale)
	a, b, _ := aligned(x, y)
	return Number{HalfUp(a.Mul(a, tenTo(scale)), b), scale}
}

// PostgresSqrt returns the square root with the digits that it has in PostgreSQL. x must not be negative.
func (x Number) PostgresSqrt() Number {
	_, position := x.leadingGroup()
	return x.Sqrt(max(significantDigits-(position*groupDigits/2+1), x.Scale))
}

// Sqrt returns the square root, rounded to a scale that is not less than that of x. x must not be negative.
func (x Number) Sqrt(scale int) Number {
	square := x.WithScale(2 * (scale + 1)).Unscaled
	return Number{new(big.Int).Sqrt(square), scale + 1}.Round(scale)
}

// WithScale is Round, but adds zeros if x has fewer digits after the point.
func (x Number) WithScale(digits int) Number {
	if digits <= x.Scale {
		return x.Round(digits)
	}
	return Number{new(big.Int).Mul(x.Unscaled, tenTo(digits-x.Scale)), digits}
}
