package lakeformat

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file turns any name into one that a column of a Delta table without column mapping may have, and back.

// IsColumnName reports whether a name has none of the characters that Delta forbids.
func IsColumnName(name string) bool { return !strings.ContainsFunc(name, forbidden) }

// EscapeColumn writes the forbidden characters of a name as _xHHHH_, which is the code point in four or more upper-case hex digits, as in
// XML names. It does the same with the leading underscore of a reserved name, and of anything that looks like such an escape.
func EscapeColumn(name string, reserved bool) string {
	if name != "" && !reserved && IsColumnName(name) && UnescapeColumn(name) == name {
		return name
	}
	return EscapeColumnStrictly(name, reserved)
}

// EscapeColumnStrictly is like Escape, but also changes a name that merely contains _x_. Tables from before release 0.9 have such columns,
// as in http_x005F_x_forwarded_for.
func EscapeColumnStrictly(name string, reserved bool) string {
	if name == "" {
		return "_x_"
	}

	// An escape begins with an underscore, which can make the text before it look like an escape too, as in "_x0000 ".
	shown := strings.Map(func(r rune) rune {
		if forbidden(r) {
			return '_'
		}
		return r
	}, name)

	var b strings.Builder
	for i, r := range name {
		if forbidden(r) || (r == '_' && (escapeLen(shown[i:]) > 0 || (i == 0 && reserved))) {
			fmt.Fprintf(&b, "_x%04X_", r)
		} else {
			b.WriteRune(r)
		}
	}

	return b.String()
}

// UnescapeColumn is the inverse of Escape and EscapeColumnStrictly.
func UnescapeColumn(col string) string {
	if !strings.Contains(col, "_x") {
		return col
	}
	if col == "_x_" {
		return ""
	}

	var b strings.Builder
	for i := 0; i < len(col); {
		if n := escapeLen(col[i:]); n > 0 && n > len("_x_") {
			v, _ := strconv.ParseUint(col[i+2:i+n-1], 16, 32)
			b.WriteRune(rune(v))
			i += n
			continue
		}
		_, n := utf8.DecodeRuneInString(col[i:])
		b.WriteString(col[i : i+n])
		i += n
	}

	return b.String()
}

func forbidden(r rune) bool { return strings.ContainsRune(" ,;{}()\n\t=", r) }

// escapeLen returns the length of the _xHHHH_ (or _x_) at the start of s, or 0.
func escapeLen(s string) int {
	if !strings.HasPrefix(s, "_x") {
		return 0
	}

	for i := 2; i < len(s) && i < 9; i++ {
		c := s[i]
		if c == '_' {
			if i == 2 || i >= 6 {
				return i + 1
			}
			return 0
		}

		if !((c >= '0' && c <= '9') || (c >= 'A' && c <= 'F')) {
			return 0
		}
	}

	return 0
}

// CaseVariant returns the name for a column that differs from an existing one only by case. It appends a hash of the exact name, so the
// result does not depend on when the column appears.
func CaseVariant(col string) string {
	return fmt.Sprintf("%s_%08x", col, crc32.ChecksumIEEE([]byte(col)))
}
