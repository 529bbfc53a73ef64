// Package jsontext finds parts of JSON texts without building a tree, and writes JSON strings and numbers.
//
// Skip and the other functions of scan.go check a text, and ValueAt and Walk tolerate errors in it. All other functions require valid JSON.
// Type, Compact, AppendFloat and AppendString follow DuckDB, and Quote and AppendReadable follow encoding/json.
package jsontext

import (
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"strconv"
	"strings"
)

// Members returns the keys of an object, in their quotes, with their values, or the elements of an array with empty keys.
func Members(s string) iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		Walk(s, 0, func(v Span) bool { return yield(v.Name, v.In(s)) })
	}
}

// Len returns the number of elements of an array, and 0 for other values.
func Len(s string) (n int64) {
	for key := range Members(s) {
		if key == "" {
			n++
		}
	}
	return n
}

// Type returns the name that DuckDB has for the type of a value.
func Type(s string) string {
	switch s[0] {
	case '{':
		return "OBJECT"
	case '[':
		return "ARRAY"
	case '"':
		return "VARCHAR"
	case 't', 'f':
		return "BOOLEAN"
	case 'n':
		return "NULL"
	}

	if _, err := strconv.ParseUint(s, 10, 64); err == nil {
		return "UBIGINT"
	}
	if _, err := strconv.ParseInt(s, 10, 64); err == nil {
		return "BIGINT"
	}
	return "DOUBLE"
}

// Unquote returns the text of a string. If an escape is not valid, it returns the bytes between the quotes.
func Unquote(s string) string {
	inner := s[1 : len(s)-1]
	if !strings.Contains(inner, `\`) {
		return inner
	}

	var text string
	if err := json.Unmarshal([]byte(s), &text); err != nil {
		return inner
	}
	return text
}

// Compact returns a value without white space, and with one spelling of each string. Numbers keep their digits.
func Compact(s string) string {
	b := make([]byte, 0, len(s))
	for i := Space(s, 0); i < len(s); {
		end := i + 1
		if s[i] == '"' {
			end = endOfString(s, i)
		}

		if token := s[i:end]; strings.Contains(token, `\`) {
			b = AppendString(b, Unquote(token))
		} else {
			b = append(b, token...)
		}
		i = Space(s, end)
	}

	return string(b)
}

// AppendFloat appends a finite number, always with a point or an exponent.
func AppendFloat(b []byte, f float64) []byte {
	switch size := math.Abs(f); {
	case size != 0 && (size < 1e-6 || size >= 1e21):
		digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
		n, _ := strconv.Atoi(exponent)
		return fmt.Appendf(b, "%se%d", digits, n)
	case f == math.Trunc(f):
		return append(strconv.AppendFloat(b, f, 'f', -1, 64), ".0"...)
	}
	return strconv.AppendFloat(b, f, 'f', -1, 64)
}

// AppendString appends a text in quotes.
func AppendString(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		if c := s[i]; c >= ' ' && c != '"' && c != '\\' {
			b = append(b, c)
		} else if at := strings.IndexByte("\"\\\b\f\n\r\t", c); at >= 0 {
			b = append(b, '\\', `"\bfnrt`[at])
		} else {
			b = fmt.Appendf(b, `\u%04X`, c)
		}
	}

	return append(b, '"')
}
