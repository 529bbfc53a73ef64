package scrub

import (
	"strings"

	"sluice.io/sluice/internal/text/jsontext"
)

// The functions in this file change parts of a JSON text and keep all other bytes, so numbers keep their digits. They accept any word as
// a scalar, since MongoDB's documents contain NaN. A text whose structure is broken is returned as it is.

const (
	null = "null"
	// byteOrderMark precedes the values of some producers.
	byteOrderMark = "\uFEFF"
)

// part is a member of an object, an element of an array, or one of several values in a text.
type part struct {
	name       string
	start, end int // of the value
}

// partsOf returns the members or elements of a value, and reports whether it is a well-formed object or array.
func partsOf(s string) (parts []part, ok bool) { return appendParts(nil, s) }

// usualParts is the number of parts for which callers of appendParts have room on their stack.
const usualParts = 48

// appendParts is like partsOf, but appends to a slice.
func appendParts(parts []part, s string) (_ []part, ok bool) {
	end := jsontext.Walk(s, 0, func(v jsontext.Span) bool {
		p := part{start: v.Start, end: v.End}
		if v.Name != "" {
			p.name = jsontext.Unquote(v.Name)
		}
		parts = append(parts, p)
		return v.Depth <= jsontext.MaxDepth
	})
	if end != len(s) {
		return nil, false
	}
	return parts, true
}

// valuesOf returns the values in a text, of which there may be one on each line, and reports whether the text contains nothing else.
func valuesOf(s string) (parts []part, ok bool) {
	i := len(s) - len(strings.TrimPrefix(s, byteOrderMark))
	for i = jsontext.Space(s, i); i < len(s); {
		v := jsontext.ValueAt(s, i)
		if v.End < 0 || v.Depth > jsontext.MaxDepth {
			return nil, false
		}
		parts = append(parts, part{start: v.Start, end: v.End})
		i = jsontext.Space(s, v.End)
	}

	return parts, true
}

// replaceParts returns s with each part replaced by the result of edit.
func replaceParts(s string, parts []part, edit func(name, value string) string) string {
	var out strings.Builder
	copied := 0
	for _, p := range parts {
		value := s[p.start:p.end]
		if edited := edit(p.name, value); edited != value {
			if len(value) == len(s) {
				return edited
			}

			out.Grow(len(s) - copied - len(value) + len(edited))
			out.WriteString(s[copied:p.start])
			out.WriteString(edited)
			copied = p.end
		}
	}

	if copied == 0 {
		return s
	}
	out.WriteString(s[copied:])
	return out.String()
}

// editValues replaces the values at the top of a text.
func editValues(s string, edit func(value string) string) string {
	parts, _ := valuesOf(s)
	return replaceParts(s, parts, func(_, value string) string { return edit(value) })
}

// editInner replaces the elements of an array, or the JSON that a string contains. It returns other values as they are.
func editInner(value string, edit func(value string) string) string {
	if strings.HasPrefix(value, "[") {
		parts, _ := partsOf(value)
		return replaceParts(value, parts, func(_, element string) string { return edit(element) })
	}
	if !strings.HasPrefix(value, `"`) || !strings.Contains(value, "{") {
		return value
	}

	text := jsontext.Unquote(value)
	edited := editValues(text, edit)
	if edited == text {
		return value
	}
	return string(jsontext.AppendReadable(nil, edited))
}

// editMembers replaces the values of an object's members. It does the same in the objects that an array or a string contains.
func editMembers(value string, edit func(name, value string) string) string {
	if !strings.HasPrefix(value, "{") {
		return editInner(value, func(inner string) string { return editMembers(inner, edit) })
	}
	parts, _ := appendParts(make([]part, 0, usualParts), value)
	return replaceParts(value, parts, edit)
}

// editPayload replaces a value, or its payload if it has the form {"schema": …, "payload": …}.
func editPayload(value string, edit func(value string) string) string {
	if !mayBeWrapped(value) {
		return edit(value)
	}

	parts, _ := partsOf(value)
	wrapped := len(parts) == 2 && ((parts[0].name == "schema" && parts[1].name == "payload") ||
		(parts[0].name == "payload" && parts[1].name == "schema"))
	if !wrapped {
		return edit(value)
	}

	return replaceParts(value, parts, func(name, member string) string {
		if name == "schema" {
			return member
		}
		return edit(member)
	})
}

// mayBeWrapped reports false if the name of its first member shows that a value is not a schema with a payload.
func mayBeWrapped(value string) bool {
	name, isEscaped, next := jsontext.Member(value, jsontext.Space(value, 1))
	return next < 0 || isEscaped || name == "schema" || name == "payload"
}
