package keycopy

import (
	"encoding/json"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// Shorter texts and numbers are equal by chance, and shorter values are a part of another by chance.
const shortestText, shortestNumber, shortestPart = 3, 6, 8

func isEvidence(value string) bool {
	isNumber := strings.Trim(value, "-.0123456789") == ""
	return len(value) >= shortestNumber || (!isNumber && len(value) >= shortestText)
}

// repeats reports whether a text is a value, or contains it as "user:ann@example.org" does.
func repeats(text, value string) bool {
	return text == value || (len(value) >= shortestPart && strings.Contains(text, value))
}

// textOf returns a value as a key would spell it, or "" if keys rarely have its type.
func textOf(v connectors.Value) string {
	switch {
	case v.State != connectors.Present:
	case v.Kind == schema.String, v.Kind == schema.Binary:
		return v.Str
	case v.Kind == schema.Integer, v.Kind == schema.Long:
		return strconv.FormatInt(v.Int, 10)
	}
	return ""
}

// columnsOf returns the texts of a row's columns by their names.
func columnsOf(row connectors.Row) map[string]string {
	columns := map[string]string{}
	for i, v := range row.Values {
		columns[row.Shape.Names[i]] = textOf(v)
	}
	return columns
}

// fieldsOf is like columnsOf, but has the members of structs and JSON objects under their dotted paths.
func fieldsOf(row connectors.Row) map[string]string {
	all := fields{}
	for i, v := range row.Values {
		t := row.Shape.Declared[row.Shape.Names[i]].Type // A transform may add a struct to a row without a schema.
		if row.Shape.Types != nil {
			t = row.Shape.Types[i]
		}
		all.add(row.Shape.Names[i], v, t)
	}
	return all
}

type fields map[string]string

func (f fields) add(path string, v connectors.Value, t schema.Type) {
	if t.Kind != schema.Struct || len(v.Kids()) != len(t.Fields) {
		f.addText(path, textOf(v))
		return
	}
	for i, member := range v.Kids() {
		f.add(path+"."+t.Fields[i].Name, member, t.Fields[i].Type)
	}
}

func (f fields) addText(path, text string) {
	var members map[string]json.RawMessage
	if !strings.HasPrefix(text, "{") || json.Unmarshal([]byte(text), &members) != nil {
		f[path] = text
		return
	}

	for name, raw := range members {
		member := string(raw)
		if member == "null" || member == "true" || member == "false" {
			continue
		}
		_ = json.Unmarshal(raw, &member) // It removes the quotes of a string, and leaves all other values as they are.
		f.addText(path+"."+name, member)
	}
}
