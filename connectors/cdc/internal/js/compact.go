package js

import (
	"strings"

	"sluice.io/sluice/internal/text/jsontext"
)

// compact removes the white space between the values of a JSON array or object, so that equal values have equal texts.
func compact(s string) string {
	if !jsontext.HasSpace(s) {
		return s
	}
	from := blank(s, 0)
	if from < 0 {
		return s
	}

	var b strings.Builder
	b.Grow(len(s))
	last := 0
	for ; from >= 0; from = blank(s, last) {
		b.WriteString(s[last:from])
		last = from + 1
	}
	return b.String() + s[last:]
}

// blank returns the index of the first white space at or after i that is outside of strings, or -1. i must be outside
// of a string.
func blank(s string, i int) int {
	for ; i < len(s); i++ {
		switch s[i] {
		case ' ', '\t', '\r', '\n':
			return i
		case '"':
			for i++; i < len(s) && s[i] != '"'; i++ {
				if s[i] == '\\' {
					i++
				}
			}
		}
	}

	return -1
}
