// Package bulk writes the data files for rows that a rebuild copies from the old table, without a merge.
//
// Most columns of such rows *pass*: they go from the old file to the new one as whole arrays. Only the others are converted row by row, and
// a gather.FastPathCheck checks that a row is *ordinary*: a merge would store it without changing the columns or rescuing a value. If a
// rebuild gives the column "at" the type timestamp, for example, a Writer gets changes that have only this column. It refuses the row with
// "yesterday", since only a merge can rescue that value.
package bulk

import (
	"context"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/record"
)

// Origin returns the index of the batches' column that passes into a column of the new table, or -1. A partition column must not pass.
type Origin func(column *schema.Field) int

// Writer collects rows in memory for one commit. Call Add for the wanted rows of a batch, then EndBatch, and after the last batch Finish.
type Writer struct {
	// origins has the result of Origin for each column of the new table.
	origins []int

	// These see a table that has only the columns that do not pass.
	check     *gather.FastPathCheck
	rowWriter *record.RowWriter
	converted *columnar.Builder
	row       [1]record.Row

	// taken has the indexes of the current batch's rows that Add has accepted.
	taken []int32
	output
}

// NewWriter returns a Writer for an appended table without a key. It becomes the only user of t, whose files must not be streamed.
func NewWriter(t *known.Table, policy evolve.Policy, origin Origin) *Writer {
	w := &Writer{}
	var remaining schema.Schema
	for _, column := range t.Snap.Schema().Fields {
		from := origin(&column)
		w.origins = append(w.origins, from)
		if from < 0 {
			remaining.Fields = append(remaining.Fields, column)
		}
	}

	// Sealed marks the columns as those of an existing table, so the policy for schema changes applies to any further one.
	t.Columns = evolve.New(remaining, policy)
	t.Columns.Sealed()
	w.check = gather.NewFastPathCheck(t, t.Writer.Now().UnixMilli())
	w.rowWriter = record.NewRowWriter(t.RowWriter())
	w.converted = columnar.NewBuilder(remaining)
	w.output = newOutput(t.Files(), t.Columns)
	return w
}

// Add takes row i of the current batch, unless it needs a merge. The change has the values that do not pass, and is not kept.
func (w *Writer) Add(c *connectors.Change, i int) (isTaken bool, err error) {
	row := &w.row[0]
	if isOrdinary, _ := w.check.Row(c, row); !isOrdinary {
		return false, nil
	}

	if w.isPartitioned() {
		target := w.partitionOf(w.rowWriter.Writer, row)
		if target == nil {
			return false, nil
		}
		w.assign(len(w.taken), target)
	}

	w.taken = append(w.taken, int32(i))
	return true, w.rowWriter.Append(w.converted, w.row[:], c.Record)
}

// EndBatch joins the taken rows with their passing columns. The memory of the batch may be reused afterwards.
func (w *Writer) EndBatch(ctx context.Context, batch arrow.Record) error {
	if len(w.taken) == 0 {
		return nil
	}

	stored, err := columnar.SelectRows(batch, w.taken)
	if err != nil {
		return err
	}

	columns := slices.Clone(w.converted.View().Columns())
	fields := make([]arrow.Field, len(w.origins))
	for at, from := range w.origins {
		if from >= 0 {
			columns = slices.Insert(columns, at, stored.Column(from))
		}
		fields[at] = arrow.Field{Type: columns[at].DataType(), Nullable: true}
	}

	err = w.write(ctx, array.NewRecord(arrow.NewSchema(fields, nil), columns, stored.NumRows()))
	w.converted.Reset()
	w.taken = w.taken[:0]
	return err
}
