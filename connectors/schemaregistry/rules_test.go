package schemaregistry

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

// decode decodes a record with a new decoder, and waits for its schemas.
func decode(t *testing.T, format string, o cdc.Options, rec *connectors.Record) ([]connectors.Change, error) {
	t.Helper()
	all := formats.Default()
	if err := New().Register(all); err != nil {
		t.Fatal(err)
	}
	d, err := all.New(format, o)
	if err != nil {
		t.Fatal(err)
	}

	for {
		cs, err := d.Decode(nil, rec)
		missing, ok := errors.AsType[connectors.Awaited](err)
		if !ok {
			return cs, err
		}

		if err := missing.Await(t.Context(), func(what string) {
			if what != "" {
				t.Fatal(what)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// A notice names each field that writers encrypt. Rules that encrypt nothing in silver raise none.
func TestEncryptedFields(t *testing.T) {
	t.Parallel()
	const (
		avro = `{"type":"record","name":"R","fields":[{"name":"card","type":"string","confluent:tags":["PCI"]},` +
			`{"name":"city","type":"string","confluent:tags":["GEO"]}]}`
		proto = `syntax = "proto3"; message R { string card = 1 [(confluent.field_meta).tags = "PCI"];
			string pin = 2 [(confluent.field_meta) = { tags: ["X", "PCI"] }]; string city = 3; }`
		object = `{"properties":{"card":{"oneOf":[{"type":"null"},{"type":"string","confluent:tags":["PCI"]}]}}}`
		pci    = `"ruleSet":{"domainRules":[{"name":"r","kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT","tags":["PCI"]}]}`
	)

	data := map[string]string{"AVRO": "\x00\x00", "PROTOBUF": "\x00", "JSON": "{}"}
	for _, c := range []struct{ name, language, schema, more, exclude, want string }{
		{"Avro", "AVRO", avro, pci, "", "card"},
		{"Protobuf", "PROTOBUF", proto, pci, "", "card pin"},
		{"JSON Schema", "JSON", object, pci, "", "card"},
		{"tags in the metadata", "AVRO", avro, pci + `,"metadata":{"tags":{"**.city":["PCI"],"**.other":["PCI"]}}`, "", "card city"},
		{"the whole value", "AVRO", avro, `"ruleSet":{"encodingRules":[{"type":"ENCRYPT_PAYLOAD"}]}`, "", "value"},
		{"excluded", "PROTOBUF", proto, pci, "x, card", "pin"},
		{"no field has the tag", "AVRO", avro, strings.Replace(pci, "PCI", "PII", 1), "", ""},
		{"disabled", "AVRO", avro, strings.Replace(pci, `"name"`, `"disabled":true,"name"`, 1), "", ""},
		{"another rule", "AVRO", avro, strings.Replace(pci, "ENCRYPT", "CEL_FIELD", 1), "", ""},
		{"another form", "AVRO", avro, `"ruleSet":[],"metadata":{"tags":["a"]}`, "", ""},
	} {
		text, _ := json.Marshal(c.schema)
		url := serve(t, func(*http.Request) (int, string) {
			return 200, `{"schemaType":"` + c.language + `","schema":` + string(text) + `,` + c.more + `}`
		})
		var board notice.List
		_, err := decode(t, "debezium-flat", cdc.Options{
			Notices:        &board,
			Config:         map[string]string{"name": "shop", "silver.columns.exclude": c.exclude},
			ValueConverter: config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": url}},
		},
			&connectors.Record{Topic: "t", Key: []byte(`{"id":1}`), Value: []byte("\x00\x00\x00\x00\x01" + data[c.language])})

		var got []string
		for _, n := range board.All() {
			got = append(got, n.Subject)
			if n.Table != "t" || expect.WithoutAdvice(n.Repair) != "sluice connector notices shop --dismiss encrypted-fields" {
				t.Errorf("%s: %+v", c.name, n)
			}
		}

		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s: notices for %q, want %q; %v", c.name, got, c.want, err)
		}
	}
}

func TestMaskedFieldsAreNamedByTheirPaths(t *testing.T) {
	t.Parallel()
	const (
		person = `{"type":"record","name":"a.P","fields":[{"name":"ssn","type":"string"},{"name":"heir","type":["null","a.P"]}]}`
		order  = `{"type":"record","name":"O","fields":[{"name":"buyer","type":["null",` + person + `]},{"name":"seller","type":"a.P"}]}`
		event  = `{"type":"record","name":"E","fields":[{"name":"before","type":` + order + `},{"name":"after","type":"O"},` +
			`{"name":"source","type":"a.P"},{"name":"op","type":"string"}]}`
		object = `{"type":"object","properties":{"ssn":{"type":"string"}}}`
		proto  = `syntax = "proto3"; message O { P buyer = 1; map<string, P> others = 2; oneof payer { P company = 3; } } ` +
			`message P { string ssn = 1; }`
	)

	for _, c := range []struct{ language, schema, want string }{
		{serde.Avro, person, "ssn"},
		{serde.Avro, order, "buyer.ssn seller.ssn"},
		{serde.Avro, event, "buyer.ssn seller.ssn"},
		{serde.Avro, strings.Replace(event, `"op"`, `"op_type"`, 1), "buyer.ssn seller.ssn"},
		{serde.Avro, `{"type":"record","name":"O","fields":[{"name":"all","type":{"type":"map","values":` + person + `}}]}`, "all"},
		{serde.JSON, `{"type":"object","properties":{"buyers":{"type":"array","items":` + object + `}}}`, "buyers.ssn"},
		{serde.JSON, `{"type":"object","properties":{"buyer":{"$ref":"#/$defs/p"}},"$defs":{"p":` + object + `}}`, "buyer.ssn"},
		{serde.Protobuf, proto, "buyer.ssn others payer_0.company.ssn"},
	} {
		schema, _ := json.Marshal(c.schema)
		url := serve(t, func(*http.Request) (int, string) {
			return 200, `{"schemaType":"` + c.language + `","schema":` + string(schema) +
				`,"ruleSet":{"domainRules":[{"kind":"TRANSFORM","type":"CEL_FIELD","mode":"READ","expr":"name == 'ssn' ; '***'"}]}}`
		})

		var board notice.List
		_, _ = decode(t, "debezium-flat", cdc.Options{ // The schema raises the notices, even if the record does not fit it.
			Notices:        &board,
			ValueConverter: config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": url}},
		}, &connectors.Record{Topic: "t", Key: []byte(`{"id":1}`), Value: []byte("\x00\x00\x00\x00\x01\x00")})

		var got []string
		for _, k := range board.Keys("unmasked-fields") {
			got = append(got, k.Subject)
		}
		expect.Equal(t, strings.Join(slices.Sorted(slices.Values(got)), " "), c.want, c.schema)
	}
}

// A notice names each field that a contract masks only for readers, unless the connector hides it too.
func TestMaskedFields(t *testing.T) {
	t.Parallel()
	schema, _ := json.Marshal(`{"type":"record","name":"R","fields":[{"name":"ssn","type":"string","confluent:tags":["PII"]},` +
		`{"name":"city","type":"string"}]}`)
	const byTag = `"mode":"READ","tags":["PII"],"expr":"'***'"`

	for _, c := range []struct{ rule, property, list, want string }{
		{rule: byTag, want: "ssn"},
		{rule: `"mode":"READ","expr":"name == 'city' ; '***'"`, want: "city"},
		{rule: `"mode":"READ","expr":"typeName == 'STRING' ; '***'"`, want: "*"},
		{rule: `"mode":"READ","expr":"name == 'other' ; '***'"`},
		{rule: `"mode":"WRITE","tags":["PII"],"expr":"'***'"`},
		{rule: `"disabled":true,` + byTag},
		{rule: byTag, property: "silver.columns.mask", list: "a,ssn"},
		{rule: byTag, property: "silver.columns.mask", list: "a,user.ssn", want: "ssn"},
		{rule: byTag, property: "bronze.columns.exclude", list: "ssn"},
		{rule: byTag, property: "silver.columns.include", list: "city"},
		{rule: byTag, property: "silver.columns.include", list: "city,ssn", want: "ssn"},
	} {
		url := serve(t, func(*http.Request) (int, string) {
			return 200, `{"schema":` + string(schema) + `,"ruleSet":{"domainRules":[{"kind":"TRANSFORM","type":"CEL_FIELD",` + c.rule + `}]}}`
		})

		// An earlier run has raised the notice, which must end if the field is hidden now.
		var board notice.List
		if c.property != "" {
			board.Raise(notice.Notice{Kind: "unmasked-fields", Table: "t", Subject: "ssn"})
		}

		_, err := decode(t, "debezium-flat", cdc.Options{
			Notices:        &board,
			Config:         map[string]string{"name": "shop", c.property: c.list},
			ValueConverter: config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": url}},
		}, &connectors.Record{Topic: "t", Key: []byte(`{"id":1}`), Value: []byte("\x00\x00\x00\x00\x01\x00\x00")})

		var got []string
		for _, k := range board.Keys("unmasked-fields") {
			got = append(got, k.Subject)
		}

		if err != nil {
			t.Fatal(err)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: notices for %q", c, got)
		}
	}
}
