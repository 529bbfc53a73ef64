package relay

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/outbox"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// row is an event that an application has written to its outbox table.
type row struct {
	identity // the type and id of the aggregate, and the id of the row
	// alias is another id under which stores of earlier releases have the row. It may be empty.
	alias          string
	event          string
	data, metadata json.RawMessage
	offset         int64
}

// eventID returns the id of the event for an id of the row.
func (r *row) eventID(id string) (uuid.UUID, error) {
	return uuid.Parse(eventmodel.NewCommandID(r.aggregate, r.of, id).EventID(0))
}

func (r *row) bad(cause error, way string) *badRow {
	return &badRow{identity: r.identity, offset: r.offset, cause: cause, way: way}
}

// isNew reports whether a change may be a new row. Applications update and delete rows after they were sent, but a bare row does
// not say what happened to it.
func isNew(c *connectors.Change) bool {
	if c.Kind != connectors.RowChange || c.After.IsZero() {
		return false
	}
	return c.Op == connectors.Insert || c.Op == connectors.Read ||
		(c.Op == connectors.Update && c.Raw.Source == "" && cdc.Detect(c.Record).Format == "")
}

// column is a column or header that has a value.
type column struct {
	name, text string
	folded     string // the name in small letters, without separators between words
	value      connectors.Value
}

type columns []column

var separators = strings.NewReplacer("_", "", "-", "")

func columnsOf(r connectors.Row) (out columns) {
	for i, name := range r.Shape.Names {
		var t schema.Type
		if r.Shape.Types != nil {
			t = r.Shape.Types[i]
		}

		c := column{name: name, folded: strings.ToLower(separators.Replace(name)), value: r.Values[i]}
		rescued := slices.IndexFunc(r.Rescued(), func(x connectors.Rescued) bool { return x.Column == i })
		switch {
		case rescued >= 0 && c.value.Kind != schema.String:
			c.text = r.Rescued()[rescued].Text
		case c.value.State == connectors.Present:
			c.text = plain(c.value, t)
		default:
			continue
		}

		out = append(out, c)
	}

	return out
}

// find returns the index of the column with a folded name, or -1. One that is spelt like that comes first.
func (cs columns) find(name string) int {
	if i := slices.IndexFunc(cs, func(c column) bool { return c.name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(cs, func(c column) bool { return c.folded == name })
}

// take removes and returns the first column with one of the folded names. Others with such a name stay, unless they have its value.
func (cs *columns) take(names ...string) column {
	for _, name := range names {
		if i := cs.find(name); i >= 0 {
			found := (*cs)[i]
			*cs = slices.DeleteFunc(*cs, func(c column) bool { return c.text == found.text && slices.Contains(names, c.folded) })
			return found
		}
	}
	return column{}
}

// rowOf returns the row of a change of an outbox table, or of a message that Debezium's router has made from one.
func (r *relay) rowOf(c *connectors.Change) (row, *badRow) {
	rest := columnsOf(c.After)
	id, of := rest.take("id", "eventid"), rest.take("aggregateid", "key")
	one := row{
		offset:   c.Record.Offset,
		event:    rest.take("eventtype", "type").text,
		data:     []byte(rest.take("payload", "eventdata").text),
		identity: identity{aggregate: rest.take("aggregatetype").text, of: of.text, id: id.text},
	}
	if id.value.Kind == schema.Binary {
		one.alias = id.value.Str
	}

	if i := rest.find("eventid"); i >= 0 && strings.Trim(rest[i].text, "0123456789") != "" { // a number may be the id of another row
		one.alias = rest[i].text
	}
	if one.aggregate == "" {
		one.aggregate = r.topicType
	}

	one.data = bytes.TrimSpace(one.data)
	if routed(c.Record) && strings.HasPrefix(of.value.Str, "\x00\x00") { // the id of a schema, or a number
		return one, one.bad(errors.New("its key is not text"), setConverters)
	}
	if bad := r.check(&one, routed(c.Record)); bad != nil {
		return one, bad
	}

	metadata := map[string]string{}
	for _, col := range rest {
		switch own := strings.TrimPrefix(col.name, outbox.Renamed); {
		case !routed(c.Record):
			metadata[col.name] = col.text
		case own != col.name && (own == "key" || own == "payload"):
			metadata[own] = col.text
		case col.name != "key": // the record's key
			metadata[col.name] = col.text
		}
	}

	if len(metadata) > 0 {
		var err error
		one.metadata, err = json.Marshal(metadata)
		if err != nil {
			return one, one.bad(err, "")
		}
	}
	return one, nil
}

// check returns what a row lacks to be an event, or nil.
func (r *relay) check(one *row, routed bool) *badRow {
	const envelope = "set " + config.OutboxEnvelope
	switch {
	case one.id == "":
		return one.bad(errors.New("it has no id"), "")
	case one.of == "":
		return one.bad(errors.New("it has no aggregateid, and no key"), "")
	case one.aggregate == "":
		return one.bad(fmt.Errorf("it has no aggregatetype, and %w", r.noType),
			"mark the type in "+config.OutboxTopics+" with a group, as in "+r.Naming.suggestion(r.Topic))
	case one.event == "" && routed && bytes.Contains(one.data, []byte(`"payload"`)):
		return one.bad(errors.New("it has no type"), "if the router puts the type into an envelope, "+envelope+"=true")
	case one.event == "" && routed:
		return one.bad(errors.New("it has no type: configure the router to send it with "+
			"table.fields.additional.placement=type:header:eventType"), "")
	case one.event == "":
		return one.bad(errors.New("it has no type"), "")
	case len(one.data) == 0, string(one.data) == "null", one.data[0] == '{' && json.Valid(one.data):
		return nil
	case one.data[0] == '{':
		return one.bad(errors.New("its payload is not valid JSON"), "")
	}

	way := ""
	if routed && one.data[0] != '[' {
		way = setConverters + "; if payload is a field of the application's own JSON, " + envelope + "=false"
	}
	return one.bad(fmt.Errorf("its payload is not a JSON object: it begins with %.1q", one.data), way)
}

// plain returns a present value as text: times in ISO form, nested values as JSON, and bytes that are not UTF-8 in base64.
func plain(v connectors.Value, t schema.Type) string {
	switch {
	case v.Kind == schema.Binary && !utf8.ValidString(v.Str):
		return base64.StdEncoding.EncodeToString([]byte(v.Str))
	case v.Kind == schema.String, v.Kind == schema.Binary:
		return v.Str
	}
	return strings.Trim(string(columnar.AppendTypedJSON(nil, v, t)), `"`)
}
