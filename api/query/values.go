package query

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/sql/syntax"
)

func literal(text string) syntax.Node { return &syntax.Literal{Kind: syntax.String, Text: text} }

func call(name string, args ...syntax.Node) syntax.Node { return &syntax.Call{Name: name, Args: args} }

// steps returns the names in a->b->>c.
func steps(text string) []string {
	out := strings.Split(strings.ReplaceAll(text, "->>", "->"), "->")
	for i := range out {
		out[i] = unquote(out[i])
	}
	return out
}

// typeOf returns the type of a column or of a member of a struct, and whether there is one.
func (s *request) typeOf(parts []string) (schema.Type, bool) {
	_, t, err := rows.FindColumn(s.columnsOfTable(), strings.Join(parts, "."))
	return t, err == nil
}

// column returns a column, or what the arrows after it select: a member of a struct, a value of a map, or a part of JSON.
func (s *request) column(text string) syntax.Node {
	parts := steps(text)
	for n := 1; n < len(parts); n++ {
		t, ok := s.typeOf(parts[:n])
		if !ok || (t.Kind == schema.Map && n == len(parts)-1) {
			break
		}
		if t.Kind == schema.Struct {
			continue
		}

		var path strings.Builder
		path.WriteString("$")

		for _, p := range parts[n:] {
			if i, err := strconv.Atoi(p); err != nil {
				path.WriteString(`."` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(p) + `"`)
			} else if i < 0 {
				path.WriteString("[#" + p + "]")
			} else {
				path.WriteString("[" + p + "]")
			}
		}

		if strings.HasPrefix(text[strings.LastIndex(text, "->"):], "->>") {
			return call("json_extract_string", &syntax.Name{Parts: parts[:n]}, literal(path.String()))
		}
		return call("json_extract", &syntax.Name{Parts: parts[:n]}, literal(path.String()))
	}

	return &syntax.Name{Parts: parts}
}

// isJSON reports whether a result of column is JSON, and not the text in it.
func isJSON(x syntax.Node) bool {
	c, ok := x.(*syntax.Call)
	return ok && c.Name == "json_extract"
}

// embedded returns the columns of a query with a mark on those that are JSON, so that they are not written as strings.
func (s *request) embedded(q *sql.Query) schema.Schema {
	fields := slices.Clone(q.Schema().Fields)
	at := 0
	for _, it := range s.Items {
		if it.X == nil {
			at += len(q.Tables()[0].Schema().Fields)
			continue
		}
		if isJSON(it.X) {
			fields[at].Metadata = map[string]json.RawMessage{format.Embedded: json.RawMessage("true")}
		}
		at++
	}

	return schema.Schema{Fields: fields}
}

// numberIn returns the number that JSON is, or NULL.
func numberIn(x syntax.Node) syntax.Node {
	return &syntax.Cast{X: x, Type: schema.DecimalOf(38, 15), Try: true}
}

// zoned matches a time with an offset. A + that is not percent-encoded has become a blank.
var zoned = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)([T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[-+ ]\d\d(?::?\d\d)?)$`)

// value returns a value to compare x with. Like PostgreSQL it ignores the offset of a time if x has no time zone, and the
// time of day if x is a date.
func (s *request) value(x syntax.Node, text string) syntax.Node {
	name, ok := x.(*syntax.Name)
	if m := zoned.FindStringSubmatch(text); ok && m != nil {
		switch t, _ := s.typeOf(name.Parts); t.Kind {
		case schema.Date:
			text = m[1]
		case schema.TimestampNTZ:
			text = m[1] + m[2]
		case schema.Timestamp:
			text = m[1] + m[2] + strings.Replace(m[3], " ", "+", 1)
		}
	}

	return literal(text)
}

// compare returns x op text. In JSON, numbers are compared as numbers, and null is less than all other values.
func (s *request) compare(x syntax.Node, op, text string) (syntax.Node, error) {
	if !isJSON(x) {
		return &syntax.Binary{Op: op, L: x, R: s.value(x, text)}, nil
	}
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(text)) != nil {
		return nil, wrong("22P02", "%q is not JSON: put a string in double quotes, or compare text with ->> instead of ->", text)
	}

	least := func(x syntax.Node) syntax.Node {
		return call("if", &syntax.Binary{Op: "=", L: x, R: literal("null")}, literal(""), x)
	}
	v := literal(compact.String())
	both := &syntax.Binary{
		Op: "AND",
		L:  &syntax.Unary{Op: "NOT", X: &syntax.IsNull{X: numberIn(x)}},
		R:  &syntax.Unary{Op: "NOT", X: &syntax.IsNull{X: numberIn(v)}},
	}
	return call("if", both, &syntax.Binary{Op: op, L: numberIn(x), R: numberIn(v)}, &syntax.Binary{Op: op, L: least(x), R: least(v)}), nil
}

// containment returns the condition that x contains a value (cs), is contained in it (cd), or has one of its elements (ov).
// The value is {a,b} for an array, and otherwise JSON.
func (s *request) containment(name, op, value string) (syntax.Node, error) {
	x := s.column(name)
	t, _ := s.typeOf(steps(name))
	if t.Kind == schema.Array && len(value) >= 2 && value[0] == '{' && value[len(value)-1] == '}' {
		value = arrayOf(value[1:len(value)-1], *t.Elem)
	}
	var elements []json.RawMessage
	if !json.Valid([]byte(value)) || (op == "ov" && json.Unmarshal([]byte(value), &elements) != nil) {
		return nil, wrong("22P02", `%s=%s.%s needs the elements of an array, as in {a,b}, or JSON, as in ["a","b"]`, name, op, value)
	}

	switch op {
	case "cs":
		return call("json_has_all", x, literal(value)), nil
	case "cd":
		return call("json_has_all", literal(value), x), nil
	}

	return call("json_has_any", x, literal(value)), nil
}

// arrayOf converts the elements of an array of PostgreSQL to JSON.
func arrayOf(list string, t schema.Type) string {
	var out []string
	for _, e := range split(list, ',') {
		e = unquote(strings.TrimSpace(e))
		if strings.TrimSpace(list) == "" {
			break
		}
		if kind, _ := jsonType(t); kind == "string" {
			quoted, _ := json.Marshal(e) // a string always encodes
			e = string(quoted)
		}
		out = append(out, e)
	}

	return "[" + strings.Join(out, ",") + "]"
}
