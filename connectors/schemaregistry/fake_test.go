package schemaregistry

import (
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
)

// With the schemas of a registry that other programs filled, including nested references, records of all three
// languages can be read.
func TestAgainstFake(t *testing.T) {
	t.Parallel()
	fake := srfake.New(srfake.WithAuth("Basic dTpwOnc="))
	t.Cleanup(fake.Close)
	register := func(subject string, typ sr.SchemaType, text string, refs ...sr.SchemaReference) int {
		id, _, err := fake.RegisterSchema(subject, sr.Schema{Schema: text, Type: typ, References: refs})
		if err != nil {
			t.Fatal(err)
		}
		return id
	}

	register("money", sr.TypeAvro, `{"type":"record","name":"Money","namespace":"shop","fields":[{"name":"cents","type":"long"}]}`)
	register("line", sr.TypeAvro, `{"type":"record","name":"Line","namespace":"shop","fields":[{"name":"price","type":"shop.Money"}]}`,
		sr.SchemaReference{Name: "shop.Money", Subject: "money", Version: 1})
	avro := register("a-value", sr.TypeAvro,
		`{"type":"record","name":"Row","fields":[{"name":"id","type":"int"},{"name":"line","type":"shop.Line"}]}`,
		sr.SchemaReference{Name: "shop.Line", Subject: "line", Version: 1})
	register("part", sr.TypeProtobuf, `syntax = "proto3"; package shop; message Part { int64 cents = 1; }`)
	proto := register("p-value", sr.TypeProtobuf, `syntax = "proto3"; import "part.proto"; message Row { int32 id = 1; shop.Part line = 2; }`,
		sr.SchemaReference{Name: "part.proto", Subject: "part", Version: 1})
	json := register("j-value", sr.TypeJSON, `{"type":"object","properties":{"id":{"type":"integer","connect.type":"int32"}}}`)

	all := formats.Default()
	if err := New().Register(all); err != nil {
		t.Fatal(err)
	}

	d, err := all.New("debezium-flat", cdc.Options{ValueConverter: config.Converter{
		Class: config.AvroConverter,
		Options: map[string]string{
			"schema.registry.url":           fake.URL(),
			"basic.auth.credentials.source": "USER_INFO",
			"basic.auth.user.info":          "u:p:w",
		},
	}})
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name, data string
		id         int
	}{{"Avro", "\x0e\x0a", avro}, {"Protobuf", "\x00\x08\x07\x12\x02\x08\x05", proto}, {"JSON Schema", `{"id":7}`, json}} {
		rec := connectors.Record{Topic: "t", Key: []byte(`{"id":7}`), Value: append([]byte{0, 0, 0, 0, byte(c.id)}, c.data...)}
		for {
			cs, err := d.Decode(nil, &rec)
			if missing, ok := err.(connectors.Awaited); ok {
				if err := missing.Await(t.Context(), func(what string) {
					if what != "" {
						t.Error(what)
					}
				}); err != nil {
					t.Fatal(err)
				}
				continue
			}

			if err != nil || cs[0].After.Get("id").Int != 7 {
				t.Errorf("%s: %v, %v", c.name, cs, err)
			}
			break
		}
	}
}
