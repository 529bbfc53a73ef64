package expr

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"sluice.io/sluice/internal/text/redact"
)

// firstCodePoint is ascii. It returns 0 for an empty text.
func firstCodePoint(s []string) int {
	for _, r := range s[0] {
		return int(r)
	}
	return 0
}

// mysqlASCII returns the first byte instead.
func mysqlASCII(args []*Expr) (*Expr, error) {
	return textCount("first byte", args, func(s []string) int {
		if s[0] == "" {
			return 0
		}
		return int(s[0][0])
	})
}

func character(_ []string, n []int64) (string, error) {
	if n[0] <= 0 || n[0] > unicode.MaxRune || !utf8.ValidRune(rune(n[0])) {
		return "", redact.Errorf("chr has no character for the code %v: exclude such values with WHERE or CASE", redact.Value(n[0]))
	}
	return string(rune(n[0])), nil
}

// capitalize is initcap. A word consists of letters and digits.
func capitalize(s []string, _ []int64) (string, error) {
	inWord := false
	return strings.Map(func(r rune) rune {
		convert := unicode.ToUpper
		if inWord {
			convert = unicode.ToLower
		}
		inWord = unicode.IsLetter(r) || unicode.IsDigit(r)
		return convert(r)
	}, s[0]), nil
}

func reverseText(s []string, _ []int64) (string, error) {
	characters := []rune(s[0])
	slices.Reverse(characters)
	return string(characters), nil
}

func repeatText(r *row) error {
	times := min(max(r.ints[1], 0), 1<<40/max(int64(len(r.s[0])), 1)) // The meter refuses that much, and the product cannot overflow.
	if err := r.meter.take(0, times*int64(len(r.s[0]))); err != nil {
		return err
	}
	r.out.Strs[r.i] = strings.Repeat(r.s[0], int(times))
	return nil
}

// translate replaces each character of s[1] by the one at its position in s[2], or removes it if there is none.
func translate(s []string, _ []int64) (string, error) {
	replacements, rest := map[rune]rune{}, s[2]
	for _, from := range s[1] {
		to, size := utf8.DecodeRuneInString(rest)
		if size == 0 {
			to = -1
		}
		rest = rest[size:]
		if _, seen := replacements[from]; !seen {
			replacements[from] = to
		}
	}

	return strings.Map(func(r rune) rune {
		if to, ok := replacements[r]; ok {
			return to
		}
		return r
	}, s[0]), nil
}

// octetLength includes the padding of a char, unlike bit_length, as in PostgreSQL.
func octetLength(args []*Expr) (*Expr, error) {
	x, err := withPadding(args[0])
	if err != nil {
		return nil, err
	}
	return sizeIn("octet_length", 1, x)
}

// sizeIn returns the size of a text or of bytes, in units of which a byte has perByte.
func sizeIn(name string, perByte int, x *Expr) (_ *Expr, err error) {
	if isBytes(x.Type) {
		x, err = retyped(x, text)
		if err != nil {
			return nil, err
		}
	}
	return textCount(name, []*Expr{x}, func(s []string) int { return perByte * len(s[0]) })
}
