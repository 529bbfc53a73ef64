package outbox_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/outbox"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
)

// decode returns the columns after id of a message with more headers, and the number of notices.
func decode(t *testing.T, settings map[string]string, key, value []byte, headers ...string) (string, int) {
	t.Helper()
	var reporter notice.List
	d, err := outbox.New(cdc.Options{Config: settings, Notices: &reporter})
	if err != nil {
		t.Fatal(err)
	}

	rec := connectors.Record{Topic: "t", Key: key, Value: value, Headers: []connectors.Header{{Key: "id", Value: []byte("m1")}}}
	for i := 0; i < len(headers); i += 2 {
		rec.Headers = append(rec.Headers, connectors.Header{Key: headers[i], Value: []byte(headers[i+1])})
	}
	changes, err := d.Decode(nil, &rec)
	if err != nil || changes[0].Kind != connectors.RowChange {
		t.Fatalf("%s is no row: %v", value, err)
	}

	var out []string
	for i, v := range changes[0].After.Values {
		switch {
		case v.State == connectors.Null:
			v.Str = "NULL"
		case v.Kind == schema.Decimal:
			v.Str = "decimal " + connectors.Unscaled(v.Str).String()
		case v.Kind != schema.String:
			v.Str = "number"
		}
		out = append(out, changes[0].After.Shape.Names[i]+"="+v.Str)
	}

	return strings.Join(out[1:], " "), len(reporter.All())
}

func withSchema(name, fields, payload string) string {
	return `{"schema":{"type":"struct","name":"` + name + `","fields":[` + fields + `]},"payload":` + payload + `}`
}

const (
	decimal = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
	instant = `"type":"int64","name":"io.debezium.time.Timestamp"`
)

func TestColumns(t *testing.T) {
	t.Parallel()
	if got, _ := decode(t, nil, []byte("k"), nil, "key", "h"); got != "key=k row_key=h payload=NULL" {
		t.Errorf("a message without value, and with a header key: %s", got)
	}

	for _, c := range []struct {
		value, want string
		notices     int
	}{
		{value: `{"payload":"{}","key":"e"}`, want: "row_key=e payload={}"},
		{value: `{"payload":"{}","id":"m1","n":"x"}`, want: "n=x payload={}"},
		{value: `{"to":"x","payload":"hello"}`, want: `payload={"to":"x","payload":"hello"}`},
		{value: `{"to":"x","payload":{}}`, want: `payload={"to":"x","payload":{}}`},
		{value: `{"payload":{},"to":"x"}`, want: `payload={"payload":{},"to":"x"}`, notices: 1},
		{value: `{"payload":"hello","to":"x"}`, want: "to=x payload=hello", notices: 1},
		{value: withSchema("payload", `{"field":"payload","type":"string"}`, `{"payload":"{}"}`), want: `payload={"payload":"{}"}`},
		{
			value: withSchema("a.order.Value", `{"field":"payload","type":"struct","fields":[]},{"field":"fee",`+decimal+`},`+
				`{"field":"at",`+instant+`}`, `{"payload":{},"fee":"BOI=","at":5}`),
			want: "fee=decimal 1250 at=number payload={}",
		},
		{
			value: withSchema("Paid", `{"field":"fees","type":"array","items":{`+decimal+`}},{"field":"rate","type":"double"},`+
				`{"field":"by","type":"map","keys":{"type":"string"},"values":{`+decimal+`}}`,
				`{"fees":["BOI=","/w=="],"rate":1.0,"by":{"a":"AQ=="}}`),
			want: `payload={"fees":[12.50,-0.01],"rate":1.0,"by":{"a":0.01}}`,
		},
		{value: withSchema("Paid", `{"field":"fee",`+decimal+`}`, `{"other":1}`), want: `payload={"other":1}`},
	} {
		if got, notices := decode(t, nil, []byte("k"), []byte(c.value)); got != "key=k "+c.want || notices != c.notices {
			t.Errorf("%s:\n%s and %d notices, want\n%s and %d", c.value, got, notices, c.want, c.notices)
		}
	}
}

// The data of events is read without a schema, so it has times as text, and JSON for bytes that hold it.
func TestPayloadsOfEvents(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		withSchema("Paid", `{"field":"at",`+instant+`}`, `{"at":1500}`): `{"at":"1970-01-01T00:00:01.5"}`,
		`{"schema":{"type":"bytes"},"payload":"e30="}`:                  "{}",
	} {
		if got, _ := decode(t, map[string]string{config.OutboxTopics: "t"}, []byte("k"), []byte(value)); got != "key=k payload="+want {
			t.Errorf("%s: %s", value, got)
		}
	}
}

type oneSchema struct{ doc serde.Document }

func (s oneSchema) Schema(serde.Ref) (serde.Document, error) { return s.doc, nil }

func TestStringsInProtobuf(t *testing.T) {
	t.Parallel()
	source := oneSchema{serde.Document{
		Type:   serde.Protobuf,
		Schema: `syntax = "proto3"; package google.protobuf; message StringValue { string value = 1; }`,
	}}

	convert := func(text string) []byte {
		out, err := serde.New(source, false).Convert(&connectors.Record{}, append([]byte{0, 0, 0, 0, 1, 0, 10, byte(len(text))}, text...))
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	if got, _ := decode(t, nil, convert("k"), convert(`{"a":1}`)); got != `key=k payload={"a":1}` {
		t.Error(got)
	}
}
