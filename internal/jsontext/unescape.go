package jsontext

import (
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// AppendUnescaped appends the text of the inside of a valid JSON string to d. A lone surrogate becomes U+FFFD, and lossy is then true.
func AppendUnescaped(d []byte, raw string) (_ []byte, lossy bool) {
	for i := 0; i < len(raw); {
		j := strings.IndexByte(raw[i:], '\\')
		if j < 0 {
			d = append(d, raw[i:]...)
			break
		}

		d = append(d, raw[i:i+j]...)
		i += j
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
