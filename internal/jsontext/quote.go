package jsontext

import (
	"bytes"
	"encoding/json"
)

// JSON allows several spellings of a string. Callers must keep theirs, because the bytes are stored, hashed or compared.

// Quote returns s as json.Marshal spells it, which escapes <, > and &.
func Quote(s string) []byte {
	quoted, _ := json.Marshal(s) // a string always encodes
	return quoted
}

// AppendReadable appends s as Quote spells it, except that <, > and & stay readable.
func AppendReadable(dst []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < 0x20 || c >= 0x7f || c == '"' || c == '\\' {
			return appendEscaped(dst, s)
		}
	}
	return append(append(append(dst, '"'), s...), '"')
}

func appendEscaped(dst []byte, s string) []byte {
	b := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(s) // a string always encodes
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
