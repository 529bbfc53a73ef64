package smt

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/jsontext"
)

// Without a schema, an object within a row is a text with its JSON. So Flatten and ExtractField take any such text for an object.

// maxNesting limits the levels of such objects that are opened.
const maxNesting = 64

// usualMembers is the number of members for which an object gets memory at first.
const usualMembers = 4

// opener opens the structs and objects in rows.
type opener struct {
	typed  map[*schema.Field]*connectors.Shape // of structs, by the address of their first field
	shapes map[string]*connectors.Shape        // of rows without a schema, by their names

	// Buffers for object and untyped.
	names []string
	key   []byte
}

// members returns column i of r as a row, and reports whether it is a struct or an object. The members of a NULL struct are NULL.
func (o *opener) members(r connectors.Row, i int) (connectors.Row, bool) {
	v, t := r.Values[i], typeAt(r.Shape, i)
	if t == nil {
		if v.State != connectors.Present || v.Kind != schema.String || !strings.HasPrefix(v.Str, "{") {
			return r, false
		}
		return o.object(v.Str)
	}

	if t.Kind != schema.Struct {
		return r, false
	}
	var first *schema.Field
	if len(t.Fields) > 0 {
		first = &t.Fields[0]
	}

	if o.typed[first] == nil {
		if o.typed == nil || len(o.typed) >= maxPlans {
			o.typed = map[*schema.Field]*connectors.Shape{}
		}
		s := &connectors.Shape{Types: []schema.Type{}}
		for _, f := range t.Fields {
			s.Names, s.Types = append(s.Names, f.Name), append(s.Types, f.Type)
		}
		o.typed[first] = s
	}

	out := connectors.Row{Shape: o.typed[first], Values: v.Kids()}
	if len(out.Values) != len(t.Fields) {
		out.Values = slices.Repeat([]connectors.Value{{State: v.State}}, len(t.Fields))
	}
	return out, true
}

// object decodes a JSON object, and reports whether text is one.
func (o *opener) object(text string) (row connectors.Row, ok bool) {
	names := o.names[:0]
	row.Values = make([]connectors.Value, 0, usualMembers)

	i, more := jsontext.Open(text, 0, '}')
	for more {
		name, escaped, start := jsontext.Member(text, i)
		if start < 0 {
			return row, false
		}

		end := jsontext.Skip(text, start)
		if end < 0 {
			return row, false
		}
		if escaped {
			name = unquote(`"` + name + `"`)
		}
		i, more = jsontext.Next(text, end, '}')

		v, exact := jsonValue(text[start:end])
		if at := slices.Index(names, name); at >= 0 {
			row.Values[at] = v
			continue
		}
		if !exact {
			row.Rescue(connectors.Rescued{Column: len(names), Text: text[start:end]})
		}
		names, row.Values = append(names, name), append(row.Values, v)
	}

	if i < 0 || jsontext.Space(text, i) != len(text) {
		return row, false
	}

	row.Shape = o.untyped(names)
	clear(names) // they point into the record
	o.names = names
	return row, true
}

// jsonValue converts a JSON value like the decoders do. exact is false for a number that has lost digits.
func jsonValue(raw string) (v connectors.Value, exact bool) {
	switch raw[0] {
	case 'n':
		return connectors.NullValue(), true
	case 't', 'f':
		return connectors.Bool(raw[0] == 't'), true
	case '"':
		return connectors.Text(unquote(raw)), true
	case '{', '[':
		return connectors.JSON(raw), true
	}

	_, hasFraction := jsontext.Number(raw, 0)
	if !hasFraction {
		if n, err := strconv.ParseInt(raw, 10, 64); err == nil {
			return connectors.Int(schema.Long, n), true
		}
	}

	f, err := strconv.ParseFloat(raw, 64)
	if err != nil {
		return connectors.NullValue(), false
	}
	return connectors.Float(f), hasFraction
}

// untyped returns the shape with these names, which it copies, and no types.
func (o *opener) untyped(names []string) *connectors.Shape {
	o.key = o.key[:0]
	for _, name := range names {
		o.key = appendName(o.key, name)
	}
	if s := o.shapes[string(o.key)]; s != nil {
		return s
	}

	s := &connectors.Shape{}
	for _, name := range names {
		s.Names = append(s.Names, strings.Clone(name))
	}

	if o.shapes == nil || len(o.shapes) >= maxPlans {
		o.shapes = map[string]*connectors.Shape{}
	}
	o.shapes[string(o.key)] = s
	return s
}

// appendName appends a name to the key of a cache. The result begins with a byte that is not 0.
func appendName(key []byte, name string) []byte {
	return append(binary.AppendUvarint(key, uint64(len(name))+1), name...)
}

// extractor finds the field of ExtractField.
type extractor struct {
	opener
	path []string
}

func newExtractor(s settings) (*extractor, error) {
	field := s.get("field")
	if field == "" {
		return nil, wrong("field", "field is missing")
	}
	if !strings.EqualFold(s.get("field.syntax.version"), "V2") {
		return &extractor{path: []string{field}}, nil
	}

	x := &extractor{}
	for more := true; more; {
		var name string
		if rest, quoted := strings.CutPrefix(field, "`"); !quoted {
			name, field, more = strings.Cut(field, ".")
		} else {
			name, field, more = strings.Cut(rest, "`.")
			if !more {
				name, quoted = strings.CutSuffix(rest, "`")
				if !quoted {
					return nil, wrong("field", "a backtick is not closed")
				}
			}
		}

		x.path = append(x.path, name)
	}

	return x, nil
}

