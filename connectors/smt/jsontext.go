package smt

import (
	"encoding/json"
	"iter"
	"strings"

	"sluice.io/sluice/internal/text/jsontext"
)

const jsonSpace = " \t\r\n"

// jsonContainer returns a text without the space around it, and reports whether it is a valid JSON object or array. The other functions in
// this file require valid JSON.
func jsonContainer(text string) (string, bool) {
	text = strings.Trim(text, jsonSpace)
	return text, text != "" && (text[0] == '{' || text[0] == '[') && json.Valid([]byte(text))
}

// jsonParts iterates over the members of an object, whose names are in quotes, or over the elements of an array, whose names are empty.
func jsonParts(container string) iter.Seq2[string, string] { return jsontext.Members(container) }

func unquote(quoted string) string { return jsontext.Unquote(quoted) }

func quote(text string) string { return string(jsontext.Quote(text)) }
