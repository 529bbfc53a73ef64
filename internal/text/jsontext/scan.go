package jsontext

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"unsafe"
)

// The functions in this file check the text while they scan it. They take the text and the index of the next byte, and return the index
// after what they have read, or -1 if the text is not JSON. Every byte of a change event passes through them.

// MaxDepth limits the nesting of objects and arrays. MongoDB allows 100 levels; Connect structs rarely have 5.
const MaxDepth = 256

// Space returns the index of the next byte that is not white space.
func Space(s string, i int) int {
	for i < len(s) {
		switch s[i] {
		case ' ', '\t', '\n', '\r':
			i++
		default:
			return i
		}
	}
	return i
}

const (
	ones  = 0x0101010101010101
	highs = 0x8080808080808080
)

// HasSpace reports whether a JSON text contains any white space, even inside a string.
func HasSpace(s string) bool {
	b := View(s)
	for ; len(b) >= 8; b = b[8:] {
		// This tests eight bytes at once. The result is not zero if any of them is a space or has a lower value.
		if x := binary.LittleEndian.Uint64(b); (x-ones*(' '+1))&^x&highs != 0 {
			return true
		}
	}
	return slices.ContainsFunc(b, func(c byte) bool { return c <= ' ' })
}

// special marks with 0x80 the bytes of x that end a run of plain string bytes: quotes, backslashes and control
// characters. Only the lowest mark is exact.
func special(x uint64) uint64 {
	q := x ^ (ones * '"')
	b := x ^ (ones * '\\')
	return ((q-ones)&^q | (b-ones)&^b | (x-ones*0x20)&^x) & highs
}

// String scans the string whose opening quote is at i. It returns the index after the closing quote and reports whether
// the string has escapes.
func String(s string, i int) (end int, escaped bool) {
	if i >= len(s) || s[i] != '"' {
		return -1, false
	}

	i++
	b := unsafe.Slice(unsafe.StringData(s), len(s))
	for {
		for i+8 <= len(b) {
			if m := special(binary.LittleEndian.Uint64(b[i:])); m != 0 {
				i += bits.TrailingZeros64(m) >> 3
				goto found
			}
			i += 8
		}

		for i < len(b) && b[i] != '"' && b[i] != '\\' && b[i] >= 0x20 {
			i++
		}
		if i >= len(b) {
			return -1, false
		}

	found:
		switch b[i] {
		case '"':
			return i + 1, escaped
		case '\\':
			escaped = true
			if i+1 >= len(b) {
				return -1, false
			}

			switch b[i+1] {
			case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
				i += 2
			case 'u':
				if i+6 > len(b) || Hex4(s[i+2:i+6]) < 0 {
					return -1, false
				}
				i += 6
			default:
				return -1, false
			}
		default: // control characters must be escaped
			return -1, false
		}
	}
}

// Hex4 returns the value of the four hexadecimal digits of a \u escape, or -1.
func Hex4(s string) rune {
	var r rune
	for i := range 4 {
		c := s[i]
		switch {
		case c >= '0' && c <= '9':
			r = r<<4 | rune(c-'0')
		case c >= 'a' && c <= 'f':
			r = r<<4 | rune(c-'a'+10)
		case c >= 'A' && c <= 'F':
			r = r<<4 | rune(c-'A'+10)
		default:
			return -1
		}
	}

	return r
}

// Number scans the number at i. It returns the index after it and reports whether it has a fraction or an exponent.
func Number(s string, i int) (end int, fraction bool) {
	if i < len(s) && s[i] == '-' {
		i++
	}
	start := i
	i = skipDigits(s, i)
	if i == start || (s[start] == '0' && i > start+1) {
		return -1, false
	}

	if i < len(s) && s[i] == '.' {
		fraction = true
		i++
		start = i
		for i < len(s) && s[i]-'0' <= 9 {
			i++
		}
		if i == start {
			return -1, false
		}
	}

	if i < len(s) && (s[i] == 'e' || s[i] == 'E') {
		fraction = true
		i++
		if i < len(s) && (s[i] == '+' || s[i] == '-') {
			i++
		}
		start = i

		for i < len(s) && s[i]-'0' <= 9 {
			i++
		}
		if i == start {
			return -1, false
		}
	}

	return i, fraction
}

