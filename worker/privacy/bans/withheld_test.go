package bans

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/scrub"
)

const avroUser = "\x00\x00\x00\x00\x01\x0a<777>\x0a<ann>"

// lateRegistry has the schema of avroUser from its second answer on.
type lateRegistry struct{ wasAsked bool }

func (r *lateRegistry) Schema(serde.Ref) (serde.Document, error) {
	if !r.wasAsked {
		r.wasAsked = true
		return serde.Document{}, connectors.Poison(connectors.ClassUnknown, "no such schema")
	}

	const schema = `{"type":"record","name":"u","fields":[{"name":"ssn","type":"string"},{"name":"name","type":"string"}]}`
	return serde.Document{Type: serde.Avro, Schema: schema}, nil
}

func TestASchemaThatArrivesJustAfterTheSearchRevealsNothing(t *testing.T) {
	t.Parallel()

	cfg := expect.Must(config.Parse(map[string]string{
		"name":                                "c",
		"connector.class":                     config.LakehouseClass,
		"topics":                              "t",
		"cdc.format":                          "append",
		"value.converter":                     "AvroConverter",
		"value.converter.schema.registry.url": "http://registry.invalid",
	}, config.Defaults{LakeURL: "mem://lake"}))

	all, source := formats.Default(), &lateRegistry{}
	expect.NoError(t, all.RegisterConverter(cfg.ValueConverter.Class, func(_ config.Converter, key bool) (cdc.Converter, error) {
		return serde.New(source, key), nil
	}))

	topic := NewTopic(Options{
		Topic:       "t",
		Bucket:      mem.New("lake"),
		IsDirect:    true,
		Excluded:    scrub.Column{Names: []string{"ssn"}},
		NewScrubber: func() (*scrub.Scrubber, error) { return scrub.New(all, cfg) },
	})
	decoder := expect.Must(all.New(cfg.Format, cdc.OptionsOf(cfg)))
	decode := func(r *connectors.Record) ([]connectors.Change, error) { return decoder.Decode(nil, r) }

	p := newPartition(t)
	p.guard = expect.Must(topic.NewGuard(t.Context(), decode))
	p.want(&connectors.Record{Topic: "t", Value: []byte(avroUser)}, "<ann>")
}

func TestTheReasonOfAWithheldValueHasTheCauseAndNoQuotation(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ format, value, header, cause string }{
		{"append", avroUser, "", "value.converter.schema.registry.url"},
		{"append", avroUser + "\xff", "", "value.converter.schema.registry.url"},
		{"append format.append.split=lines", avroUser, "", "value.converter.schema.registry.url"},
		{"append", avroUser[5:], "__value_schema_id", "value.converter.schema.registry.url"},
		{"append", avroUser[5:], "apicurio.value.globalId", "value.converter.apicurio.registry.url"},
		{"append", "\x03\x000123456789abcdef<777>", "", "AWSKafkaAvroConverter"},
		{"maxwell", avroUser, "", "value.converter.schema.registry.url"},
		{"maxwell", `{"op":"c","source":{"connector":"mysql"},"after":{"ssn":"777"}}`, "", "looks like debezium, so check cdc.format"},
		{"append", `ann,"777"`, "", "StringConverter"},
		{"append", `{"ssn":"777"`, "", "not JSON"},
	} {
		rec := recordAt(1, "", c.value)
		rec.Headers = []connectors.Header{{Key: c.header}}

		stored, err := newPartition(t).erase("t", "ssn").start("cdc.format=" + c.format).admit(rec)
		expect.Error(t, err, c.cause, c.value)
		expect.Error(t, err, "Kafka has the only copy", c.value)
		expect.Equal(t, strings.Contains(string(stored.Value)+err.Error(), "777"), false, c.value)
	}
}

func TestADeadLetterIsWithheldRatherThanEditedOnAGuess(t *testing.T) {
	t.Parallel()

	excluding := newPartition(t).start("bronze.columns.exclude=ssn")
	for value, want := range map[string]string{
		`{"n":"<n>"}`:                       "<n>",
		`{"n":"<n>","ssn":"<ssn>"}`:         "<n>",
		`{"n":"<n>","row":{"ssn":"<ssn>"}}`: "",
		`{"n":"<n>","query":"<query>"}`:     "",
	} {
		excluding.want(recordAt(1, "", value), want)
		newPartition(t).erase("t", "ssn").start("").want(recordAt(1, "", value), want)
	}

	excluding.start("bronze.columns.exclude=ssn cdc.format=canal").want(recordAt(1, `{"ssn":"<ssn>"}`, `{"n":"<n>"}`), "")

	withoutKafka := newPartition(t).start("bronze.columns.exclude=ssn", func(o *Options) { o.IsDirect = true })
	withoutKafka.want(recordAt(1, "", `{"n":"<n>","row":{"ssn":"<ssn>"}}`), "<n>")
}
