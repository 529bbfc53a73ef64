// Package mongodb decodes what MongoDB's own source connector for Kafka Connect writes: events of change streams in
// extended JSON, the same as a JSON string (JsonConverter), or only documents (publish.full.document.only). It is a
// preset of package generic.
//
// The record's key is the token of the change stream, so a row is identified by its _id. Package debezium reads
// Debezium's connector for MongoDB.
package mongodb

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/generic"
	"sluice.io/sluice/connectors/cdc/generic/mapping"
	"sluice.io/sluice/connectors/cdc/internal/js"
)

// Name is the format's name in cdc.format.
const Name = "mongodb"

// Events is the mapping for events of a change stream, and Documents for plain documents.
const (
	Events = `{
		"op": {"path": "operationType", "default": "ignore",
			"map": {"insert": "insert", "update": "update", "replace": "update", "delete": "delete"}},
		"table": {"path": "ns.coll"}, "key": {"columns": ["_id"]},
		"after": "fullDocument", "before": "documentKey", "values": "mongodb", "partial": "null",
		"srcTs": {"path": "clusterTime.$timestamp.t", "unit": "s"}}`
	Documents = `{"table": {"const": "topic"}, "key": {"columns": ["_id"]}, "after": "", "values": "mongodb", "partial": "null"}`
)

// Format is the entry for a registry.
func Format() cdc.Format {
	return cdc.Format{
		Name: Name,
		New:  func(o cdc.Options) (connectors.Decoder, error) { return New(o) },
	}
}

// Decoder decodes events and documents. It is owned by one goroutine.
type Decoder struct {
	connectors.Rebuilder
	events, documents *generic.Decoder
	r                 js.Reader
}

// New returns a Decoder.
func New(o cdc.Options) (*Decoder, error) {
	d := &Decoder{}
	for text, to := range map[string]**generic.Decoder{Events: &d.events, Documents: &d.documents} {
		m, err := mapping.Parse(text)
		if err != nil {
			return nil, err
		}
		m.Table.Const = "" // the topic names the table
		*to, err = generic.Of(m, o)
		if err != nil {
			return nil, err
		}
	}

	d.Rebuilder = d.events
	return d, nil
}

// Decode implements connectors.Decoder.
func (d *Decoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	s := strings.TrimPrefix(js.Text(rec.Value), "\uFEFF")
	if inner, ok := js.TextInText(&d.r, s); ok {
		s = inner
	}
	if id := js.MemberText(s, "_id"); id != "" && !isEvent(s, id) {
		return d.documents.Decode(dst, rec)
	}
	return d.events.Decode(dst, rec)
}

// isEvent reports whether a value is an event of a change stream. Its _id is the stream's token, and it names its document or collection;
// a document may have a field operationType, too.
func isEvent(s, id string) bool {
	return js.MemberText(s, "operationType") != "" &&
		(strings.Contains(id, "_data") || js.MemberText(s, "documentKey") != "" || js.MemberText(s, "ns") != "")
}

// Recycle implements connectors.Recycler.
func (d *Decoder) Recycle() bool {
	d.r.Recycle()
	return d.events.Recycle() && d.documents.Recycle()
}
