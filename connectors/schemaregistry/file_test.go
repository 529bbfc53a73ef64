package schemaregistry

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
)

// Records that name no schema are read with the one in a file, even if their bytes begin like a frame, and bronze
// stores that schema. Keys are still JSON.
func TestSchemaFile(t *testing.T) {
	t.Parallel()
	all := formats.Default()
	if err := New().Register(all); err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	for _, c := range []struct{ name, schema, data string }{
		{"row.avsc",
			`{"type":"record","name":"Row","fields":[{"name":"none","type":["null","int"]},{"name":"x","type":"int"},{"name":"y","type":"int"},` +
				`{"name":"z","type":"int"},{"name":"id","type":"int"}]}`,
			"\x00\x00\x00\x00\x0e"},
		{"row.proto", `syntax = "proto3"; message Row { int32 id = 1; }`, "\x08\x07"},
	} {
		file := filepath.Join(dir, c.name)
		if err := os.WriteFile(file, []byte(c.schema), 0o600); err != nil {
			t.Fatal(err)
		}
		o := cdc.Options{ValueConverter: config.Converter{Class: config.AvroConverter, Options: map[string]string{config.SchemaFile: file}}}
		d, err := all.New("debezium-flat", o)
		if err != nil {
			t.Fatal(err)
		}

		rec := connectors.Record{Topic: "t", Key: []byte(`{"id":7}`), Value: []byte(c.data)}
		cs, err := d.Decode(nil, &rec)
		if err != nil || cs[0].After.Get("id").Int != 7 || rec.Schemas == nil || !strings.Contains(rec.Schemas.Value, "Row") {
			t.Errorf("%s: %+v, %v", c.name, cs, err)
		}

		rec = connectors.Record{Topic: "t", Key: []byte(`{"id":7}`), Value: []byte(c.data[:1])}
		if _, err = d.Decode(nil, &rec); err == nil || !strings.Contains(err.Error(), "is not what its schema (subject t-value) says") {
			t.Errorf("%s: %v", c.name, err)
		}

		if _, err = all.New("debezium-flat",
			cdc.Options{ValueConverter: config.Converter{
				Class:   config.AvroConverter,
				Options: map[string]string{config.SchemaFile: file + "x"},
			}}); err == nil ||
			!strings.Contains(err.Error(), "schema.file: the file cannot be read") {
			t.Error(err)
		}
	}
}
