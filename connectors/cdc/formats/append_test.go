package formats

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
)

const (
	clickSchema = `{"type":"struct","name":"shop.web.Click","fields":[{"field":"n","type":"int32"},{"field":"s","type":"string"}]}`
	viewSchema  = `{"type":"struct","name":"shop.web.View","fields":[{"field":"n","type":"int32"}]`
	unionSchema = `{"type":"struct","name":"io.confluent.connect.avro.Union","fields":[{"field":"Other","type":"string"},` +
		viewSchema + `,"field":"View"}]}`
)

func withSchema(schema, payload string) string {
	return `{"schema":` + schema + `,"payload":` + payload + `}`
}

func batchOf(items string) string {
	return `{"type":"struct","fields":[{"field":"d","type":"int32"},{"field":"batch","type":"array","items":` + items + `}]}`
}

// appended returns the events of a record as text, separated by semicolons.
func appended(t *testing.T, o cdc.Options, rec connectors.Record, describe func(*connectors.Change) string) string {
	t.Helper()
	d, err := Default().New("append", o)
	if err != nil {
		t.Fatal(err)
	}

	rec.Topic = "t"
	changes, err := d.Decode(nil, &rec)
	if err != nil {
		return "dead: " + err.Error()
	}

	var events []string
	for i := range changes {
		c := &changes[i]
		if c.Kind == connectors.Control {
			continue
		}
		if c.Op != connectors.Insert || !c.Key.IsZero() || int(c.Sub) != i || c.Omitted != connectors.OmittedNull {
			t.Errorf("%s: event %d is %+v", rec.Value, i, c)
		}
		events = append(events, describe(c))
	}

	return strings.Join(events, "; ")
}

func rowOf(c *connectors.Change) string { return show(c.After) }

func TestAppendDecodesAnyValue(t *testing.T) {
	t.Parallel()
	batchUnion := `{"type":"struct","name":"io.confluent.connect.avro.Union","fields":[{"field":"Batch",` + batchOf(clickSchema)[1:] + `]}`
	for _, c := range []struct{ converter, split, value, want string }{
		{"", "", `{"op":"d","before":{"id":1}}`, `op="d" before="{\"id\":1}"`},
		{"", "", ` {"s":"__debezium_unavailable_value"} `, `s="__debezium_unavailable_value"`},
		{"", "", `{"schema":"v1","payload":1}`, `schema="v1" payload=1`},
		{"", "", `{"schema":null,"payload":1,"id":2}`, `schema=null payload=1 id=2`},
		{"", "", withSchema(clickSchema, `{"n":1}`), `n=1 s=null`},
		{"", "", withSchema(unionSchema, `{"Other":null,"View":{"n":2}}`), `n=2`},
		{"", "", withSchema(`{"type":"string"}`, `"a"`), `value="a"`},
		{"", "", withSchema(`{"type":"string"}`, `"{\"n\":1}"`), `n=1`},
		{"", "", withSchema(clickSchema, `{"n":"x"}`), `dead: bad-value: column n`},
		{"", "", `17`, `value=17`},
		{"", "", `[1, 2]`, `value="[1,2]"`},
		{"", "", `null`, ``},
		{"", "", ``, ``},
		{"", "", `GET /`, `dead: malformed: the value is not JSON`},
		{"", "", "{\"n\":1}\n{\"n\":2}", `dead: malformed: the value is not JSON`},
		{config.StringConverter, "", `GET /`, `value="GET /"`},
		{config.StringConverter, "", `17`, `value="17"`},
		{config.StringConverter, "", `{"n":1}`, `n=1`},
		{config.ConvertersPackage + "IntegerConverter", "", "\x00\x00\x01\x00", `value=256`},
		{"", "array", `[{"n":1}, null, {"m":2}]`, `n=1; m=2`},
		{"", "array", `{"n":1}`, `n=1`},
		{"", "array", `[]`, ``},
		{"", "array", `[{"n":1}] x`, `dead: malformed`},
		{"", "array", withSchema(`{"type":"array","items":`+clickSchema+`}`, `[{"n":1,"s":"a"},{"n":2,"s":"b"}]`), `n=1 s="a"; n=2 s="b"`},
		{"", "batch", `{"d":7, "batch": [{"n":1}, null, {"d":8}, 3], "e":0}`, `n=1 d=7 e=0; d=8 e=0; value=3 d=7 e=0`},
		{"", "batch", `{"d":7,"batch":[]}`, ``},
		{"", "batch", `{"n":1}`, `n=1`},
		{"", "batch", `{"batch":"none"}`, `batch="none"`},
		{"", "batch", `{"batch":[{"n":1}]} x`, `dead: malformed`},
		{"", "batch", `{"batch":[{"n":1}`, `dead: malformed`},
		{"", "batch", `"{\"batch\":[{\"n\":1},{\"n\":2}]}"`, `n=1; n=2`},
		{"", "batch", `{"d":"` + strings.Repeat("x", 1<<16) + `","batch":[` + strings.Repeat("1,", 1<<10) + `1]}`, `dead: too-large`},
		{"", "batch", `{"d":7,"b\u0061tch":[{"n":1,"d":8}]}`, `n=1 d=8`},
		{"", "batch", `{"batch":[1],2}`, `dead: malformed`},
		{"", "batch", `[1]`, `value="[1]"`},
		{"", "data.items", `{"data":["items"]}`, `data="[\"items\"]"`},
		{"", "batch", withSchema(batchUnion, `{"Batch":{"d":7,"batch":[{"n":1}]}}`), `n=1 s=null d=7`},
		{"", "array", withSchema(clickSchema, `[{"n":1},{"n":2}]`), `n=1 s=null; n=2 s=null`},
		{"", "array", withSchema(`{"type":"int32"}`, `[1]`), `dead: bad-value`},
		{config.StringConverter, "array", `[{"n":1},{"n":2}]`, `n=1; n=2`},
		{config.StringConverter, "array", `17`, `value="17"`},
		{config.StringConverter, "", `[1, 2]`, `value="[1, 2]"`},
		{config.StringConverter, "", `{} and more`, `value="{} and more"`},
		{config.StringConverter, "", ` `, `value=" "`},
		{"", "$.lines", `{"lines":[{"n":1},{"n":2}]}`, `n=1; n=2`},
		{"", "data.items", `{"data":{"page":2,"items":[{"n":1}]}}`, `n=1 data="{\"page\":2,\"items\":null}"`},
		{"", "batch", withSchema(batchOf(clickSchema), `{"d":7,"batch":[{"n":1,"s":"a"},{"n":2}]}`), `n=1 s="a" d=7; n=2 s=null d=7`},
		{"", "batch", withSchema(batchOf(`{"type":"string"}`), `{"d":7,"batch":["{\"n\":1}"]}`), `n=1 d=7`},
		{"", "lines", "{\"n\":1}\r\n\n{\"n\":2}\n", `n=1; n=2`},
		{"", "lines", "{\n  \"n\": 1\n}\n", `n=1`},
		{"", "lines", "{\"n\":1}\n{\"n\":", `dead: malformed`},
		{config.StringConverter, "lines", "a b\nc", `value="a b"; value="c"`},
	} {
		o := cdc.Options{ValueConverter: config.Converter{Class: c.converter}, Config: map[string]string{config.AppendSplitKey: c.split}}
		got := appended(t, o, connectors.Record{Key: []byte{0xff}, Value: []byte(c.value)}, rowOf)
		if got != c.want && !(strings.HasPrefix(c.want, "dead") && strings.HasPrefix(got, c.want)) {
			t.Errorf("%q with %q and split %q:\n%s\nwant\n%s", c.value, c.converter, c.split, got, c.want)
		}
	}
}

