package compact

import (
	"slices"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
)

// If another program has enabled row tracking, a row that moves takes its ID and its commit version along, in two further columns of the
// new file. Where the old file has no such values, they follow from its add action.

// withRowIDs returns a schema with these columns at its end, if the table tracks rows.
func withRowIDs(s schema.Schema, snap *delta.Snapshot) schema.Schema {
	id, version, ok, _ := snap.RowIDColumns() // if the table lacks their names, the commit of a compaction fails
	if !ok {
		return s
	}
	long := schema.Of(schema.Long)
	return schema.Schema{Fields: append(slices.Clip(s.Fields), schema.Field{Name: id, Type: long, Nullable: true},
		schema.Field{Name: version, Type: long, Nullable: true})}
}

// moveRowIDs returns rec with the further columns of read, which has the same rows at some positions of the file from.
func moveRowIDs(rec, read arrow.Record, from *delta.Add, positions []int64) arrow.Record {
	first := int(read.NumCols()) - 2
	fields := append(rec.Schema().Fields(), read.Schema().Fields()[first:]...)
	columns := slices.Clone(rec.Columns())

	for k, base := range []*int64{from.BaseRowID, from.DefaultRowCommitVersion} {
		stored := read.Column(first + k).(*array.Int64)
		b := array.NewInt64Builder(memory.DefaultAllocator)
		for i, position := range positions {
			switch {
			case stored.IsValid(i):
				b.Append(stored.Value(i))
			case base == nil:
				b.AppendNull()
			case k == 0:
				b.Append(*base + position)
			default:
				b.Append(*base)
			}
		}

		columns = append(columns, b.NewArray())
	}

	return array.NewRecord(arrow.NewSchema(fields, nil), columns, rec.NumRows())
}

// withoutRowIDs returns the first n columns of a record.
func withoutRowIDs(rec arrow.Record, n int) arrow.Record {
	return array.NewRecord(arrow.NewSchema(rec.Schema().Fields()[:n], nil), rec.Columns()[:n], rec.NumRows())
}
