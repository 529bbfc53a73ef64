package expr

import (
	"bytes"
	"encoding/binary"
	"strings"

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
