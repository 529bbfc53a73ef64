package events

import (
	"encoding/json"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/event"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/schema"
)

// Columns of an event table, in order. The constants are indexes into Schema and into the rows of Rows.
const (
	ColEventID = iota
	ColEventType
	ColAggregateID
	ColAggregateType
	ColEventData
	ColMetadata
	ColEventVersion
	ColCreatedAt
	ColPartition
	ColOffset
	// ColTexts names the members that are strings although they look like other JSON, such as the string "5". With them
	// the event's JSON can be restored from the maps.
	ColTexts
)

// Schema is the row type of event tables.
func Schema() schema.Schema {
	str := schema.Of(schema.String)
	texts := schema.MapOf(str, str)
	f := func(name string, t schema.Type) schema.Field {
		return schema.Field{Name: name, Type: t, Nullable: true}
	}
	return schema.Schema{Fields: []schema.Field{
		ColEventID: f("event_id", str), ColEventType: f("event_type", str), ColAggregateID: f("aggregate_id", str),
		ColAggregateType: f("aggregate_type", str),
		ColEventData:     f("event_data", texts), ColMetadata: f("metadata", texts), ColEventVersion: f("event_version", schema.Of(schema.Long)),
		ColCreatedAt: f("created_at", schema.Of(schema.Timestamp)), ColPartition: f("_partition", schema.Of(schema.Integer)),
		ColOffset: f("_offset", schema.Of(schema.Long)),
		ColTexts:  f("_texts", schema.ArrayOf(str)),
	}}
}

var rowShape = func() *connectors.Shape {
	s := &connectors.Shape{}
	for _, f := range Schema().Fields {
		s.Names, s.Types = append(s.Names, f.Name), append(s.Types, f.Type)
	}
	return s
}()

// Rows decodes events as rows of the event table. It is owned by one goroutine.
type Rows struct{ *event.Reader }

// NewRows returns a Rows.
func NewRows() (*Rows, error) {
	r, err := event.New(cdc.Options{})
	return &Rows{r}, err
}

// Decode implements connectors.Decoder.
func (d *Rows) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	e, standing, err := Read(rec)
	if err != nil {
		return dst, err
	}
	if standing != Valid {
		return append(dst, idle(rec, standing)), nil
	}

	v := d.R.Values(len(rowShape.Names))
	v[ColEventID], v[ColEventType] = connectors.Text(e.ID), connectors.Text(e.Type)
	v[ColAggregateID], v[ColAggregateType] = connectors.Text(e.AggregateID), connectors.Text(e.AggregateType)
	v[ColEventVersion], v[ColCreatedAt] = connectors.Int(schema.Long, e.Version), connectors.Int(schema.Timestamp, e.CreatedAt.UnixMicro())
	v[ColPartition], v[ColOffset] = connectors.Int(schema.Integer, int64(rec.Partition)), connectors.Int(schema.Long, rec.Offset)
	var texts []connectors.Value
	for _, col := range [...]struct {
		at   int
		data json.RawMessage
	}{{ColEventData, e.Data}, {ColMetadata, e.Metadata}} {
		v[col.at], texts = d.members(rowShape.Names[col.at], col.data, texts)
	}

	v[ColTexts] = connectors.NullValue()
	if texts != nil {
		v[ColTexts] = connectors.Nested(schema.Array, texts)
	}

	return append(dst, connectors.Change{
		Record: rec,
		Op:     connectors.Insert,
		OpText: "c",
		After:  connectors.Row{Shape: rowShape, Values: v},
	}), nil
}

// members converts an object to a map. Strings are stored without quotes, other values as JSON. If a name repeats, the
// last member counts. texts receives the names of the strings that look like other JSON.
func (d *Rows) members(column string, object []byte, texts []connectors.Value) (connectors.Value, []connectors.Value) {
	var fields []event.Field
	last := map[string]int{}
	for name, value := range eventmodel.Members(object) { // Read has found it to be valid
		f := event.Field{Name: d.Str(js.Text(name)), Text: js.Text(value)}
		last[f.Name], fields = len(fields), append(fields, f)
	}

	kids := make([]connectors.Value, 0, 2*len(last))
	for i, f := range fields {
		if len(last) < len(fields) && last[f.Name] != i {
			continue
		}

		value := connectors.NullValue()
		if f.Text != "null" {
			value = connectors.Text(d.Str(f.Text))
		}
		if f.Text[0] == '"' && json.Valid([]byte(value.Str)) {
			texts = append(texts, connectors.Text(column+"."+f.Name))
		}
		kids = append(kids, connectors.Text(f.Name), value)
	}

	return connectors.Nested(schema.Map, kids), texts
}

// EventOf returns the event that a row of the table holds. Its JSON has the members and values that were sent, but not
// their layout.
func EventOf(row []connectors.Value) (*eventmodel.Event, error) {
	e := &eventmodel.Event{
		ID:            row[ColEventID].Str,
		Type:          row[ColEventType].Str,
		AggregateID:   row[ColAggregateID].Str,
		AggregateType: row[ColAggregateType].Str,
		Version:       row[ColEventVersion].Int,
		CreatedAt:     time.UnixMicro(row[ColCreatedAt].Int).UTC(),
	}

	texts := map[string]bool{}
	for _, t := range row[ColTexts].Kids() {
		texts[t.Str] = true
	}

	var err error
	e.Data, err = object(row[ColEventData], "event_data.", texts)
	if err != nil {
		return nil, err
	}
	e.Metadata, err = object(row[ColMetadata], "metadata.", texts)
	return e, err
}

// object is the inverse of members.
func object(m connectors.Value, column string, texts map[string]bool) (json.RawMessage, error) {
	var b strings.Builder
	b.WriteByte('{')
	kids := m.Kids()
	for i := 0; i+1 < len(kids); i += 2 {
		if i > 0 {
			b.WriteByte(',')
		}
		name, err := json.Marshal(kids[i].Str)
		if err != nil {
			return nil, err
		}
		b.Write(name)
		b.WriteByte(':')

		switch v := kids[i+1]; {
		case v.State != connectors.Present:
			b.WriteString("null")
		case !texts[column+kids[i].Str] && json.Valid([]byte(v.Str)):
			b.WriteString(v.Str)
		default:
			text, err := json.Marshal(v.Str)
			if err != nil {
				return nil, err
			}
			b.Write(text)
		}
	}

	b.WriteByte('}')
	return json.RawMessage(b.String()), nil
}
