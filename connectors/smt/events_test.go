package smt_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
)

const inShanghai = "transforms.z.type=TimezoneConverter; transforms.z.converted.timezone=+08:00:00;"

func TestAnOpenedEventDoesWhatItsDecoderSays(t *testing.T) {
	t.Parallel()

	const toasted = `{"id":1,"a":"__debezium_unavailable_value","n":2,"b":"__debezium_unavailable_value"}`
	const omitted = "(id=1 a=unavailable n=2 b=unavailable)"

	p := newPipeline(upserts(), unwrapping)
	p.check(t,
		outcome{"insert", keyOne, event("c", "null", keyOne), "insert t<orders key(id=1) (id=1)"},
		outcome{"snapshot", keyOne, event("r", "null", keyOne), "read t<orders key(id=1) (id=1)"},
		outcome{"update", keyOne, event("u", `{"id":1,"n":1}`, `{"id":1,"n":2}`), "update t<orders key(id=1) full(id=1 n=1) (id=1 n=2)"},
		outcome{"placeholders", keyOne, event("u", "null", toasted), "update t<orders key(id=1) " + omitted},
		outcome{"delete", keyOne, event("d", toasted, "null"), "delete t<orders key(id=1) partial" + omitted},
		outcome{"delete by the key", keyOne, event("d", "null", "null"), "delete t<orders key(id=1) partial(id=1)"},
		outcome{"delete by a nameless key", "1", event("d", "null", "null"), "filtered -"},
		outcome{"unknown operation", keyOne, event("x", "null", keyOne), "insert t<orders key(id=1) (id=1)"},
		outcome{"unreadable truncate", "", `{"op":"t","after":null,"source":1}`, "refused: delete them by hand"},
	)
	expect.Equal(t, connectors.Recycle(p.Decoder), true)

	origin := &connectors.Source{Connector: "debezium", DB: "shop", Schema: "public", Table: "orders"}
	expect.Equal(t, p.first(keyOne, event("x", "null", keyOne)).Source, &connectors.Source{Connector: "debezium", Table: "t", Origin: origin})

	newPipeline(upserts(), unwrapping+"silver.keys=id").check(t,
		outcome{"unreadable key", "\x00\xff", event("u", "null", toasted), "update t<orders " + omitted},
	)

	newPipeline(upserts(), unwrapping+"transforms.u."+deleteMode+"rewrite").check(t,
		outcome{"rewritten", keyOne, event("d", toasted, "null"),
			"update t<orders key(id=1) (id=1 a=unavailable n=2 b=unavailable __deleted=true)"},
		outcome{"both rows get fields", keyOne, event("u", `{"n":1}`, `{"n":2}`),
			"update t<orders key(id=1) full(n=1 __deleted=false) (n=2 __deleted=false)"},
	)
}

func TestAnOpenedEventKeepsItsPlaceInTheSourcesLog(t *testing.T) {
	t.Parallel()

	place := func(c connectors.Change) []any {
		return []any{c.Position, c.PosQuality, c.Lineage, c.SourceTsNs, c.SourceTsDigits, c.CaptureTsNs, c.Snapshot, c.Tx(),
			columnsOf(c.OldKey()), columnsOf(c.NewKey())}
	}

	moved := recordOf(keyOne, `{"transaction":{"id":"9:500","total_order":3,"data_collection_order":2},`+event("c", "null", keyOne)[1:])
	moved.Headers = []connectors.Header{{Key: "__debezium.oldkey", Value: []byte(`{"id":0}`)}}
	copied := recordOf(keyOne, strings.Replace(event("r", "null", keyOne), `"lsn"`, `"snapshot":"last","lsn"`, 1))

	for _, rec := range []*connectors.Record{moved, copied} {
		opened := expect.Must(newPipeline(upserts(), unwrapping).Decode(nil, rec))[0]
		direct := expect.Must(newPipeline(nil, "cdc.format=debezium").Decode(nil, rec))[0]
		expect.Equal(t, place(opened), place(direct))
		expect.Equal(t, opened.Source.Origin, direct.Source)
	}
}

func TestWithoutADecoderTheEnvelopeDecides(t *testing.T) {
	t.Parallel()

	p := newPipeline(upserts(), unwrapping)
	expect.NoError(t, p.chain.ReadEnvelopesWith(func(string) (connectors.Decoder, error) { return nil, nil }))
	p.check(t,
		outcome{"update", keyOne, event("u", `{"n":1}`, `{"n":2}`), "update t key(id=1) partial(n=1) (n=2)"},
		outcome{"delete", keyOne, event("d", `{"n":1}`, "null"), "delete t key(id=1) partial(n=1)"},
	)
	expect.NoError(t, (*smt.Chain)(nil).ReadEnvelopesWith(nil))
}

