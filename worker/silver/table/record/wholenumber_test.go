package record_test

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/record"
)

func TestAnIntegerIsWrittenAsADoubleInAColumnOfDoubles(t *testing.T) {
	t.Parallel()

	cols, shape := columns(t), &connectors.Shape{Names: []string{"weight"}}
	w := &record.Writer{Columns: cols, Now: time.Now}
	var rows []record.Row
	for _, v := range []connectors.Value{connectors.Float(12.5), connectors.Int(schema.Long, -12)} {
		change := &connectors.Change{After: connectors.Row{Shape: shape, Values: []connectors.Value{v}}, Record: &connectors.Record{}}
		cols.Observe(change.After, false)
		rows = append(rows, record.Row{Change: change, Stamp: &fold.Stamp{}, Op: 'c'})
	}

	at := cols.Schema.Index("weight")
	expect.Prints(t, write(t, cols, rows).Column(at), "[12.5 -12]")

	single, b := record.NewRowWriter(w), columnar.NewBuilder(cols.Schema)
	for i := range rows {
		expect.NoError(t, single.Append(b, rows[i:], rows[i].Change.Record))
	}
	expect.Prints(t, b.NewRecord().Column(at), "[12.5 -12]")
}
