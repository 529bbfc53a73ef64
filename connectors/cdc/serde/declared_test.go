package serde_test

import (
	"reflect"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
)

func TestAvroAliasesAndDefaults(t *testing.T) {
	t.Parallel()
	row, err := decodeRow(t, serde.Document{
		Type: serde.Avro,
		Schema: record("R",
			"email", `["null","string"],"aliases":["mail"],"default":null`,
			"plan", `"string","default":"free"`,
			"fee", `{"type":"bytes","logicalType":"decimal","precision":5,"scale":2},"default":"\u0001\u00f4"`,
			"at", `{"type":"long","logicalType":"timestamp-millis"},"default":0`,
			"note", `["string","null"],"default":"x"`),
	}, "\x00\x00\x02\x01\x00\x02")
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]connectors.Declaration{
		"email": {Aliases: []string{"mail"}},
		"at":    {Required: true},
		"note":  {Default: connectors.Text("x")},
		"plan":  {Required: true, Default: connectors.Text("free")},
		"fee":   {Required: true, Default: connectors.Dec("\x01\xf4", 2)},
	}
	if !reflect.DeepEqual(row.Shape.Declared, want) {
		t.Errorf("%+v", row.Shape.Declared)
	}
}