// find returns the innermost row on the path and the field's index in it, which is -1 if there is no such field.
func (e *extractor) find(r connectors.Row, path []string) (connectors.Row, int) {
	i := column(r.Shape, path[0])
	if i < 0 || len(path) == 1 {
		return r, i
	}
	inner, ok := e.members(r, i)
	if !ok {
		return r, -1
	}
	return e.find(inner, path[1:])
}

func (e *extractor) missing(r connectors.Row) error {
	return fmt.Errorf("there is no field %q among (%s)", strings.Join(e.path, "."), strings.Join(r.Shape.Names, ", "))
}

// newExtractKey returns ExtractField$Key. A single value keeps its name, since it is a column of the table.
func newExtractKey(s settings) (editor, error) {
	x, err := newExtractor(s)
	if err != nil {
		return nil, err
	}

	last := x.path[len(x.path)-1]
	single := selecting(func(old *connectors.Shape) (replacePlan, error) {
		p := replacePlan{shape: &connectors.Shape{}, from: []int{column(old, last)}}
		take(p.shape, old, p.from[0], old.Names[p.from[0]])
		return p, nil
	})

	return func(c *connectors.Change, key connectors.Row) (connectors.Row, error) {
		r, i := x.find(key, x.path)
		if i < 0 {
			return key, x.missing(r)
		}
		if members, ok := x.members(r, i); ok {
			return members, nil
		}
		return single(c, r)
	}, nil
}

// newExtractValue returns ExtractField$Value. The field becomes the row; if it is NULL, the record becomes a tombstone.
func newExtractValue(s settings) (func(*connectors.Change) (bool, error), error) {
	x, err := newExtractor(s)
	if err != nil {
		return nil, err
	}

	edit := func(c *connectors.Change, row connectors.Row) (connectors.Row, error) {
		path := x.path
		if path[0] == "after" && c.Raw.Source+c.Raw.After+c.Raw.Before != "" && column(row.Shape, path[0]) < 0 {
			path = path[1:]
			if len(path) == 0 { // the decoder has opened the envelope
				return row, nil
			}
		}

		r, i := x.find(row, path)
		if i < 0 {
			return row, x.missing(r)
		}
		if r.Values[i].State == connectors.Null {
			return connectors.Row{}, nil
		}

		members, ok := x.members(r, i)
		if !ok {
			return row, fmt.Errorf("the field %q is a single value, and a table needs rows: ReplaceField$Value with include keeps one column",
				r.Shape.Names[i])
		}
		return members, nil
	}

	return func(c *connectors.Change) (bool, error) {
		if c.BeforeQuality != connectors.BeforeFull && editRows(c, edit, &c.Before) != nil {
			c.Before, c.BeforeQuality = connectors.Row{}, connectors.BeforeNone
		} else if c.BeforeQuality == connectors.BeforeFull {
			if err := editRows(c, edit, &c.Before); err != nil {
				return false, err
			}
		}

		had := !c.After.IsZero()
		err := editRows(c, edit, &c.After)
		if had && c.After.IsZero() {
			c.Kind, c.Op = connectors.Tombstone, connectors.Delete
		}
		return true, err
	}, nil
}

// namelessKey is the column that decoders make of a key that is a single value.
const namelessKey = "_key"

// newValueToKey returns ValueToKey. A record without a row keeps its key, or the named columns if it has them all. A single value is that
// of the only field.
func newValueToKey(s settings) (func(*connectors.Change) (bool, error), error) {
	fields := list(s.get("fields"))
	if len(fields) == 0 {
		return nil, wrong("fields", "fields is missing")
	}

	single := &connectors.Shape{Names: fields[:1]}
	pick := selecting(func(old *connectors.Shape) (replacePlan, error) {
		p := replacePlan{shape: &connectors.Shape{}}
		for _, field := range fields {
			i := column(old, field)
			if i < 0 {
				return p, fmt.Errorf("there is no field %q among (%s)", field, strings.Join(old.Names, ", "))
			}
			if !slices.Contains(p.from, i) {
				take(p.shape, old, i, old.Names[i])
				p.from = append(p.from, i)
			}
		}

		return p, nil
	})

	return func(c *connectors.Change) (bool, error) {
		if c.Kind != connectors.RowChange && c.Kind != connectors.Tombstone {
			return true, nil
		}
		row := c.After
		if row.IsZero() && c.BeforeQuality != connectors.BeforeKeyOnly { // otherwise its other values are placeholders
			row = c.Before
		}

		if row.IsZero() && len(fields) == 1 && len(c.Key.Values) == 1 && c.Key.Shape.Names[0] == namelessKey {
			v := c.Key.Values[0]
			if n, err := strconv.ParseInt(v.Str, 10, 64); err == nil && v.Kind == schema.String && strconv.FormatInt(n, 10) == v.Str {
				v = connectors.Int(schema.Long, n) // a column of text takes it, too
			}
			c.Key = connectors.Row{Shape: single, Values: []connectors.Value{v}}
		}

		if editKeys(c, pick) != nil {
			c.SetKeyHints(connectors.Row{}, connectors.Row{})
		} else if row.IsZero() {
			return true, nil
		}

		if c.Kind == connectors.Tombstone {
			return true, nil
		}
		if row.IsZero() {
			return false, fmt.Errorf("the event has neither a row nor a key with (%s); the source must send complete before images",
				strings.Join(fields, ", "))
		}

		key, err := pick(c, row)
		c.Key = key
		return true, err
	}, nil
}