// Literal reads a word such as true at i.
func Literal(s string, i int, word string) int {
	if len(s)-i >= len(word) && s[i:i+len(word)] == word {
		return i + len(word)
	}
	return -1
}

// Null reads null at i.
func Null(s string, i int) int { return Literal(s, i, "null") }

// Skip scans the value at i, of any type, and checks that it is JSON.
func Skip(s string, i int) int { return skip(s, i, 0) }

func skip(s string, i, depth int) int {
	if i >= len(s) {
		return -1
	}

	switch c := s[i]; c {
	case '"':
		i, _ = String(s, i)
		return i
	case '{':
		return skipObject(s, i, depth)
	case '[':
		return skipArray(s, i, depth)
	case 't':
		return Literal(s, i, "true")
	case 'f':
		return Literal(s, i, "false")
	case 'n':
		return Literal(s, i, "null")
	default:
		i, _ = Number(s, i)
		return i
	}
}

func skipObject(s string, i, depth int) int {
	if depth >= MaxDepth {
		return -1
	}
	i = Space(s, i+1)
	if i < len(s) && s[i] == '}' {
		return i + 1
	}

	for {
		i, _ = String(s, i)
		if i < 0 {
			return -1
		}

		if i < len(s) && s[i] == ':' {
			i++
		} else {
			i = colon(s, i)
			if i < 0 {
				return -1
			}
		}

		if i < len(s) && s[i] <= ' ' {
			i = Space(s, i)
		}

		i = skip(s, i, depth+1)
		if i < 0 {
			return -1
		}
		if i < len(s) && s[i] <= ' ' {
			i = Space(s, i)
		}
		if i >= len(s) {
			return -1
		}

		switch s[i] {
		case ',':
			i++
			if i < len(s) && s[i] <= ' ' {
				i = Space(s, i)
			}
		case '}':
			return i + 1
		default:
			return -1
		}
	}
}

func skipArray(s string, i, depth int) int {
	if depth >= MaxDepth {
		return -1
	}
	i = Space(s, i+1)
	if i < len(s) && s[i] == ']' {
		return i + 1
	}

	for {
		i = skip(s, i, depth+1)
		if i < 0 {
			return -1
		}
		i = Space(s, i)
		if i >= len(s) {
			return -1
		}

		switch s[i] {
		case ',':
			i = Space(s, i+1)
		case ']':
			return i + 1
		default:
			return -1
		}
	}
}

// colon skips white space, a colon and more white space.
func colon(s string, i int) int {
	i = Space(s, i)
	if i >= len(s) || s[i] != ':' {
		return -1
	}
	return Space(s, i+1)
}

// Member reads the name of the member at i and the colon after it. name is the text between the quotes.
func Member(s string, i int) (name string, escaped bool, next int) {
	end, escaped := String(s, i)
	if end < 0 {
		return "", false, -1
	}
	return s[i+1 : end-1], escaped, colon(s, end)
}

// Next reads what follows a value in an object or array that ends with close. It returns the index of the next element
// and true, or the index after the closing bracket and false.
func Next(s string, i int, close byte) (next int, more bool) {
	if i < len(s) && s[i] <= ' ' {
		i = Space(s, i)
	}
	if i >= len(s) {
		return -1, false
	}

	if s[i] == ',' {
		i++
		if i < len(s) && s[i] <= ' ' {
			i = Space(s, i)
		}
		return i, true
	}

	if s[i] == close {
		return i + 1, false
	}
	return -1, false
}

// Open reads the opening bracket at i and reports whether the object or array has any elements.
func Open(s string, i int, close byte) (next int, more bool) {
	i = Space(s, i+1)
	if i < len(s) && s[i] == close {
		return i + 1, false
	}
	return i, true
}

// Text returns the bytes as a string without copying. The bytes must not change while the string is used.
func Text(b []byte) string {
	return unsafe.String(unsafe.SliceData(b), len(b))
}

// View returns the string's bytes without copying. They must not be written to.
func View(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
