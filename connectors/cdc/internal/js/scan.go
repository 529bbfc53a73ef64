// Package js reads the values of JSON text in place. All JSON change formats use it. It works in a single pass, without a tree and
// without copying strings that have no escapes; numbers are exact, and nesting is bounded. The strings that it returns
// share memory with the record.
//
// It is not a general JSON library. It finds members by comparing them with those of the previous record, since change
// events repeat their shape, and converts values directly to connectors.Value.
//
// Functions take the text and the index of the next byte. They return the index after what they read, or -1 if the text
// is not JSON. A Reader is used by one goroutine.
package js

import "sluice.io/sluice/internal/text/jsontext"

// These are the decoders' short names for the scanner in jsontext. The compiler inlines them.

func Space(s string, i int) int                                    { return jsontext.Space(s, i) }
func Null(s string, i int) int                                     { return jsontext.Null(s, i) }
func Skip(s string, i int) int                                     { return jsontext.Skip(s, i) }
func String(s string, i int) (end int, escaped bool)               { return jsontext.String(s, i) }
func Number(s string, i int) (end int, fraction bool)              { return jsontext.Number(s, i) }
func Digits(s string, i int) (n uint64, end int)                   { return jsontext.Digits(s, i) }
func Open(s string, i int, close byte) (next int, more bool)       { return jsontext.Open(s, i, close) }
func Next(s string, i int, close byte) (next int, more bool)       { return jsontext.Next(s, i, close) }
func Member(s string, i int) (name string, escaped bool, next int) { return jsontext.Member(s, i) }
func Text(b []byte) string                                         { return jsontext.Text(b) }
func View(s string) []byte                                         { return jsontext.View(s) }