func TestAnAppendedEventIsOnlyARow(t *testing.T) {
	t.Parallel()

	p := newPipeline(nil, "transforms.d.type=DebeziumTransform")
	p.check(t,
		outcome{"delete", keyOne, event("d", keyOne, "null"),
			`insert topic (id=1 _cdc={"op":"D","ts":1766300000005,"offset":7,"source":"public.orders","target":"public.orders","key":{"id":1}})`},
		outcome{"delete without a row", keyOne, event("d", "null", "null"), "filtered topic"},
		outcome{"truncate", "", event("t", "null", "null"), "filtered topic"},
		outcome{"tombstone", keyOne, "", "skipped *"},
	)
	expect.Equal(t, connectors.Recycle(p.Decoder), true)

	byType := newPipeline(nil, unwrapping+inShanghai+"silver.path=lake/${table}")
	opened := byType.first("", *envelope("id:int64", "c", "null", keyOne, "null"))
	expect.Equal(t, *opened.Source, connectors.Source{Connector: "debezium", Schema: "orders", Table: "Envelope"})

	_, err := smt.New(smt.SettingsOf(unwrapping + "cdc.format=auto"))
	expect.Error(t, err, "reads the envelopes of change events itself")
}

func TestAnOpenedRowKeepsItsRescuedValues(t *testing.T) {
	t.Parallel()

	const fields = "a:string:io.debezium.time.ZonedTimestamp id:int64 b:string:io.debezium.time.ZonedTimestamp"
	const endless = `{"a":"-infinity","id":1,"b":"infinity"}`
	updated, deleted := *envelope(fields, "u", endless, endless, "null"), *envelope(fields, "d", endless, "null", "null")
	keyed := newPipeline(upserts(), unwrapping+"transforms.u."+deleteMode+"rewrite")

	for name, got := range map[string]connectors.Row{
		"appended":  newPipeline(nil, unwrapping).first("", updated).After,
		"new":       keyed.first(keyOne, updated).After,
		"former":    keyed.first(keyOne, updated).Before,
		"rewritten": keyed.first(keyOne, deleted).After,
	} {
		expect.Equal(t, got.Rescued(), []connectors.Rescued{{Column: 0, Text: "-infinity"}, {Column: 2, Text: "infinity"}}, name)
	}

	refused := newPipeline(nil, unwrapping).first("", *envelope(fields, "x", "null", endless, "null"))
	expect.Equal(t, refused.After.Get("id").Int, 1, "an event that the decoder refuses")

	newPipeline(upserts(), unwrapping).check(t,
		outcome{"without a schema", keyOne, event("c", "null", `{"id":1,"n":1e999}`), "insert t<orders key(id=1) (id=1 n=null~1e999)"},
	)
}

func TestWhatExtractNewRecordStateMakesOfDeletes(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ options, operationField, deleted, tombstone, truncate string }{
		{"", "", "delete", "skipped", "truncate table"},
		{deleteMode + "Tombstone", "", "delete", "skipped", "truncate table"},
		{deleteMode + "delete-to-tombstone", "", "delete", "skipped", "truncate table"},
		{deleteMode + "drop", "__op", "filtered", "skipped", "filtered"},
		{deleteMode + "rewrite", "", "update", "skipped", "filtered"},
		{deleteMode + "rewrite add.fields=op", "__op", "delete", "skipped", "truncate table"},
		{deleteMode + "rewrite-with-tombstone", "", "delete", "tombstone", "truncate table"},
		{deleteMode + "drop drop.tombstones=false", "", "filtered", "skipped", "filtered"},
		{"delete.handling.mode=none", "", "delete", "skipped", "truncate table"},
		{"delete.handling.mode=rewrite", "", "update", "skipped", "filtered"},
		{"drop.tombstones=true", "", "filtered", "skipped", "filtered"},
		{"drop.tombstones=false", "", "delete", "tombstone", "truncate table"},
	} {
		rules := upserts()
		rules.OperationField = c.operationField
		p := newPipeline(rules, unwrapping+strings.ReplaceAll(" "+c.options, " ", ";transforms.u."))

		expect.Equal(t, effectOf(p.first(keyOne, event("d", `{"id":1,"n":2}`, "null"))), c.deleted, c)
		expect.Equal(t, effectOf(p.first(keyOne, "")), c.tombstone, c)
		expect.Equal(t, effectOf(p.first("", event("t", "null", "null"))), c.truncate, c)
	}
}

