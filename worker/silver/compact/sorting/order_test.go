package sorting

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/compact/rowsort"
	"sluice.io/sluice/worker/silver/evolve"
)

func TestInheritedOrderAppliesUnlessAnotherIsConfigured(t *testing.T) {
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long)}, {Name: "at", Type: schema.Of(schema.Date)}}}
	properties := map[string]string{lakeformat.PropContinued: `{"version":2,"tables":["t"],"inherited":{"sort_by":["at desc","id"]}}`}

	for configured, want := range map[string]string{"": "at desc,id", "id": "id", "later,id": "id", sortorder.None: ""} {
		cfg := &config.Sink{Format: config.AppendFormat, Raw: map[string]string{sortorder.Key: configured}}
		if got := OrderOf(cfg, columns, properties).String(); got != want {
			t.Errorf("%q: got %q, want %q", configured, got, want)
		}
	}

	expect.Equal(t, OrderOf(&config.Sink{Format: "debezium"}, columns, properties), Order{}, "its rows change")
}

func TestEntriesAreMatchedWithColumnsAndMembers(t *testing.T) {
	t.Parallel()

	long := schema.Of(schema.Long)
	columns := schema.Schema{Fields: []schema.Field{
		{Name: "id", Type: long},
		{Name: "_cdc_timestamp", Type: schema.Of(schema.Timestamp)},
		{Name: "user", Type: schema.StructOf(schema.Field{Name: "age", Type: long}, schema.Field{Name: "a.b", Type: long})},
		{Name: "tags", Type: schema.ArrayOf(long)},
		{Name: "void"},
		{Name: evolve.EscapeName("sent at"), Type: long, Metadata: map[string]json.RawMessage{evolve.MetaName: []byte(`"sent at"`)}},
	}}

	orderOf := func(entries string, keys ...string) Order {
		return OrderOf(&config.Sink{Format: config.AppendFormat, SilverKeys: keys, Raw: map[string]string{sortorder.Key: entries}}, columns, nil)
	}

	got, down := orderOf("USER.a.b desc,void,user.later,_cdc_timestamp,id"), sortorder.ParseEntry("n desc").Direction
	expect.Equal(t, got.Columns, []string{"user", "_cdc_timestamp", "id"})
	expect.Equal(t, got.Missing, []string{"void", "user.later"})
	expect.Equal(t, got.keys, []rowsort.Key{{Path: []int{2, 1}, Direction: down}, {Path: []int{1}}, {Path: []int{0}}})
	expect.Equal(t, got.Stored[0], sortorder.Column{Path: []string{"user", "a.b"}, Direction: down})

	expect.Contains(t, orderOf("id,tags").Refusal, "tags has the nested type array")
	expect.Contains(t, orderOf("id.part").Refusal, "id is stored as long")
	expect.Contains(t, orderOf("id", "id").Refusal, "it has a key")
	expect.Equal(t, columnIndex(evolve.New(columns, evolve.Policy{}), "sent at"), 5)
	expect.Equal(t, orderOf("", "id"), Order{})
}
