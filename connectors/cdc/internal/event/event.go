// Package event holds what the decoders of small JSON formats share: reading the members of a value, rows, keys and
// times.
package event

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/spelling"
)

// Reader is the base of a decoder. It is owned by one goroutine.
type Reader struct {
	R       js.Reader
	Options cdc.Options
	// Keys are the columns of silver.keys, for formats whose events do not name their key.
	Keys []string
	// Whole is the text of the object that Object read, without the schema around it.
	Whole string
	// Schema is the text of that schema, or "" if there was none.
	Schema string
	// Literal makes Object take {"schema":…,"payload":…} for the event itself, unless its schema may be one of Kafka Connect.
	Literal bool
	sources map[connectors.Source]*connectors.Source
	slots   map[string]*js.Slot
}

// New returns a Reader.
func New(o cdc.Options) (*Reader, error) {
	p, err := js.NewPlaceholder(o.Placeholder)
	if err != nil {
		return nil, err
	}
	e := &Reader{Options: o, sources: map[connectors.Source]*connectors.Source{}, slots: map[string]*js.Slot{}}
	e.R.Placeholder = p
	e.R.NativeTypes = o.NativeTypes
	e.Keys = o.KeyColumns()
	return e, nil
}

// Recycle implements connectors.Recycler.
func (e *Reader) Recycle() bool {
	e.R.Recycle()
	e.Whole = ""
	e.Schema = ""
	return true
}

// Setting returns the value of a configuration key, or otherwise if it is not set.
func (e *Reader) Setting(key, otherwise string) string {
	if v := e.Options.Config[key]; v != "" {
		return v
	}
	return otherwise
}

// Field is a member of an object, with its value as it was sent.
type Field struct{ Name, Text string }

// Fields are the members of an object.
type Fields []Field

// Get returns the text of a member, or "" if it is absent or null. If a name repeats, the last member counts.
func (f Fields) Get(name string) string {
	t, _ := f.Find(name)
	if t == "null" {
		return ""
	}
	return t
}

// Find returns the text of a member and reports whether it is there.
func (f Fields) Find(name string) (string, bool) {
	for _, v := range slices.Backward(f) {
		if v.Name == name {
			return v.Text, true
		}
	}
	return "", false
}

// Object reads the record's value, which must be an object. none reports whether there is no value: null, empty, or the
// text null.
func (e *Reader) Object(rec *connectors.Record) (f Fields, none bool, err error) {
	e.R.Err = nil
	s := strings.TrimPrefix(js.Text(rec.Value), "\uFEFF")
	if len(s) == 0 {
		return nil, true, nil
	}

	if !utf8.ValidString(s) {
		return nil, false, Explain(rec, connectors.Poison(connectors.ClassMalformed, "the value is not valid UTF-8"))
	}

	i := js.Space(s, 0)
	if end := js.Null(s, i); end >= 0 && js.Space(s, end) == len(s) {
		return nil, true, nil
	}
	if inner, ok := js.TextInText(&e.R, s); ok {
		s, i = inner, js.Space(inner, 0)
	}

	e.Whole, e.Schema = s[i:], ""
	f, err = e.Split(s)
	if err != nil {
		return nil, false, Explain(rec, err)
	}

	if len(f) == 2 { // GoldenGate's Connect handler and others may send a schema, which adds nothing here
		if s, ok := f.Find("schema"); ok && (!e.Literal || js.MayBeSchema(s)) {
			if p, ok := f.Find("payload"); ok {
				if p == "null" {
					return nil, true, nil
				}
				if p[0] == '{' {
					e.Whole, e.Schema = p, f.Get("schema")
					f, err = e.Split(p)
				}
			}
		}
	}

	return f, false, err
}

// Split returns the members of the object s.
func (e *Reader) Split(s string) (Fields, error) {
	i := js.Space(s, 0)
	if i >= len(s) || s[i] != '{' {
		return nil, connectors.Poison(connectors.ClassMalformed, "not a JSON object: %q", js.Excerpt(s, i))
	}

	var f Fields
	i, more := js.Open(s, i, '}')
	for more {
		name, escaped, at := js.Member(s, i)
		if at < 0 {
			return nil, js.NotJSON(s, i)
		}
		if escaped {
			name, _ = e.R.Unescape(name)
		}

		i = js.Skip(s, at)
		if i < 0 {
			return nil, js.NotJSON(s, at)
		}
		f = append(f, Field{Name: name, Text: s[at:i]})
		i, more = js.Next(s, i, '}')
		if i < 0 {
			return nil, js.NotJSON(s, at)
		}
	}

	if js.Space(s, i) != len(s) {
		return nil, js.NotJSON(s, i)
	}
	return f, nil
}

