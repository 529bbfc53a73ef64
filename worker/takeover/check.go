package takeover

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/parquet"
)

// This file verifies the copy of another writer's table. Each file of that table is an *original*, and its copies in the lake must have as
// many rows and values.

// countsIn returns the number of rows in a file, and the number of values that are not NULL for each leaf, which is a column or a member of
// a struct. They follow from the statistics in the Delta log: 10 records with the nullCount {"address": {"zip": 3}} have 7 values of
// address.zip. A number that the statistics lack is foreign.Uncounted.
func countsIn(a *delta.Add, leaves []foreign.Leaf) (records int64, values []int64) {
	records, isCounted := a.NumRecords()
	var stats struct{ NullCount any }
	if !isCounted || json.Unmarshal([]byte(a.Stats), &stats) != nil {
		return foreign.Uncounted, nil
	}

	values = slices.Repeat([]int64{foreign.Uncounted}, len(leaves))
	for i, leaf := range leaves {
		found := stats.NullCount
		for _, name := range leaf.Physical {
			members, _ := found.(map[string]any)
			found = members[name]
		}
		if nulls, isNumber := found.(float64); isNumber {
			values[i] = records - int64(nulls)
		}
	}

	return records, values
}

// tally counts the rows of some files, and for each leaf the values that are not NULL.
type tally struct {
	columns schema.Schema
	leaves  []foreign.Leaf
	rows    int64
	values  []int64
}

// add counts a batch. Like any reader of Delta, it takes the values of partition columns from the log.
func (t *tally) add(b columnar.Batch, partition delta.Partition) {
	t.rows += b.Record.NumRows()
	structs := map[int][]int{} // the indexes of their leaves, by column

	for i, leaf := range t.leaves {
		column := leaf.Indexes[0]
		_, isNull, isPartition := partition.Get(leaf.Physical[0])
		switch {
		case len(leaf.Indexes) > 1:
			structs[column] = append(structs[column], i)
		case !isPartition:
			t.values[i] += b.Record.NumRows() - int64(b.Record.Column(column).NullN())
		case !isNull:
			t.values[i] += b.Record.NumRows()
		}
	}

	for column, leaves := range structs {
		t.addMembers(b, column, leaves)
	}
}

func (t *tally) addMembers(b columnar.Batch, column int, leaves []int) {
	for row := range int(b.Record.NumRows()) {
		v := columnar.ValueAt(b.Record.Column(column), t.columns.Fields[column].Type, row)
		for _, i := range leaves {
			if t.leaves[i].In(v).State == connectors.Present {
				t.values[i]++
			}
		}
	}
}

// compare refuses counts that differ from the statistics of an original.
func (t *tally) compare(f *foreign.File) error {
	const advice = "rewrite that file with the old table's engine, and restart the connector's tasks"
	if t.rows != f.Rows {
		return refusef("the copy of %s has %d rows, but the old table's statistics say %d: %s", f.URL, t.rows, f.Rows, advice)
	}

	for i, want := range f.Values {
		if want != foreign.Uncounted && want != t.values[i] {
			return refusef("the copy of %s has %d values of %s that are not NULL, but the old table's statistics say %d: %s", f.URL,
				t.values[i], t.leaves[i].Name, want, advice)
		}
	}
	return nil
}

// checkCopy reads the files in the lake that were made from an original, with the columns of the new table. It refuses them unless they
// have as many rows and values as the old table's statistics say, and the generated values that new rows would get.
func (c *copier) checkCopy(ctx context.Context, t *oldTable, f *foreign.File, copies []*delta.Add) error {
	generated, err := t.generatedChecks(c.cfg.At(t.path))
	if err != nil {
		return err
	}

	leaves := foreign.Leaves(t.columns.Fields)
	counted := &tally{columns: t.columns, leaves: leaves, values: make([]int64, len(leaves))}
	for _, add := range copies {
		key := t.path + "/" + add.Path
		err := c.readCopy(ctx, key, add, t.columns, func(b columnar.Batch) error {
			counted.add(b, add.PartitionValues)
			return generated.compare(b, f)
		})
		if isRefusal(err) {
			return err
		}

		if isDamage(err) {
			return refusef("the copy of %s at %s cannot be read (%v): check the original and the object storage, and restart the connector's "+
				"tasks to copy it again", f.URL, key, err)
		}
		if err != nil {
			return fmt.Errorf("read the copy of %s: %w", f.URL, err)
		}
	}

	return counted.compare(f)
}

func (c *copier) readCopy(ctx context.Context, key string, add *delta.Add, columns schema.Schema, read func(columnar.Batch) error) error {
	info, err := c.lake.Stat(ctx, key)
	if err != nil {
		return err
	}
	if info.Size != add.Size {
		return fmt.Errorf("%w: it has %d bytes instead of %d", parquet.ErrCorrupt, info.Size, add.Size)
	}

	content, err := columnar.OpenFile(ctx, object{ctx, c.lake, key}, add.Size)
	if err != nil {
		return err
	}
	return c.decode(ctx, content, columns, read)
}
