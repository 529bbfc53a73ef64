package silver_test

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/silver/evolve"
)

// A table that exists records that a column of text has numbers, and that it has text again, although no type changes.
func TestFormsAreRecorded(t *testing.T) {
	t.Parallel()
	d, err := debezium.New(cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	const text, number = `"type":"string"`, `"type":"struct","name":"io.debezium.data.VariableScaleDecimal",` +
		`"fields":[{"type":"int32","field":"scale"},{"type":"bytes","field":"value"}]`
	x := newBench(t, nil)
	for i, step := range []struct{ field, value, form string }{
		{text, `"9.5"`, ""}, {number, `{"scale":0,"value":"ZA=="}`, `"scale:any"`}, {text, `"n/a"`, `"mixed"`},
	} {
		key := fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"}]},"payload":{"id":%d}}`, i)
		value := cdctest.Event{
			After:  fmt.Sprintf(`{"id":%d,"n":%s}`, i, step.value),
			Fields: `{"type":"int32","field":"id"},{"field":"n",` + step.field + `}`,
			LSN:    10 + i,
		}.String()

		cs, err := d.Decode(nil, &connectors.Record{Topic: "t", Offset: int64(i), Key: []byte(key), Value: []byte(value)})
		if err != nil {
			t.Fatal(err)
		}

		x.merge(cs...)
		tab, err := delta.Open(t.Context(), x.b, "silver/t")
		if err != nil {
			t.Fatal(err)
		}

		s, err := tab.Snapshot(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := string(s.Schema().Fields[s.Schema().Index("n")].Metadata[evolve.MetaForm]); got != step.form {
			t.Errorf("after event %d the form is %s, want %s", i, got, step.form)
		}
	}
}
