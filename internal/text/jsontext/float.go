package jsontext

import "strconv"

// ExactFloat reports whether f, printed with as many digits as text has, equals text.
func ExactFloat(text string, f float64) bool {
	if len(text) <= 15 { // float64 holds every number of up to 15 digits
		return true
	}

	var a, b [64]byte
	digits, _ := significant(a[:0], text)
	if len(digits) <= 15 {
		return true
	}
	if len(digits) > 60 {
		return false
	}

	printed := strconv.AppendFloat(b[:0], f, 'e', len(digits)-1, 64)
	var c [80]byte
	got, _ := significant(c[:0], Text(printed))
	return string(got) == string(digits)
}

// significant appends the digits of a number without leading and trailing zeros.
func significant(dst []byte, text string) ([]byte, bool) {
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c|0x20 == 'e' {
			break
		}
		if c < '0' || c > '9' || (c == '0' && len(dst) == 0) {
			continue
		}
		dst = append(dst, c)
	}

	for len(dst) > 0 && dst[len(dst)-1] == '0' {
		dst = dst[:len(dst)-1]
	}
	return dst, len(dst) > 0
}

// exactDigits is the number of digits that both a long and a double always hold.
const exactDigits = 15

var floatPowersOfTen = [exactDigits]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14}

// ShortNumber reads a number that has at most exactDigits digits and no exponent. scale of its digits follow the point. end is -1 for any
// other text, and for a negative zero.
//
// For example, -12.50 has the digits -1250 and the scale 2.
func ShortNumber(s string, i int) (digits int64, scale, end int) {
	sign := int64(1)
	if s[i] == '-' {
		sign = -1
		i++
	}

	start := i
	for ; i < len(s) && s[i]-'0' <= 9; i++ {
		digits = 10*digits + int64(s[i]-'0')
	}
	whole := i - start

	if i+1 < len(s) && s[i] == '.' && s[i+1]-'0' <= 9 {
		for i++; i < len(s) && s[i]-'0' <= 9; i++ {
			digits = 10*digits + int64(s[i]-'0')
			scale++
		}
	}

	isShort := whole > 0 && whole+scale <= exactDigits && (whole == 1 || s[start] != '0')
	hasExponent := i < len(s) && (s[i] == 'e' || s[i] == 'E')
	endsWithPoint := i < len(s) && s[i] == '.'
	if !isShort || hasExponent || endsWithPoint || (sign < 0 && digits == 0) {
		return 0, 0, -1
	}
	return sign * digits, scale, i
}

// ShortFloat returns the double for a result of ShortNumber. Both operands are exact, so their quotient is the nearest double.
func ShortFloat(digits int64, scale int) float64 { return float64(digits) / floatPowersOfTen[scale] }
