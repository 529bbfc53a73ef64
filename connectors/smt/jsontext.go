package smt

import (
	"encoding/json"
	"iter"
	"strings"
)

const jsonSpace = " \t\r\n"

// jsonContainer returns a text without the space around it, and reports whether it is a valid JSON object or array. The other functions in
// this file require valid JSON.
func jsonContainer(text string) (string, bool) {
	text = strings.Trim(text, jsonSpace)
	return text, text != "" && (text[0] == '{' || text[0] == '[') && json.Valid([]byte(text))
}

// jsonParts iterates over the members of an object, whose names are in quotes, or over the elements of an array, whose names are empty.
func jsonParts(container string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for rest := strings.TrimLeft(container[1:len(container)-1], jsonSpace); rest != ""; {
			var name, value string
			if container[0] == '{' {
				name, rest = cutJSON(rest)
			}
			value, rest = cutJSON(rest)
			if !yield(name, value) {
				return
			}
		}
	}
}

// cutJSON returns the first value of a text, and what follows the comma or colon after it.
func cutJSON(text string) (value, rest string) {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		case depth == 0 && (c == ',' || c == ':'):
			return strings.TrimRight(text[:i], jsonSpace), strings.TrimLeft(text[i+1:], jsonSpace)
		}
	}
	return strings.TrimRight(text, jsonSpace), ""
}

// unquote returns the text of a JSON string.
func unquote(quoted string) string {
	if !strings.Contains(quoted, `\`) {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal([]byte(quoted), &text) // it is valid
	return text
}

func quote(text string) string {
	quoted, _ := json.Marshal(text) // a string cannot fail
	return string(quoted)
}