// Items returns the elements of the array s.
func (e *Reader) Items(s string) ([]string, error) {
	if s == "" || s[0] != '[' {
		return nil, connectors.Poison(connectors.ClassMalformed, "not a JSON array: %q", js.Excerpt(s, 0))
	}

	var out []string
	i, more := js.Open(s, 0, ']')
	for more {
		at := i
		i = js.Skip(s, at)
		if i < 0 {
			return nil, js.NotJSON(s, at)
		}

		out = append(out, s[at:i])
		i, more = js.Next(s, i, ']')
		if i < 0 {
			return nil, js.NotJSON(s, at)
		}
	}

	return out, nil
}

// Str returns the value of a JSON string; any other text is returned unchanged.
func (e *Reader) Str(text string) string {
	if text == "" || text[0] != '"' {
		return text
	}
	t, _, _ := e.R.Str(text, 0)
	return t
}

// Texts returns the elements of an array of strings.
func (e *Reader) Texts(array string) ([]string, error) {
	if array == "" {
		return nil, nil
	}
	items, err := e.Items(array)
	for i := range items {
		items[i] = e.Str(items[i])
	}
	return items, err
}

// Row decodes an object as a row. role keeps the shapes of different kinds of rows apart.
func (e *Reader) Row(text, role string) (connectors.Row, error) {
	if text == "" || text[0] != '{' {
		return connectors.Row{}, connectors.Poison(connectors.ClassMalformed, "%s is not an object: %q", role, js.Excerpt(text, 0))
	}
	s := e.slots[role]
	if s == nil {
		s = &js.Slot{}
		e.slots[role] = s
	}

	row, next := e.R.PlainRow(text, 0, s)
	if next < 0 {
		return connectors.Row{}, e.R.Err
	}
	return row, nil
}

// Pick returns a row of the named columns, or the zero Row if one of them is missing or has no value. Names match as
// in all settings, and the result has the row's spelling.
func (e *Reader) Pick(row connectors.Row, names []string) connectors.Row {
	if len(names) == 0 || row.IsZero() {
		return connectors.Row{}
	}
	if slices.ContainsFunc(names, func(n string) bool { return row.Shape.Index(n) < 0 }) {
		names = spelling.Spell(row.Shape.Names, names)
	}

	vals := e.R.Values(len(names))
	for i, n := range names {
		vals[i] = row.Get(n)
		if vals[i].State != connectors.Present && vals[i].State != connectors.Null {
			return connectors.Row{}
		}
	}

	return connectors.Row{Shape: e.R.ShapeOf(names), Values: vals}
}

// KeyOf returns the key of a row. It consists of the columns that the event names, all of which must exist, or else of
// those in silver.keys.
func (e *Reader) KeyOf(row connectors.Row, named []string) (connectors.Row, error) {
	if len(named) == 0 {
		return e.Pick(row, e.Keys), nil
	}
	for _, n := range named {
		if v := row.Get(n); v.State != connectors.Present && v.State != connectors.Null {
			return connectors.Row{}, connectors.Poison(connectors.ClassIncomplete, "column %s of the key is missing", n)
		}
	}
	return e.Pick(row, named), nil
}

// TableOf returns the table that an event names, or the topic's name: Flink and SeaTunnel write only the row and the
// operation.
func (e *Reader) TableOf(text string, rec *connectors.Record) string {
	if t := e.Str(text); t != "" {
		return t
	}
	return rec.Topic
}

// RecordColumns returns the column names of a record's key, if that is an object.
func (e *Reader) RecordColumns(rec *connectors.Record) (names []string) {
	key := js.SchemaFirst(js.Text(rec.Key))
	for name := range js.Members(key) {
		names = append(names, name)
	}

	if slices.Equal(names, []string{"schema", "payload"}) && js.MayBeSchema(js.MemberText(key, "schema")) {
		names = names[:0]
		for name := range js.Members(js.MemberText(key, "payload")) {
			names = append(names, name)
		}
	}

	return names
}

// Overlay returns base with its columns replaced by those of over.
func (e *Reader) Overlay(base, over connectors.Row) connectors.Row {
	if over.IsZero() || len(over.Values) == 0 {
		return base
	}
	if base.IsZero() {
		return over
	}

	names := append([]string(nil), base.Shape.Names...)
	vals := append([]connectors.Value(nil), base.Values...)
	types := append([]schema.Type(nil), base.Shape.Types...)
	for i, n := range over.Shape.Names {
		if j := base.Shape.Index(n); j >= 0 {
			vals[j] = over.Values[i]
			continue
		}
		names, vals = append(names, n), append(vals, over.Values[i])
		if types != nil {
			types = append(types, over.Shape.Types[i])
		}
	}

	if types != nil {
		if len(names) == len(base.Shape.Names) {
			return connectors.Row{Shape: base.Shape, Values: vals}
		}
		return connectors.Row{Shape: &connectors.Shape{Names: names, Types: types}, Values: vals}
	}
	return connectors.Row{Shape: e.R.ShapeOf(names), Values: vals}
}

