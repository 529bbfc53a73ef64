// Package textfile decodes text that people write: settings, configurations, properties, secrets. It comes from many
// editors and systems. So a byte-order mark is not part of the text, UTF-16 is decoded if there is one, and other
// encodings are refused with their position: a wrongly decoded character could name another column without anybody
// noticing.
package textfile

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Error is the error for text that cannot be decoded.
type Error struct {
	// Name is the file, or "" if the text is not from a file.
	Name string
	// Line and Column count from 1, and Column counts characters.
	Line, Column int
	// Problem describes the error, and Hint what to do about it. Neither quotes the text, which may contain secrets.
	Problem, Hint string
}

// Error implements error.
func (e *Error) Error() string {
	at := fmt.Sprintf("line %d", e.Line)
	if e.Name != "" {
		at = fmt.Sprintf("%s:%d", e.Name, e.Line)
	}
	out := fmt.Sprintf("%s: column %d: %s", at, e.Column, e.Problem)
	if e.Hint != "" {
		out += "; " + e.Hint
	}
	return out
}

// Read reads a text file.
func Read(path string) (string, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	return Decode(path, b)
}

// Decode returns the text of a file's bytes. The error is an *Error.
func Decode(name string, b []byte) (string, error) {
	b = withoutMark(b)
	text, _, err := transform.Bytes(encoding.UTF8Validator, b)

	// UTF-32, and UTF-16 without a byte-order mark, can be valid UTF-8 in which zero bytes separate the letters.
	text, _, hasZero := bytes.Cut(text, []byte{0})
	if err == nil && !hasZero {
		return string(text), nil
	}

	e := place(name, string(text))
	e.Problem = fmt.Sprintf("byte 0x%02x is not UTF-8", b[len(text)])
	e.Hint = "save it as UTF-8"
	return "", e
}

// withoutMark removes a byte-order mark, and converts the text to UTF-8 if the mark is that of UTF-16.
func withoutMark(b []byte) []byte {
	b, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), b) // It cannot fail: broken UTF-16 becomes U+FFFD.
	return b
}

// place returns the position after the part of a text that could be decoded. Lines end with \n, \r or both.
func place(name, before string) *Error {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(before), "\n")
	return &Error{Name: name, Line: len(lines), Column: utf8.RuneCountInString(lines[len(lines)-1]) + 1}
}
