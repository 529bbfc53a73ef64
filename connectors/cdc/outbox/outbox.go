// Package outbox decodes the messages of Debezium's outbox event router. They are not rows of a table: each becomes one
// row of an append-only table whose key is the event's id (header "id"), so that a message that is sent twice is stored
// once.
//
// The columns are id, key (the aggregate's id), payload (text, or bytes if it is not UTF-8), one for each further
// header and, if the value is an envelope ({"payload": …, …}), one for each other member. An application's own JSON may
// have a member payload, too. So a value is an envelope only if payload is a string, which is how the router writes it,
// or if format.outbox.envelope says so.
package outbox

import (
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/event"
	"sluice.io/sluice/connectors/cdc/internal/js"
)

// Name is the format's name in cdc.format.
const Name = "outbox"

// Format is the entry for a registry.
func Format() cdc.Format {
	return cdc.Format{Name: Name, Doc: "Messages of Debezium's outbox event router", New: func(o cdc.Options) (connectors.Decoder, error) {
		return New(o)
	}}
}

// Decoder decodes outbox messages. It is owned by one goroutine.
type Decoder struct {
	*event.Reader
	envelope string // true, false, or empty: an envelope if payload is a string
}

// New returns a Decoder.
func New(o cdc.Options) (*Decoder, error) {
	e, err := event.New(o)
	if err != nil {
		return nil, err
	}
	return &Decoder{Reader: e, envelope: e.Setting("format.outbox.envelope", "")}, nil
}

// Decode implements connectors.Decoder.
func (d *Decoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	c := connectors.Change{Record: rec}
	if rec.Value == nil { // route.tombstone.on.empty.payload
		event.Tombstone(&c)
		return append(dst, c), nil
	}
	c.Op, c.OpText = connectors.Insert, "c"
	c.Source = d.Source(connectors.Source{Connector: Name, Table: rec.Topic})
	c.SourceTsNs, c.SourceTsDigits = rec.TimestampMs*1e6, 3
	names, vals := []string{}, []connectors.Value{}
	add := func(name string, v connectors.Value) {
		for i, n := range names {
			if n == name {
				vals[i] = v
				return
			}
		}
		names, vals = append(names, name), append(vals, v)
	}
	add("id", connectors.NullValue())
	add("key", connectors.NullValue())
	if rec.Key != nil {
		add("key", text(d.unquote(withoutSchema(js.Text(rec.Key)))))
	}
	for i := range rec.Headers {
		if h := &rec.Headers[i]; h.Value != nil && !strings.HasPrefix(h.Key, "__") {
			add(h.Key, text(js.HeaderText(h.Value)))
		}
	}
	payload := withoutSchema(js.Text(rec.Value))
	if inner, ok := d.members(payload); ok {
		row, err := d.Row(strings.TrimSpace(payload), "envelope")
		if err != nil {
			return dst, err
		}
		for i, n := range row.Shape.Names {
			if n != "payload" && !slices.Contains(names, n) { // the headers identify the message
				add(n, row.Values[i])
			}
		}
		payload = inner
	}
	if payload == "null" {
		add("payload", connectors.NullValue())
	} else {
		add("payload", text(d.unquote(payload)))
	}
	c.After = connectors.Row{Shape: d.R.ShapeOf(names), Values: vals}
	if c.After.Get("id").State != connectors.Present {
		return dst, connectors.Poison(connectors.ClassIncomplete, "the header id is missing: duplicates of the message cannot be detected")
	}
	c.Key = d.Pick(c.After, []string{"id"})
	return append(dst, c), nil
}

// members returns the payload of an envelope. ok is false if value is not one.
func (d *Decoder) members(value string) (payload string, ok bool) {
	inner := js.MemberText(value, "payload")
	switch {
	case inner == "" || d.envelope == "false":
		return "", false
	case d.envelope == "true":
		return inner, true
	}
	return inner, (inner[0] == '"' || inner == "null") && js.MemberText(value, "id") == ""
}

// withoutSchema returns the payload beside a schema of Kafka Connect (schemas.enable=true), or value itself.
func withoutSchema(value string) string {
	sch := js.MemberText(value, "schema")
	if sch != "null" && js.MemberText(sch, "type") == "" && js.MemberText(sch, "sluice.schema") == "" {
		return value
	}
	payload, n := "", 0
	for name, text := range js.Members(value) {
		if n++; name == "payload" {
			payload = text
		}
	}
	if n != 2 || payload == "" {
		return value
	}
	return payload
}

// unquote returns the content of a JSON string; other texts are returned unchanged.
func (d *Decoder) unquote(s string) string {
	if len(s) >= 2 && s[0] == '"' {
		if end, _ := js.String(s, 0); end == len(s) {
			return d.Str(s)
		}
	}
	return s
}

func text(s string) connectors.Value {
	if utf8.ValidString(s) {
		return connectors.Text(s)
	}
	return connectors.Bytes(s)
}