func TestAppendAddsMetadata(t *testing.T) {
	t.Parallel()
	rec := connectors.Record{
		Partition:   3,
		Offset:      9,
		TimestampMs: -1,
		Value:       []byte(withSchema(clickSchema, `{"n":1,"s":"a"}`)),
		Headers:     []connectors.Header{{Key: "trace-id", Value: []byte("x7")}, {Key: "raw", Value: []byte{0, 1}}},
	}

	for _, c := range []struct{ metadata, key, want string }{
		{"topic, partition, offset, timestamp, index", "",
			`_kafka_topic="t" _kafka_partition=3 _kafka_offset=9 _kafka_timestamp=null _kafka_index=0`},
		{"header.trace-id, header.raw:r, header.none:x, type:kind", "", `_kafka_header_trace_id="x7" r="AAE=" x=null kind="shop.web.Click"`},
		{"key:k", "u-1", `k="u-1"`},
		{"key:k", `"u\"1"`, `k="u\"1"`},
		{"key:k", "1.10", `k="1.10"`},
		{"key:k", withSchema(clickSchema, `{"n":1}`), `k="{\"n\":1}"`},
		{"key:k", "\x00\x00\x00\x07", "the record's key is needed and cannot be read"},
		{"key:n", "u-1", `the event has a field "n"`},
	} {
		rec.Key = []byte(c.key)
		o := cdc.Options{Config: map[string]string{config.AppendMetadataKey: c.metadata}}
		if got := appended(t, o, rec, rowOf); !strings.Contains(got, c.want) {
			t.Errorf("%s with key %q:\n%s\nwant\n%s", c.metadata, c.key, got, c.want)
		}
	}
}

func TestAppendRoutesByType(t *testing.T) {
	t.Parallel()
	const template = "silver/${schema}/${table}"
	path := func(c *connectors.Change) string { return config.ResolvePath(template, "t", c.Source, "c") }
	for value, want := range map[string]string{
		withSchema(clickSchema, `{"n":1}`):                       "silver/shop.web/Click",
		withSchema(unionSchema, `{"Other":null,"View":{"n":2}}`): "silver/shop.web/View",
		`{"n":1}`: "silver/t",
	} {
		o := cdc.Options{Config: map[string]string{"silver.path": template}}
		if got := appended(t, o, connectors.Record{Value: []byte(value)}, path); got != want {
			t.Errorf("%s goes to %s, want %s", value, got, want)
		}
	}
}

func FuzzAppend(f *testing.F) {
	for _, value := range []string{`[{"n":1},2]`, "{\"n\":1}\n\"a\"", withSchema(unionSchema, `{"View":{"n":2}}`), `{"schema":`,
		`{"schema":null,`, `{"payload":1,"schema":null}`, `"[1]"`, `{`} {
		f.Add([]byte(value), []byte(value))
	}

	var decoders []connectors.Decoder
	for _, split := range []string{"none", "array", "lines"} {
		d, err := Default().New("append", cdc.Options{Config: map[string]string{
			config.AppendSplitKey:    split,
			config.AppendMetadataKey: "key,header.h,type",
		}})
		if err != nil {
			f.Fatal(err)
		}
		decoders = append(decoders, d)
	}

	f.Fuzz(func(t *testing.T, key, value []byte) {
		for _, d := range decoders {
			headers := []connectors.Header{{Key: "h", Value: key}}
			changes, err := d.Decode(nil, &connectors.Record{Topic: "t", Key: key, Value: value, Headers: headers})
			if _, poison := connectors.IsPoison(err); !poison && (err != nil || len(changes) == 0) {
				t.Fatalf("%d changes and %v", len(changes), err)
			}
		}
	})
}
