package silver_test

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/internal/testkit/streams"
)

// streamDecoder decodes the records of a captured stream, with the help of its schema registry where it has one.
func streamDecoder(t testing.TB, name string) connectors.Decoder {
	t.Helper()
	if name != "pg-avro" {
		d, err := debezium.New(cdc.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}

	all := formats.Default()
	if err := schemaregistry.New().Register(all); err != nil {
		t.Fatal(err)
	}

	avro := config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": streams.Registry(t, name)}}
	d, err := all.New("debezium", cdc.Options{KeyConverter: avro, ValueConverter: avro})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// decodeAwaited decodes a record, and waits for what it needs.
func decodeAwaited(t testing.TB, d connectors.Decoder, dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	t.Helper()
	for {
		out, err := d.Decode(dst, rec)
		missing, ok := errors.AsType[connectors.Awaited](err)
		if !ok {
			return out, err
		}
		if err = missing.Await(t.Context(), func(string) {}); err != nil {
			t.Fatal(err)
		}
	}
}
