package expr

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf8"

	"sluice.io/sluice/internal/text/jsontext"
)

// This file has lower and contains. Together they search regardless of case, and then need no copy of each text.

func lower(args []*Expr) (*Expr, error) {
	e, err := textFunc("lower", 1, args, func(s []string, _ []int64) (string, error) { return strings.ToLower(s[0]), nil })
	if err == nil && e.Const == nil {
		e.lowered = args[0]
	}
	return e, err
}

func containsText(args []*Expr) (*Expr, error) {
	if args[0].lowered == nil {
		return textTest("contains", args, strings.Contains)
	}
	return textTest("contains in lower case", []*Expr{args[0].lowered, args[1]}, lowerContains)
}

// lowerContains reports whether the lower case of s contains a part. It converts ASCII eight bytes at a time, in pieces on the stack.
func lowerContains(s, part string) bool {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	var buffer [1024]byte

	for len(part) <= len(buffer)/2 {
		n := copy(buffer[:], s)
		for i := 0; i < n; i += 8 {
			word := binary.LittleEndian.Uint64(buffer[i:])
			if word&tops != 0 {
				return strings.Contains(strings.ToLower(s), part)
			}

			isUpper := (word + (0x80-'A')*ones) &^ (word + (0x7f-'Z')*ones) & tops
			binary.LittleEndian.PutUint64(buffer[i:], word|isUpper>>2)
		}

		if found := bytes.Contains(buffer[:n], jsontext.View(part)); found || n == len(s) {
			return found
		}
		s = s[n-len(part):]
	}

	return strings.Contains(strings.ToLower(s), part)
}

// searchRecord is the function search_record, with which the console searches bronze tables.
func searchRecord(args []*Expr) (*Expr, error) {
	part, err := lower(args[1:])
	if err != nil {
		return nil, err
	}
	return textTest("search_record", []*Expr{args[0], part}, jsonContains)
}

// jsonContains reports whether a text contains a part in any case, either as it is or with its JSON escapes decoded. part is in lower case.
func jsonContains(s, part string) bool {
	isASCII := utf8.RuneCountInString(part) == len(part)
	contains := func(s string) bool { // Only the upper case makes the two forms of the Greek sigma equal.
		return lowerContains(s, part) || (!isASCII && strings.Contains(strings.ToUpper(s), strings.ToUpper(part)))
	}
	if contains(s) {
		return true
	}

	// Many writers escape characters such as < and &. Decoding is needed only if an escape may stand for a character of the part.
	mayHide := false
	for i := strings.IndexByte(s, '\\'); i >= 0; {
		escape, size := s[i:], 2
		switch {
		case len(escape) >= 6 && escape[1] == 'u' && jsontext.Hex4(escape[2:6]) >= 0:
			r := jsontext.Hex4(escape[2:6])
			mayHide = mayHide || strings.ContainsRune(part, unicode.ToLower(r)) || (!isASCII && r >= utf8.RuneSelf)
			size = 6
		case len(escape) >= 2 && strings.IndexByte(`"\/bfnrt`, escape[1]) >= 0:
			mayHide = mayHide || strings.ContainsAny(part, "\"\\/\b\f\n\r\t")
		default:
			return false // The text is not JSON.
		}

		next := strings.IndexByte(escape[size:], '\\')
		if next < 0 {
			break
		}
		i += size + next
	}

	if !mayHide {
		return false
	}
	decoded, _ := jsontext.AppendUnescaped(nil, s)
	return contains(jsontext.Text(decoded))
}
