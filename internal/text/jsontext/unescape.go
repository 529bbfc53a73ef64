package jsontext

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// AppendUnescaped appends the text of the inside of a valid JSON string to d. A lone surrogate becomes U+FFFD, and lossy is then true.
func AppendUnescaped(d []byte, raw string) (_ []byte, lossy bool) {
	for i := 0; i < len(raw); {
		d, i = appendLiteral(d, raw, i)
		if i == len(raw) {
			break
		}

		switch raw[i+1] {
		case 'b':
			d = append(d, '\b')
		case 'f':
			d = append(d, '\f')
		case 'n':
			d = append(d, '\n')
		case 'r':
			d = append(d, '\r')
		case 't':
			d = append(d, '\t')
		case 'u':
			u := Hex4(raw[i+2 : i+6])
			i += 6

			// JSON writes a character above U+FFFF as two surrogates, such as \ud83d\ude00 for U+1F600.
			if utf16.IsSurrogate(u) {
				if i+6 <= len(raw) && raw[i] == '\\' && raw[i+1] == 'u' {
					if p := utf16.DecodeRune(u, Hex4(raw[i+2:i+6])); p != utf8.RuneError {
						d = utf8.AppendRune(d, p)
						i += 6
						continue
					}
				}
				lossy = true
				u = utf8.RuneError
			}

			d = utf8.AppendRune(d, u)
			continue
		default:
			d = append(d, raw[i+1])
		}

		i += 2
	}

	return d, lossy
}

// appendLiteral appends raw from i on, up to an escape that it leaves to the caller, and returns the index of that. JSON within a string
// has an escaped quote every few bytes, so it copies whole words, and overwrites what it has copied too much.
func appendLiteral(d []byte, raw string, i int) (_ []byte, next int) {
	n := len(d)
	d = slices.Grow(d, len(raw)-i)[:n+len(raw)-i]

	for b := View(raw); i+8 <= len(b); {
		word := binary.LittleEndian.Uint64(b[i:])
		binary.LittleEndian.PutUint64(d[n:], word)
		word ^= ones * '\\'
		backslashes := (word - ones) &^ word & highs
		if backslashes == 0 {
			i, n = i+8, n+8
			continue
		}

		plain := bits.TrailingZeros64(backslashes) >> 3
		i, n = i+plain, n+plain
		if b[i+1] != '"' {
			return d[:n], i
		}
		d[n] = '"'
		i, n = i+2, n+1
	}

	for ; i < len(raw) && raw[i] != '\\'; i++ {
		d[n] = raw[i]
		n++
	}
	return d[:n], i
}
