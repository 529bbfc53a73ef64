package jsontext

import (
	"bytes"
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// JSON allows several spellings of a string. Callers must keep theirs, because the bytes are stored, hashed or compared.

// Quote returns s as a JSON string in which <, > and & are escaped. Each byte that is not UTF-8 becomes \ufffd.
func Quote(s string) []byte { return appendEscaped(nil, s, true) }

// AppendReadable appends s as Quote spells it, except that <, > and & stay readable.
func AppendReadable(dst []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < 0x20 || c >= 0x7f || c == '"' || c == '\\' {
			return appendEscaped(dst, s, false)
		}
	}
	return append(append(append(dst, '"'), s...), '"')
}

// appendEscaped spells invalid bytes itself, since encoding/json would not escape their replacement.
func appendEscaped(dst []byte, s string, escapeHTML bool) []byte {
	dst = append(dst, '"')
	start := 0
	for i, r := range s {
		if r == utf8.RuneError && !strings.HasPrefix(s[i:], "\uFFFD") {
			dst = appendValid(dst, s[start:i], escapeHTML)
			dst = append(dst, `\ufffd`...)
			start = i + 1
		}
	}

	dst = appendValid(dst, s[start:], escapeHTML)
	return append(dst, '"')
}

// appendValid appends a text of valid UTF-8 with its escapes, but without quotes.
func appendValid(dst []byte, s string, escapeHTML bool) []byte {
	b := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(b)
	encoder.SetEscapeHTML(escapeHTML)
	_ = encoder.Encode(s) // a string always encodes

	quoted := b.Bytes()[len(dst):]
	return append(b.Bytes()[:len(dst)], quoted[1:len(quoted)-len("\"\n")]...)
}

// MarshalReadable is like json.Marshal, except that <, > and & stay readable.
func MarshalReadable(v any) ([]byte, error) {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}
