package cdf

import (
	"context"
	"maps"
	"slices"
	"uuid"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// maxHeldBytes limits the rows that a changeWriter holds in memory.
const maxHeldBytes = 32 << 20

// changeWriter writes the change files of a version. Rows may arrive with other columns and in any order of partitions, so it collects
// them by partition, and writes a file for each whenever it holds maxHeldBytes.
type changeWriter struct {
	version *delta.Snapshot
	mapping columnar.Mapping
	stored  schema.Schema // the columns of the version, without partition columns

	held      map[string]*heldRows // by Partition.Key
	heldBytes int
	files     []delta.AddCDC
}

// heldRows are the rows of one partition that are not written yet.
type heldRows struct {
	partition delta.Partition
	records   []arrow.Record
}

func newChangeWriter(version *delta.Snapshot) (*changeWriter, error) {
	mapping, err := rows.MappingOf(version.Metadata)
	if err != nil {
		return nil, err
	}
	stored, err := rows.DataSchema(version)
	if err != nil {
		return nil, err
	}
	return &changeWriter{version: version, mapping: mapping, stored: stored, held: map[string]*heldRows{}}, nil
}

// write adds rows that have the schema from.
func (w *changeWriter) write(ctx context.Context, rec arrow.Record, from schema.Schema, changeType string) error {
	changes, err := w.changeRecord(rec, from, changeType)
	if err != nil {
		return err
	}
	positions, err := w.splitByPartition(rec, from)
	if err != nil {
		return err
	}

	for held, at := range positions {
		selected := changes
		if len(positions) > 1 {
			selected, err = columnar.SelectRows(changes, at)
			if err != nil {
				return err
			}
		}
		held.records = append(held.records, selected)
	}

	for _, col := range changes.Columns() {
		w.heldBytes += sizeOf(col.Data())
	}
	if w.heldBytes < maxHeldBytes {
		return nil
	}
	return w.flush(ctx)
}

// changeRecord returns rows with the columns of a change file.
func (w *changeWriter) changeRecord(rec arrow.Record, from schema.Schema, changeType string) (arrow.Record, error) {
	var cols []arrow.Array
	var fields []arrow.Field
	add := func(name string, col arrow.Array) {
		cols = append(cols, col)
		fields = append(fields, arrow.Field{Name: name, Type: col.DataType(), Nullable: true})
	}

	for _, f := range w.stored.Fields {
		col, err := columnAs(rec, from, f)
		if err != nil {
			return nil, err
		}
		add(f.Name, col)
	}

	types, err := columnar.Constant(typeField.Type, connectors.Text(changeType), int(rec.NumRows()))
	if err != nil {
		return nil, err
	}
	add(ColumnType, types)
	return array.NewRecord(arrow.NewSchema(fields, nil), cols, rec.NumRows()), nil
}

// splitByPartition returns the positions of the rows that belong to each partition of the version.
func (w *changeWriter) splitByPartition(rec arrow.Record, from schema.Schema) (map[*heldRows][]int32, error) {
	all := w.version.Schema()
	var fields []schema.Field
	var cols []arrow.Array
	for _, name := range w.version.Metadata.PartitionColumns {
		f := all.Fields[all.IndexFold(name)]
		col, err := columnAs(rec, from, f)
		if err != nil {
			return nil, err
		}
		fields = append(fields, f)
		cols = append(cols, col)
	}

	positions := map[*heldRows][]int32{}
	values, previous := make([]delta.PartitionValue, len(fields)), make([]delta.PartitionValue, len(fields))
	var held *heldRows
	for row := range int(rec.NumRows()) {
		for i := range fields {
			f := &fields[i]
			text, null, err := rows.FormatPartitionValue(columnar.ValueAt(cols[i], f.Type, row), f.Type)
			// The error means that the value of a deleted row does not fit a column that has become a partition column.
			values[i] = delta.PartitionValue{Name: columnar.PhysicalName(f, w.mapping), Value: text, Null: null || err != nil}
		}

		if held == nil || !slices.Equal(values, previous) {
			held = w.rowsOf(delta.NewPartition(slices.Clone(values)...))
			copy(previous, values)
		}
		positions[held] = append(positions[held], int32(row))
	}

	return positions, nil
}

func (w *changeWriter) rowsOf(p delta.Partition) *heldRows {
	if w.held[p.Key()] == nil {
		w.held[p.Key()] = &heldRows{partition: p}
	}
	return w.held[p.Key()]
}

// flush writes the rows that are held.
func (w *changeWriter) flush(ctx context.Context) error {
	for _, key := range slices.Sorted(maps.Keys(w.held)) {
		held := w.held[key]
		records := func(yield func(arrow.Record, error) bool) {
			for _, rec := range held.records {
				if !yield(rec, nil) {
					return
				}
			}
		}

		file, err := WriteFile(ctx, w.version, "cdc-"+uuid.New().String()+".parquet", w.stored, records,
			rows.WriteOptions{Partition: held.partition})
		if err != nil {
			return err
		}
		w.files = append(w.files, file)
	}

	clear(w.held)
	w.heldBytes = 0
	return nil
}

// columnAs returns the column of rec that has the name of a field, converted to its type. from is the schema of rec. Values are NULL if
// there is no such column, or if the type cannot hold them.
func columnAs(rec arrow.Record, from schema.Schema, to schema.Field) (arrow.Array, error) {
	at := from.IndexFold(to.Name)
	if at < 0 {
		return columnar.Constant(to.Type, connectors.NullValue(), int(rec.NumRows()))
	}
	col, was := rec.Column(at), from.Fields[at].Type
	if was.Equal(to.Type) {
		return col, nil
	}

	b := columnar.NewBuilder(schema.Schema{Fields: []schema.Field{{Name: to.Name, Type: to.Type, Nullable: true}}})
	for row := range col.Len() {
		if err := b.Append(0, convert(columnar.ValueAt(col, was, row), was, to.Type)); err != nil {
			return nil, err
		}
	}

	return b.NewRecord().Column(0), nil
}

// convert changes the type of a value by way of its text. It returns NULL if the value is nested or does not fit.
func convert(v connectors.Value, from, to schema.Type) connectors.Value {
	text, _, err := rows.FormatPartitionValue(v, from)
	if err != nil {
		return connectors.NullValue()
	}
	converted, err := rows.ParsePartitionValue(text, to, nil)
	if err != nil {
		return connectors.NullValue()
	}
	return converted
}

// sizeOf returns the bytes of memory that an array uses.
func sizeOf(data arrow.ArrayData) int {
	size := 0
	for _, b := range data.Buffers() {
		if b != nil {
			size += b.Len()
		}
	}

	for _, child := range data.Children() {
		size += sizeOf(child)
	}
	return size
}
