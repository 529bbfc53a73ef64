package serde_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
)

// Formats that have no schemas of their own read framed records, too: here an outbox message whose key and value are
// Avro strings, and once a record.
func TestOutboxInAvro(t *testing.T) {
	t.Parallel()
	source := known{
		"1": {Type: serde.Avro, Schema: `"string"`},
		"2": {
			Type:   serde.Avro,
			Schema: `{"type":"record","name":"E","fields":[{"name":"payload","type":"string"},{"name":"kind","type":"string"}]}`,
		},
	}

	for _, c := range []struct{ name, value, kind string }{
		{"text", "\x00\x00\x00\x00\x01\x0e{\"n\":1}", ""},
		{"envelope", "\x00\x00\x00\x00\x02\x0e{\"n\":1}\x02x", "x"},
	} {
		rec := connectors.Record{
			Topic:   "outbox.event.order",
			Key:     []byte("\x00\x00\x00\x00\x01\x06o-1"),
			Value:   []byte(c.value),
			Headers: []connectors.Header{{Key: "id", Value: []byte("e-1")}},
		}

		cs, err := decoder(t, "outbox", source).Decode(nil, &rec)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		row := cs[0].After
		if row.Get("key").Str != "o-1" || row.Get("payload").Str != `{"n":1}` || row.Get("kind").Str != c.kind || row.Shape.Index("schema") >= 0 {
			t.Errorf("%s: %v %+v", c.name, row.Shape.Names, row.Values)
		}
	}
}

// counting counts the requests for schemas.
type counting struct {
	known
	asked int
}

func (c *counting) Schema(ref serde.Ref) (serde.Document, error) {
	c.asked++
	return c.known.Schema(ref)
}

// A schema that cannot be used is compiled once, not for each record; every record gets the reason.
func TestUnusableSchemaIsReadOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ language, schema, want string }{
		{serde.Avro, `{"type":"record","name":"Node","fields":[{"name":"next","type":"Other"}]}`, `"Other" is not defined`},
		{serde.Protobuf, `syntax = "proto3"; import "other.proto"; message Node {}`, "other.proto is not among the references"},
	} {
		source := &counting{known: known{"1": {Type: c.language, Schema: c.schema}}}
		d := decoder(t, "debezium", source)
		for range 3 {
			_, err := d.Decode(nil, &connectors.Record{Topic: "t", Key: []byte(`{"id":1}`), Value: []byte("\x00\x00\x00\x00\x01\x00")})
			if e, ok := connectors.IsPoison(err); !ok || !strings.Contains(e.Error(), "schema 1 (subject t-value) cannot be used") ||
				!strings.Contains(e.Error(), c.want) {
				t.Error(err)
			}
		}

		if source.asked != 1 {
			t.Errorf("%s: it was read %d times", c.language, source.asked)
		}
	}
}