// Without returns row without the columns for which drop returns true.
func (e *Reader) Without(row connectors.Row, drop func(string) bool) connectors.Row {
	n := 0
	for _, name := range row.Shape.Names {
		if drop(name) {
			n++
		}
	}

	if n == 0 {
		return row
	}

	names := make([]string, 0, len(row.Values)-n)
	vals := e.R.Values(len(row.Values) - n)
	out := connectors.Row{}
	for i, name := range row.Shape.Names {
		if drop(name) {
			continue
		}
		vals[len(names)] = row.Values[i]
		for _, x := range row.Rescued() {
			if x.Column == i {
				out.Rescue(connectors.Rescued{Column: len(names), Text: x.Text})
			}
		}

		names = append(names, name)
	}

	out.Shape, out.Values = e.R.ShapeOf(names), vals
	return out
}

// Omitted returns what it means that an event of op leaves out a column. cdc.absent decides; usual is the format's
// default. Events that create a row always have all of it.
func (e *Reader) Omitted(op connectors.Op, usual connectors.Omitted) connectors.Omitted {
	switch {
	case op == connectors.Insert || op == connectors.Read || e.Options.Absent == "null":
		return connectors.OmittedNull
	case e.Options.Absent == "unchanged":
		return connectors.OmittedUnchanged
	}
	return usual
}

// Same reports whether two keys have the same columns and values.
func Same(a, b connectors.Row) bool {
	if a.IsZero() || b.IsZero() || len(a.Values) != len(b.Values) {
		return a.IsZero() && b.IsZero()
	}
	for i, n := range a.Shape.Names {
		if !a.Values[i].Equal(b.Get(n)) {
			return false
		}
	}
	return true
}

// Source returns the shared Source equal to s.
func (e *Reader) Source(s connectors.Source) *connectors.Source {
	if x, ok := e.sources[s]; ok {
		return x
	}
	if len(e.sources) > 4096 {
		clear(e.sources)
	}

	x := &connectors.Source{
		Connector: strings.Clone(s.Connector),
		Version:   strings.Clone(s.Version),
		Name:      strings.Clone(s.Name),
		DB:        strings.Clone(s.DB),
		Schema:    strings.Clone(s.Schema),
		Table:     strings.Clone(s.Table),

		SharesTopic: s.SharesTopic,
	}

	e.sources[*x] = x
	return x
}

// KeyChange splits a change of the key into a delete of the old key and the update c, which follows it at the same
// position. Each names the other's key. Bronze still shows the event as an update.
func KeyChange(dst []connectors.Change, c connectors.Change, old connectors.Row, del, upsert connectors.Position) []connectors.Change {
	d := c
	d.Op = connectors.Delete
	d.Key, d.After = old, connectors.Row{}
	d.SetKeyHints(d.OldKey(), c.Key)
	d.Position = del
	c.Sub = d.Sub + 1
	c.SetKeyHints(old, c.NewKey())
	c.Position = upsert
	return append(dst, d, c)
}

// Int parses an integer that may be quoted.
func (e *Reader) Int(text string) (int64, bool) {
	n, err := strconv.ParseInt(e.Str(text), 10, 64)
	return n, err == nil
}

// Time parses an ISO timestamp with T or a blank, and with an offset or in UTC. It returns 0 if there is none.
func (e *Reader) Time(text string) (ns int64, digits int8) {
	t := e.Str(text)
	for _, layout := range [...]string{time.RFC3339Nano, "2006-01-02 15:04:05.999999999", "2006-01-02T15:04:05.999999999",
		"2006-01-02:15:04:05.999999999"} {
		if x, err := time.Parse(layout, t); err == nil {
			if x.Year() < 1678 || x.Year() > 2261 {
				return 0, 0
			}
			digits = 0

			if _, frac, ok := strings.Cut(t, "."); ok {
				n := 0
				for n < len(frac) && frac[n]-'0' <= 9 {
					n++
				}
				digits = int8(min(9, (n+2)/3*3))
			}

			return x.UnixNano(), digits
		}
	}

	return 0, 0
}

// Tombstone makes c the change of a record without value.
func Tombstone(c *connectors.Change) {
	c.Kind, c.OpText = connectors.Tombstone, "tombstone"
	c.Raw.Complete = true
}

// Control makes c the change of an event that changes no row.
func Control(c *connectors.Change, k connectors.ControlKind) {
	c.Kind, c.ControlKind, c.OpText = connectors.Control, k, "control"
}

// OpText returns the letter of an operation.
func OpText(op connectors.Op) string {
	switch op {
	case connectors.Insert:
		return "c"
	case connectors.Update:
		return "u"
	case connectors.Delete:
		return "d"
	case connectors.Read:
		return "r"
	case connectors.Truncate:
		return "t"
	case connectors.Message:
		return "m"
	}

	return ""
}

// SubOrder returns the last byte of a position.
func SubOrder(op connectors.Op) byte {
	switch op {
	case connectors.Delete, connectors.Truncate:
		return 0
	case connectors.Read:
		return 1
	}
	return 2
}