func TestLaterTransformsSeeTheAddedHeadersAndTheRoute(t *testing.T) {
	t.Parallel()

	const dropping = unwrapping + "transforms.u.drop.tombstones=false; transforms.u.add.headers=table,op; transforms.f.type=Filter;" +
		"transforms.f.predicate=p; predicates.p.type=HasHeaderKey; predicates.p.name="
	newPipeline(upserts(), dropping+"__op").check(t,
		outcome{"row", keyOne, event("c", "null", keyOne), "filtered -"},
		outcome{"tombstone", keyOne, "", "skipped -"},
	)
	newPipeline(upserts(), dropping+"__table").check(t, outcome{"a tombstone has no table", keyOne, "", "tombstone t key(id=1)"})

	routing := newPipeline(upserts(), unwrapping+"transforms.u.route.by.field=to")
	for after, want := range map[string]string{`{"to":"eu"}`: "eu", `{"to":" "}`: "topic", `{"to":1}`: "topic"} {
		expect.Equal(t, routing.first(keyOne, event("c", "null", after)).Topic(), want, after)
	}

	newPipeline(nil, unwrapping+"transforms.u.add.fields=before.n").check(t,
		outcome{"a field of the first struct", "", event("u", `{"n":1}`, `{"n":2}`), "insert topic (n=2 __before_n=1)"},
	)
}

func TestDmsTransformOpensTheEventsOfDMS(t *testing.T) {
	t.Parallel()

	record := func(operation, members string) string {
		return fmt.Sprintf(`{%s,"metadata":{"timestamp":"2025-01-02T03:04:05.000000Z","record-type":"data","operation":%q,`+
			`"partition-key-type":"primary-key","schema-name":"shop","table-name":"orders"}}`, members, operation)
	}

	const data = `"data":{"id":1,"n":2}`
	p := newPipeline(upserts(), "transforms.d.type=DmsTransform; silver.keys=id; exclude=_cdc.ts,_cdc.source")
	p.check(t,
		outcome{"insert", "", record("insert", data), `insert t<orders (id=1 n=2 _cdc={"op":"I"})`},
		outcome{"update", "", record("update", data), `update t<orders (id=1 n=2 _cdc={"op":"U"})`},
		outcome{"new key", "", record("update", data+`,"before-image":{"id":0}`),
			`update t<orders full(id=0 n=2 _cdc={"op":"U"}) (id=1 n=2 _cdc={"op":"U"})`},
		outcome{"delete", "", record("delete", data), `delete t<orders partial(id=1 n=2 _cdc={"op":"D"})`},
		outcome{"no metadata", "", "{" + data + "}", "filtered -"},
	)
	expect.Equal(t, p.first("", record("unknown", data)).Source.Origin, &connectors.Source{Connector: "dms", Schema: "shop", Table: "orders"})
}

func TestTimezoneConverterLeavesKeysAndNullsAlone(t *testing.T) {
	t.Parallel()

	const fields = "id:int64:io.debezium.time.Timestamp at:int64:org.apache.kafka.connect.data.Timestamp no:int64:io.debezium.time.Timestamp"
	const noon = `{"id":43200000,"at":43200000,"no":null}`
	updated := *envelope(fields, "u", noon, noon, "null")
	hours := func(r connectors.Row) (all []int64) {
		for _, v := range r.Values[:3] {
			all = append(all, v.Int/time.Hour.Microseconds())
		}
		return all
	}

	for name, p := range map[string]pipeline{
		"decoded": newPipeline(nil, inShanghai+"cdc.format=debezium"),
		"opened":  newPipeline(upserts(), inShanghai+unwrapping),
	} {
		c := p.first(`{"id":43200000}`, updated)
		expect.Equal(t, hours(c.Before), []int64{12, 4, 0}, name)
		expect.Equal(t, hours(c.After), []int64{12, 4, 0}, name)
		expect.Equal(t, p.first(keyOne, event("c", "null", noon)).After.Get("at").Int, 43200000, name, "without a schema")
		expect.Equal(t, p.first(keyOne, "").After.IsZero(), true, name)
	}

	// A table without a key gets the transforms a second time.
	keyless := newPipeline(&destination.Rules{Tables: []string{"t"}, Upserts: true}, inShanghai+unwrapping)
	expect.Equal(t, hours(keyless.first(`{"id":43200000}`, updated).After), []int64{4, 4, 0})
}

func TestTimezoneConverterConvertsOnlyTheSelectedTimesOfTheSource(t *testing.T) {
	t.Parallel()

	const sent, local = 1766300000000, 1766300000000 + 8*3600_000
	for list, want := range map[string]int64{
		"include.list=source:orders:source.ts_ms": local,
		"include.list=source:orders:source.ts_us": sent,
		"exclude.list=source:orders:source.ts_us": local,
		"include.list=source":                     sent,
	} {
		rules := &destination.Rules{Tables: []string{"t"}, Upserts: true}
		p := newPipeline(rules, inShanghai+unwrapping+"transforms.u.add.fields=source.ts_ms; transforms.z."+list)
		expect.Equal(t, p.first("", *envelope("id:int64", "c", "null", keyOne, "null")).After.Get("__source_ts_ms").Int, want, list)
	}

	for _, zone := range []string{"", "Local", "Europe/Atlantis"} {
		_, err := smt.New(smt.SettingsOf(inShanghai + "transforms.z.converted.timezone=" + zone))
		expect.Error(t, err, "a zone such as Europe/Berlin", zone)
	}
}
