package draft

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/record"
)

// ErrPartition reports that a table cannot be partitioned as silver.partition.by says.
var ErrPartition = errors.New("silver.partition.by does not fit the table")

// span is the range [from, to) of the new rows of one partition, in the order of Draft.At.
type span struct {
	part     delta.Partition
	from, to int
}

// spans sorts the new rows by partition and returns the span of each partition. An unpartitioned table has one span.
func (d *Draft) spans() ([]span, error) {
	if d.Rows == 0 {
		return nil, nil
	}
	names := d.Keys.Files.Snap.Metadata.PartitionColumns
	if len(names) == 0 {
		return []span{{to: d.Rows}}, nil
	}

	cols := d.rowWriter.Columns
	at := make([]int, len(names))
	physical := make([]string, len(names))
	for k, n := range names {
		at[k] = slices.IndexFunc(cols.Source, func(c evolve.Column) bool { return c.Name == n })
		if at[k] < 0 {
			return nil, fmt.Errorf("%w: the table has lost its column %q", ErrPartition, n)
		}
		physical[k] = columnar.PhysicalName(&cols.Schema.Fields[cols.Source[at[k]].At], d.Keys.Files.Mapping())
	}

	byKey := map[string]*partitionRows{}
	var current *partitionRows
	cells := make([]connectors.Value, len(names)) // of the previous row, whose partition the next one usually shares

	var r record.Row
	for i := range d.Rows {
		r = record.Row{}
		d.Row(i, &r)
		same := current != nil
		for k, c := range at {
			cell := *d.rowWriter.Cell(&r, c)
			same = same && cell.Equal(cells[k])
			cells[k] = cell
		}

		if !same {
			values := make([]delta.PartitionValue, len(names))
			for k, c := range at {
				text, null, err := rows.FormatPartitionValue(cells[k], cols.Source[c].Type)
				if err != nil {
					return nil, fmt.Errorf("column %q: %w", names[k], err)
				}
				values[k] = delta.PartitionValue{Name: physical[k], Value: text, Null: null}
			}

			p := delta.NewPartition(values...)
			if byKey[p.Key()] == nil {
				byKey[p.Key()] = &partitionRows{part: p}
			}
			current = byKey[p.Key()]
		}

		current.rows = append(current.rows, i)
	}

	d.order = make([]int, 0, d.Rows)
	var out []span
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		p := byKey[key]
		out = append(out, span{part: p.part, from: len(d.order), to: len(d.order) + len(p.rows)})
		d.order = append(d.order, p.rows...)
	}
	return out, nil
}

// partitionRows holds the indexes of the new rows of one partition.
type partitionRows struct {
	part delta.Partition
	rows []int
}
