package serde_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/cdc/internal/samples"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit"
)

// known is a registry with a fixed set of schemas.
type known map[string]serde.Document

func (k known) Schema(ref serde.Ref) (serde.Document, error) {
	d, ok := k[strconv.FormatUint(ref.ID, 10)]
	if !ok {
		return d, connectors.Poison(connectors.ClassUnknown, "%s does not exist", ref)
	}
	return d, nil
}

// decoder returns a decoder of a format whose records name schemas of a registry.
func decoder(tb testing.TB, format string, source serde.Source) connectors.Decoder {
	tb.Helper()
	all := formats.Default()
	err := all.RegisterConverter(config.AvroConverter, func(_ config.Converter, key bool) (cdc.Converter, error) {
		return serde.New(source, key), nil
	})
	if err != nil {
		tb.Fatal(err)
	}

	d, err := all.New(format, cdc.Options{ValueConverter: config.Converter{Class: config.AvroConverter}, Before: cdc.BeforeAlways})
	if err != nil {
		tb.Fatal(err)
	}
	return d
}

func schemasOf(s samples.Sample) known {
	k := known{"41": { // the JSON Schema sample refers to this schema without including it
		Type:   serde.JSON,
		Schema: `{"type":"object","title":"Key","properties":{"id":{"type":"integer","connect.type":"int32"}}}`,
	}}

	for id, raw := range s.Schemas {
		d := serde.Document{Type: serde.Avro, Schema: string(raw)}
		var text string
		switch {
		case json.Unmarshal(raw, &text) == nil:
			d.Type, d.Schema = serde.Protobuf, text
		case strings.HasPrefix(s.Name, "jsonschema"):
			d.Type = serde.JSON
		}
		k[id] = d
	}

	return k
}

// Each framing and each language results in the same row, and so does what bronze stores of it.
func TestSamples(t *testing.T) {
	t.Parallel()
	for _, s := range samples.Load(t, testkit.Data(t, "samples"), "avro-", "protobuf-", "jsonschema-") {
		for _, format := range []string{"debezium", "auto"} {
			cs, err := decoder(t, format, schemasOf(s)).Decode(nil, &s.Record)
			if err != nil {
				t.Errorf("%s by %s: %v", s.Name, format, err)
				continue
			}

			c := cs[0]
			row := c.After
			if strings.Contains(s.Name, "delete") {
				row = c.Before
			}
			if id := row.Get("id"); id.Int != 7 || id.Kind != schema.Integer || row.Get("name").Str != "Ünï" {
				t.Errorf("%s by %s: the row is %+v", s.Name, format, row)
			}
			if c.Key.Get("id").Int != 7 && s.Record.Key != nil {
				t.Errorf("%s by %s: the key is %+v", s.Name, format, c.Key)
			}
			if !c.Raw.Complete || s.Record.Schemas == nil || s.Record.Schemas.Value != c.Raw.Schema {
				t.Errorf("%s by %s: bronze would not have all of it", s.Name, format)
			}

			again := s.Record // as bronze returns it, without the registry
			cs, err = decoder(t, format, known{}).Decode(nil, &again)
			if err != nil || fmt.Sprint(cs[0].After.Values) != fmt.Sprint(c.After.Values) {
				t.Errorf("%s by %s: without the registry: %v", s.Name, format, err)
			}
			s.Record.Schemas = nil
		}
	}
}

// Broken frames and values are dead letters that name the schema, the subject and the place.
func TestMalformedSamples(t *testing.T) {
	t.Parallel()
	for _, s := range samples.Load(t, testkit.Data(t, "samples"), "malformed-avro") {
		cs, err := decoder(t, "debezium", schemasOf(s)).Decode(nil, &s.Record)
		if _, poison := connectors.IsPoison(err); !poison {
			t.Errorf("%s: %v, %v, want a dead letter", s.Name, cs, err)
		}
		t.Log(s.Name, err)
	}
}
