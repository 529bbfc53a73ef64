package capture

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

func TestTopics(t *testing.T) {
	o := &Options{TopicPrefix: "my-shop"}
	for name, want := range map[string]string{
		"azAZ09_.-":              "my-shop.public.azAZ09_.-",
		"a b/é:@[`{":             "my-shop.public.a_b_______",
		strings.Repeat("x", 300): "my-shop.public." + strings.Repeat("x", 249-len("my-shop.public.")),
	} {
		if got := o.Topic(TableID{"public", name}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// The end of each envelope, as Debezium writes it.
const envelopeEnd = `
	{"type": "struct", "fields": [
		{"type": "string", "optional": false, "field": "id"}, {"type": "int64", "optional": false, "field": "total_order"},
		{"type": "int64", "optional": false, "field": "data_collection_order"}
	], "optional": true, "name": "event.block", "version": 1, "field": "transaction"},
	{"type": "string", "optional": false, "field": "op"}, {"type": "int64", "optional": true, "field": "ts_ms"},
	{"type": "int64", "optional": true, "field": "ts_us"}, {"type": "int64", "optional": true, "field": "ts_ns"}
	], "optional": false, "name": "shop.public.orders.Envelope", "version": 2}`

// The members of source that all databases have.
const sourceStart = `{"type": "struct", "fields": [
	{"type": "string", "optional": false, "field": "version"}, {"type": "string", "optional": false, "field": "connector"},
	{"type": "string", "optional": false, "field": "name"}, {"type": "int64", "optional": false, "field": "ts_ms"},
	{"type": "string", "optional": true, "name": "io.debezium.data.Enum", "version": 1, "parameters":
		{"allowed": "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental"},
		"default": "false", "field": "snapshot"},
	{"type": "string", "optional": false, "field": "db"}, {"type": "string", "optional": true, "field": "sequence"},
	{"type": "int64", "optional": true, "field": "ts_us"}, {"type": "int64", "optional": true, "field": "ts_ns"}`

func TestSchemaOfRows(t *testing.T) {
	o := &Options{KeySchemas: true, ValueSchemas: true, Columns: List{Exclude: []*regexp.Regexp{regexp.MustCompile("secret")}}}
	price, _ := o.Modes.DecimalOf(5, 2)
	amount, _ := o.Modes.VariableDecimal()
	table, err := o.NewTable(TableID{"public", "orders"}, []Column{
		{Name: "id", Type: Int32}, {Name: "secret", Type: String}, {Name: "snapshot", Type: String, Nullable: true},
		{Name: "prices", Type: ArrayOf(price)}, {Name: "labels", Type: Type{Base: "map", Items: &Int64}}, {Name: "amount", Type: amount},
	}, []string{"snapshot", "id"})
	if err != nil {
		t.Fatal(err)
	}

	e := NewEncoder(o, Dialect{Connector: "postgresql", Fields: []Field{{"lsn", Int64, true}}}, 7)
	ev := &Event{Kind: Insert, Table: table, After: row("1", "2", "3", "4", "5", "6")}
	m := change(t, e, ev)[0]

	wantJSON(t, m.Key, `{"schema": {"type": "struct", "fields": [
		{"type": "string", "optional": true, "field": "snapshot"}, {"type": "int32", "optional": false, "field": "id"}
		], "optional": false, "name": "shop.public.orders.Key"}, "payload": {"snapshot": 3, "id": 1}}`)
	const value = `{"type": "struct", "fields": [
		{"type": "int32", "optional": false, "field": "id"}, {"type": "string", "optional": true, "field": "snapshot"},
		{"type": "array", "items": {"type": "bytes", "optional": true, "name": "org.apache.kafka.connect.data.Decimal", "version": 1,
			"parameters": {"scale": "2", "connect.decimal.precision": "5"}}, "optional": true, "field": "prices"},
		{"type": "map", "keys": {"type": "string", "optional": false}, "values": {"type": "int64", "optional": true},
			"optional": true, "field": "labels"},
		{"type": "struct", "fields": [
			{"type": "int32", "optional": false, "field": "scale"}, {"type": "bytes", "optional": false, "field": "value"}
		], "optional": true, "name": "io.debezium.data.VariableScaleDecimal", "version": 1, "doc": "Variable scaled decimal", "field": "amount"}
		], "optional": true, "name": "shop.public.orders.Value", "field": `

	wantJSON(t, member(t, m.Value, "schema"), `{"type": "struct", "fields": [`+value+`"before"},`+value+`"after"},`+sourceStart+`,
		{"type": "int64", "optional": true, "field": "lsn"}
		], "optional": false, "name": "io.debezium.connector.postgresql.Source", "version": 1, "field": "source"},`+envelopeEnd)

	moved, err := e.Change("another", ev)
	if err != nil {
		t.Fatal(err)
	}
	wantJSON(t, member(t, moved[0].Key, "schema", "name"), `"another.Key"`)
}

func TestSchemaOfDocuments(t *testing.T) {
	e := NewEncoder(&Options{ValueSchemas: true}, Dialect{Connector: "mongodb"}, 7)
	m := change(t, e, &Event{Kind: Insert, Table: collection(), After: row(`"1"`, `"{}"`)})[0]
	wantJSON(t, m.Key, `{"id": "1"}`)
	const document = `{"type": "string", "optional": true, "name": "io.debezium.data.Json", "version": 1, "field": `
	wantJSON(t, member(t, m.Value, "schema"), `{"type": "struct", "fields": [`+document+`"before"},`+document+`"after"},
		{"type": "struct", "fields": [
			{"type": "array", "items": {"type": "string", "optional": true}, "optional": true, "field": "removedFields"},
			`+document+`"updatedFields"},
			{"type": "array", "items": {"type": "struct", "fields": [
				{"type": "string", "optional": false, "field": "field"}, {"type": "int32", "optional": false, "field": "size"}
			], "optional": true, "name": "io.debezium.connector.mongodb.changestream.truncatedarray", "version": 1},
			"optional": true, "field": "truncatedArrays"}
		], "optional": true, "name": "io.debezium.connector.mongodb.changestream.updatedescription", "version": 1,
		"field": "updateDescription"},`+sourceStart+`
		], "optional": false, "name": "io.debezium.connector.mongo.Source", "version": 1, "field": "source"},`+envelopeEnd)
}

func TestPlaceholders(t *testing.T) {
	amount, _ := Modes{}.VariableDecimal()
	uuid := Named("string", "io.debezium.data.Uuid")
	for _, c := range []struct {
		configured string
		of         Type
		want       string
	}{
		{"", String, `"__debezium_unavailable_value"`},
		{"", uuid, `"b68a35a7-17ad-35b3-af2a-ae46edb4545a"`}, // Java's UUID.nameUUIDFromBytes
		{"hex:61 62", String, `"ab"`},
		{"ab", Bytes, `"YWI="`},
		{"ab", amount, `{"scale": 0, "value": "YWI="}`},
		{"ab", Type{Base: "map", Items: &String}, `{"ab": "ab"}`},
		{"ab", ArrayOf(String), `["ab"]`},
		{"ab", ArrayOf(Bytes), `["YWI="]`},
		{"hex:61ff", ArrayOf(Int32), "[97, -1]"},
		{"ab", Type{Base: "struct", Name: "io.debezium.data.geometry.Point"}, ""},
	} {
		table := &Table{Columns: []Column{{Name: "large", Type: c.of}}}
		e := NewEncoder(&Options{Placeholder: c.configured}, Dialect{}, 7)
		after := member(t, change(t, e, &Event{Kind: Update, Table: table, After: row("")})[0].Value, "after")
		if c.want == "" {
			wantJSON(t, after, "{}")
		} else {
			wantJSON(t, after, `{"large": `+c.want+"}")
		}
	}
}

// Positions and losses are stored, and statuses and comparisons are served by the API, so the names of their members are fixed.
func TestJSONNames(t *testing.T) {
	for want, value := range map[string]any{
		`{"commit": "1", "resume": "r", "text": "t"}`: Position{Commit: 1, Resume: "r", Text: "t"},
		`{"column": "c", "text": "t"}`:                Loss{Column: "c", Text: "t"},
		`{"phase": "", "lag_ms": 1, "behind_bytes": 2, "retained_bytes": 3, "events": 4, "tables":
			[{"name": "", "state": "", "rows": 5, "estimated_rows": 6}]}`: Status{
			LagMs:         1,
			BehindBytes:   2,
			RetainedBytes: 3,
			Events:        4,
			Tables:        []TableStatus{{Rows: 5, EstimatedRows: 6}},
		},
		`{"id": "", "tables": 1, "verdicts": [{"table": "", "version": 0, "rows": 0, "missing": 2, "extra": 3, "different": 4}],
			"done": false}`: Comparison{Tables: 1, Verdicts: []Verdict{{Missing: 2, Extra: 3, Different: 4}}},
	} {
		got, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		wantJSON(t, got, want)
	}
}
