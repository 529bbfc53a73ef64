package capture

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lakeformat/logpos"
)

// Layout identifies what a table in the lake is made of: the key, and the names and types of the columns. It is stored, and consists of a
// hash of the key and one of each column, with commas between them.
type Layout string

// Layout returns the layout of the table.
func (t *Table) Layout() Layout {
	var key, columns []string
	for _, i := range t.Key {
		key = append(key, t.Columns[i].signature())
	}
	for _, c := range t.Columns {
		if !c.Hidden {
			columns = append(columns, shortHash(c.signature()))
		}
	}

	slices.Sort(columns)
	return Layout(shortHash(strings.Join(key, ",")) + "," + strings.Join(columns, ","))
}

// Extends reports whether l has the key and all columns of old, so that a table can go from old to l by adding columns.
func (l Layout) Extends(old Layout) bool {
	have, had := strings.Split(string(l), ","), strings.Split(string(old), ",")
	lost := func(column string) bool { return !slices.Contains(have[1:], column) }
	return have[0] == had[0] && !slices.ContainsFunc(had[1:], lost)
}

func (c Column) signature() string { return fmt.Sprintf("%q %s", c.Name, c.Type.signature()) }

// signature leaves out what does not affect the type in the lake, such as the labels of an enum.
func (t Type) signature() string {
	parts := []string{t.Base, t.Name}
	for i := 0; i+1 < len(t.Parameters); i += 2 {
		if name := t.Parameters[i]; name == "scale" || name == "connect.decimal.precision" {
			parts = append(parts, t.Parameters[i+1])
		}
	}

	if t.Items != nil {
		parts = append(parts, t.Items.signature())
	}
	for _, f := range t.Fields {
		parts = append(parts, Column{Name: f.Name, Type: f.Type}.signature())
	}
	return "(" + strings.Join(parts, " ") + ")"
}

func shortHash(text string) string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(text)) // it cannot fail
	return fmt.Sprintf("%08x", h.Sum32())
}

// MembersOf returns the Origin.Members that name a table, for a record that comes neither from the log nor from a cut.
func (d Dialect) MembersOf(id TableID) []byte {
	var b []byte
	for _, f := range d.Fields {
		value := zeroOf(f)
		switch f.Name {
		case "schema":
			value = quote(nil, id.Schema)
		case "table", "collection":
			value = quote(nil, id.Name)
		}
		b = append(append(append(quote(b, f.Name), ':'), value...), ',')
	}

	return bytes.TrimSuffix(b, []byte(","))
}

func zeroOf(f Field) []byte {
	switch {
	case f.Optional:
		return []byte("null")
	case f.Type.Base == "string":
		return []byte(`""`)
	}
	return []byte("0")
}

// Describe returns the message that describes a table at the position of a cut's rows. It sets the key of d. The message has a key of
// its own, which compacted topics demand: the first one that accept allows, if that is not nil.
func (e *Encoder) Describe(topic string, t *Table, origin Origin, commit uint64, d logpos.Description,
	accept func(key []byte) bool) ([]Message, error) {
	s, err := e.begin(t, topic)
	if err != nil {
		return nil, err
	}
	for _, i := range t.Key {
		d.Key = append(d.Key, t.Columns[i].Name)
	}

	text, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}

	key := e.messageKey(d, 0)
	for n := 1; accept != nil && !accept(key); n++ {
		key = e.messageKey(d, n)
	}
	position := e.position(commit, 0)
	e.add(key, e.value(s, &Event{Origin: origin}, 'm', nil, nil, "false"), position, Header{logpos.HeaderTable, text})
	return e.messages, nil
}

// messageKey returns one of the keys for a description, in the form that Debezium's logical messages have. Compaction must not replace the
// end of a copy with a later description, so their keys differ.
func (e *Encoder) messageKey(d logpos.Description, n int) []byte {
	kind := "table"
	if d.Copied {
		kind = "copied"
	}

	payload := fmt.Appendf(nil, `{"prefix":"sluice.%s.%d"}`, kind, n)
	if !e.options.KeySchemas {
		return payload
	}
	key := Type{Base: "struct", Name: "io.sluice.MessageKey", Fields: []Field{{Name: "prefix", Type: String}}}
	return fmt.Appendf(appendSchema([]byte(`{"schema":`), Field{Type: key}), `,"payload":%s}`, payload)
}
