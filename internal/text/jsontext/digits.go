package jsontext

import (
	"encoding/binary"
	"math"
	"math/bits"
)

var powersOfTen = [8]uint64{1, 10, 100, 1e3, 1e4, 1e5, 1e6, 1e7}

// Digits reads the digits at i, if there are any, and returns their value and the index after them. The value of more than 19 digits
// may have overflowed.
func Digits(s string, i int) (n uint64, end int) {
	for b := View(s); i+8 <= len(b); i += 8 {
		x := binary.LittleEndian.Uint64(b[i:]) ^ ones*'0'
		if m := aboveNine(x); m != 0 {
			k := bits.TrailingZeros64(m) >> 3
			return n*powersOfTen[k&7] + eightDigits(x<<(64-8*k)), i + k
		}
		n = n*1e8 + eightDigits(x)
	}

	for ; i < len(s) && s[i]-'0' <= 9; i++ {
		n = n*10 + uint64(s[i]-'0')
	}
	return n, i
}

// Integer reads the number at i if it has neither a fraction nor an exponent, and fits an int64. end is -1 for any other text.
func Integer(s string, i int) (n int64, end int) {
	sign, limit := int64(1), uint64(math.MaxInt64)
	if i < len(s) && s[i] == '-' {
		sign, limit = -1, limit+1
		i++
	}

	size, end := Digits(s, i)
	digits := end - i
	if digits == 0 || digits > 19 || size > limit || (s[i] == '0' && digits > 1) {
		return 0, -1
	}
	if end < len(s) && (s[end] == '.' || s[end]|0x20 == 'e') {
		return 0, -1
	}
	return sign * int64(size), end
}

// skipDigits returns the index after the digits at i.
func skipDigits(s string, i int) int {
	for b := View(s); i+8 <= len(b); i += 8 {
		if m := aboveNine(binary.LittleEndian.Uint64(b[i:]) ^ ones*'0'); m != 0 {
			return i + bits.TrailingZeros64(m)>>3
		}
	}
	for i < len(s) && s[i]-'0' <= 9 {
		i++
	}
	return i
}

// aboveNine marks with 0x80 the bytes of x that are above 9. Only the lowest mark is exact.
func aboveNine(x uint64) uint64 { return (x + ones*(0x80-10) | x) & highs }

// eightDigits returns the number whose digits are the bytes of x, the first one in the lowest byte. It joins neighbours three times.
func eightDigits(x uint64) uint64 {
	x = (x*10 + x>>8) & 0x00ff00ff00ff00ff
	x = (x*100 + x>>16) & 0x0000ffff0000ffff
	return (x*10000 + x>>32) & 0xffffffff
}
