// Package outbox decodes the messages of Debezium's outbox event router. They are not rows of a table: each becomes one
// row of an append-only table whose key is the event's id (header "id"), so that a message that is sent twice is stored
// once. A message without value is an event without payload.
//
// The columns are id, key (the aggregate's id), payload (text, or bytes if it is not UTF-8), one for each further
// header and, if the value is an envelope ({"payload": …, …}), one for each other member. A header or member with the name
// key or payload gets the prefix row_. An application's own JSON may have a member payload, too: see Decoder.envelope.
package outbox

import (
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/event"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
)

// Renamed is the prefix of a column of the outbox table that has the name of one of the format's own.
const Renamed = "row_"

// Name is the format's name in cdc.format.
const Name = "outbox"

// Format is the entry for a registry.
func Format() cdc.Format {
	return cdc.Format{
		Name: Name,
		New: func(o cdc.Options) (connectors.Decoder, error) {
			return New(o)
		},
	}
}

// Decoder decodes outbox messages. It is owned by one goroutine.
type Decoder struct {
	*event.Reader
	envelopes string // true, false, or empty: each value tells
	// events reports whether the rows become events of a store, whose members are JSON: times are ISO text then. In tables they are
	// the numbers that were sent.
	events bool
	*seen  // behind a pointer, so that Decoder is comparable
}

// seen is what a Decoder keeps of earlier messages.
type seen struct {
	types   map[string]*declared // by the text of the schema
	unclear map[string]bool      // topics for which a notice was raised
}

// New returns a Decoder.
func New(o cdc.Options) (*Decoder, error) {
	e, err := event.New(o)
	if err != nil {
		return nil, err
	}

	notice.ClearIf(notice.Or(o.Notices), kindUnclear, func(k notice.Key) bool {
		return e.Setting(config.OutboxEnvelope, "") != "" && (o.OnlyTopic == "" || o.OnlyTopic == k.Table)
	})
	return &Decoder{
		Reader:    e,
		envelopes: e.Setting(config.OutboxEnvelope, ""),
		events:    e.Setting(config.OutboxTopics, "") != "",
		seen:      &seen{types: map[string]*declared{}, unclear: map[string]bool{}},
	}, nil
}

// columns are those of the row of a message.
type columns struct {
	names  []string
	values []connectors.Value
}

func (c *columns) set(name string, v connectors.Value) {
	if i := slices.Index(c.names, name); i >= 0 {
		c.values[i] = v
		return
	}
	c.names, c.values = append(c.names, name), append(c.values, v)
}

// Decode implements connectors.Decoder.
func (d *Decoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	c := connectors.Change{Record: rec}
	if id, _ := rec.Header("id"); id == nil && rec.Value == nil {
		event.Tombstone(&c)
		return append(dst, c), nil
	}

	c.Op, c.OpText = connectors.Insert, "c"
	c.Source = d.Source(connectors.Source{Connector: Name, Table: rec.Topic})
	c.SourceTsNs, c.SourceTsDigits = rec.TimestampMs*1e6, 3
	row := columns{names: []string{"id", "key"}, values: []connectors.Value{connectors.NullValue(), connectors.NullValue()}}
	if key := d.read(rec.Key, false); key.text != "null" {
		row.set("key", text(d.unquote(key.text)))
	}

	for i := range rec.Headers {
		if h := &rec.Headers[i]; h.Value != nil && !strings.HasPrefix(h.Key, "__") {
			row.set(columnOf(h.Key, rec), text(js.HeaderText(h.Value)))
		}
	}

	value := d.read(rec.Value, d.events)
	payload := value.text
	if inner, ok := d.envelope(rec, value, row.values[0].Str); ok {
		if err := d.addMembers(&row, rec, value); err != nil {
			return dst, err
		}
		payload = inner
	}

	if payload == "null" {
		row.set("payload", connectors.NullValue())
	} else {
		row.set("payload", text(d.unquote(payload)))
	}

	c.After = connectors.Row{Shape: d.R.ShapeOf(row.names), Values: row.values}
	if c.After.Get("id").State != connectors.Present {
		return dst, connectors.Poison(connectors.ClassIncomplete, "the header id is missing: duplicates of the message cannot be detected")
	}
	c.Key = d.Pick(c.After, []string{"id"})
	return append(dst, c), nil
}

// columnOf returns the column for a header or a member of the envelope.
func columnOf(name string, rec *connectors.Record) string {
	if name == "payload" || (name == "key" && rec.Key != nil) {
		return Renamed + name
	}
	return name
}

// addMembers adds the members of an envelope, except for its payload and those that are headers as well.
func (d *Decoder) addMembers(to *columns, rec *connectors.Record, envelope content) error {
	whole := strings.TrimSpace(envelope.text)
	row, err := d.Row(whole, "envelope")
	if err != nil {
		return err
	}

	for i, name := range row.Shape.Names {
		column := columnOf(name, rec)
		if name == "payload" || slices.Contains(to.names, column) {
			continue
		}

		v := row.Values[i]
		switch exact := envelope.member(name); {
		case v.State != connectors.Present:
		case exact.Kind == schema.Decimal:
			v = exact
		case d.events && v.Kind != schema.String: // as it was sent, with all digits
			if sent := js.MemberText(whole, name); sent != "" {
				v = connectors.Text(sent)
			}
		}

		to.set(column, v)
	}

	return nil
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
