package expr

import (
	"encoding/json"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/jsontext"
	"sluice.io/sluice/internal/text/redact"
)

// atPath returns the expression for what f makes of the part of a JSON text at a path, which is "" if there is none. If
// the path has a wildcard the result is an array. Structs, maps and arrays count as their JSON.
func atPath(name string, t schema.Type, args []*Expr, f func(part string, l *list) connectors.Value) (e *Expr, err error) {
	args = append(args[:len(args):len(args)], textConstant("$"))[:2]
	if vec.ClassOf(args[0].Type) == vec.Nested {
		args[0], err = toJSON(args[0])
		if err != nil {
			return nil, err
		}
	}

	var path jsontext.Path
	count := 2 // of the arguments that are texts
	if whole(args[1].Type) {
		count = 1
	}

	pathText, notConstant := textOf(args[1], "")
	if notConstant == nil {
		path, err = jsontext.ParsePath(pathText)
		if err != nil {
			return nil, err
		}
	}

	many := path.Wild()
	if many {
		t = schema.ArrayOf(t)
	}

	var buffer []byte
	return texts(name, t, count, args, func(r *row) error {
		buffer = append(buffer[:0], r.s[0]...)
		if !json.Valid(buffer) {
			return redact.Errorf("%.40q is not JSON: write CASE WHEN json_valid(x) THEN … END", redact.Value(r.s[0]))
		}
		if cap(buffer) > 1<<16 {
			buffer = nil
		}

		if count == 1 {
			path = jsontext.Index(r.ints[1])
		} else if r.s[1] != pathText {
			own := strings.Clone(r.s[1]) // scans reuse its memory
			next, err := jsontext.ParsePath(own)
			if err != nil {
				return err
			}
			if next.Wild() {
				return fmt.Errorf("a path with * must be a quoted string, and not a value such as %.40q", own)
			}
			path, pathText = next, own
		}

		l, found := list{meter: r.meter}, ""
		path.Find(r.s[0], func(part string) {
			found = part
			if many {
				l.add(f(part, &list{meter: r.meter}))
			}
		})

		if many {
			return l.put(r.out, r.i)
		}

		switch x := f(found, &l); {
		case x.State != connectors.Present:
			r.out.SetNull(r.i)
		case r.out.Strs != nil:
			r.out.Strs[r.i] = x.Str
		case r.out.Ints != nil:
			r.out.Ints[r.i] = x.Int
		default:
			r.out.Nested[r.i] = x
		}

		return l.err
	})
}

// jsonExtract is x -> path, whose result is JSON.
func jsonExtract(args []*Expr) (*Expr, error) {
	e, err := atPath("json_extract", text, args, func(part string, _ *list) connectors.Value {
		if part == "" {
			return connectors.NullValue()
		}
		return connectors.Text(jsontext.Compact(part))
	})
	if err == nil {
		e.unquoted, err = jsonExtractString(args)
	}
	return e, err
}

// jsonExtractString is x ->> path: a string loses its quotes, and null is NULL.
func jsonExtractString(args []*Expr) (*Expr, error) {
	return atPath("json_extract_string", text, args, func(part string, _ *list) connectors.Value {
		switch {
		case part == "" || part == "null":
			return connectors.NullValue()
		case part[0] == '"':
			return connectors.Text(jsontext.Unquote(part))
		}
		return connectors.Text(jsontext.Compact(part))
	})
}

func jsonExists(args []*Expr) (*Expr, error) {
	return atPath("json_exists", boolean, args, func(part string, _ *list) connectors.Value { return connectors.Bool(part != "") })
}

func jsonValid(args []*Expr) (*Expr, error) {
	return textTest("json_valid", args, func(s, _ string) bool { return json.Valid([]byte(s)) })
}

func jsonType(args []*Expr) (*Expr, error) {
	return atPath("json_type", text, args, func(part string, _ *list) connectors.Value {
		if part == "" {
			return connectors.NullValue()
		}
		return connectors.Text(jsontext.Type(part))
	})
}

func jsonLength(args []*Expr) (*Expr, error) {
	return atPath("json_array_length", long, args, func(part string, _ *list) connectors.Value {
		if part == "" {
			return connectors.NullValue()
		}
		return connectors.Int(schema.Long, jsontext.Len(part))
	})
}

func jsonKeys(args []*Expr) (*Expr, error) {
	return atPath("json_keys", textList, args, func(part string, l *list) connectors.Value {
		if part == "" {
			return connectors.NullValue()
		}
		for key := range jsontext.Members(part) {
			if key != "" {
				l.add(connectors.Text(jsontext.Unquote(key)))
			}
		}
		return connectors.Nested(schema.Array, l.kids)
	})
}

func toJSON(x *Expr) (*Expr, error) {
	return growing("to_json", text, []*Expr{x}, func(m *Meter, v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(text, n)
		out.Null = v[0].Null
		var b []byte
		for i := range n {
			var err error
			b, err = appendJSON(b[:0], v[0].Value(i), x.Type)
			if err != nil {
				return nil, err
			}
			if err := m.take(0, int64(len(b))); err != nil {
				return nil, err
			}
			out.Strs[i] = string(b)
		}

		return out, nil
	})
}

func appendJSON(b []byte, x connectors.Value, t schema.Type) (_ []byte, err error) {
	switch {
	case x.State != connectors.Present:
		return append(b, "null"...), nil
	case t.Kind == schema.Variant || t.Kind == schema.Binary:
		return nil, fmt.Errorf("%s cannot be converted to JSON", t)
	case vec.ClassOf(t) != vec.Nested:
		v, _ := vec.ValueOf(x, t)
		switch s := Format(v, 0); {
		case floating(t) && finite(v.Floats[0]):
			return jsontext.AppendFloat(b, v.Floats[0]), nil
		case exact(t) || t.Kind == schema.Boolean || (numeral.Is(t) && numeral.Valid(s) && json.Valid([]byte(s))):
			return append(b, s...), nil
		default:
			return jsontext.AppendString(b, s), nil
		}
	}

	brackets, kids := "{}", x.Kids()
	if t.Kind == schema.Array {
		brackets = "[]"
	}

	b = append(b, brackets[0])
	for i := 0; i < len(kids) && err == nil; i++ {
		if i > 0 {
			b = append(b, ',')
		}
		of := t.Elem

		if t.Kind == schema.Struct {
			b, of = append(jsontext.AppendString(b, t.Fields[i].Name), ':'), &t.Fields[i].Type
		} else if t.Kind == schema.Map {
			key, _ := vec.ValueOf(kids[i], *t.Key)
			b, i = append(jsontext.AppendString(b, Format(key, 0)), ':'), i+1
		}

		b, err = appendJSON(b, kids[i], *of)
	}

	return append(b, brackets[1]), err
}
