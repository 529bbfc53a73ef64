package record_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/record"
)

func TestRowsAreWrittenAlikeOneByOneAndInBlocks(t *testing.T) {
	t.Parallel()

	cols, null := columns(t), connectors.NullValue()
	shape := &connectors.Shape{Names: []string{"paid", "price", "name", "id", "day"}}
	var rows []record.Row
	for i, after := range []connectors.Row{
		{
			Shape: shape,
			Values: []connectors.Value{
				connectors.Bool(true), connectors.Float(1.5), connectors.Text("a"), connectors.Int(schema.Long, 7), connectors.Int(schema.Date, 9),
			},
		},
		{Shape: shape, Values: []connectors.Value{connectors.Bool(false), null, null, null, null}},
		{Shape: &connectors.Shape{Names: []string{"name"}}, Values: []connectors.Value{connectors.Text("b")}},
	} {
		cols.Observe(after, false)
		offset := int64(8 + i)
		change := &connectors.Change{After: after, Record: &connectors.Record{Topic: "t", Partition: 2, Offset: offset}}
		rows = append(rows, record.Row{Change: change, Stamp: &fold.Stamp{Epoch: 1, Off: offset}, Op: 'c', TsUs: 100 * offset, Source: "d.t"})
	}

	rows = slices.Repeat(rows, 25) // They fill several blocks.
	want := write(t, cols, rows)
	w, b := record.NewRowWriter(&record.Writer{Columns: cols, Now: time.Now}), columnar.NewBuilder(cols.Schema)
	for i := range rows {
		expect.NoError(t, w.Append(b, rows[i:], rows[i].Change.Record))
	}
	expect.Prints(t, b.NewRecord().Columns(), fmt.Sprint(want.Columns()))
}
