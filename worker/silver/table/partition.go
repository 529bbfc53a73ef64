package table

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// In a partitioned table (silver.partition.by), all rows of a file have the same values in the partition columns. The log has
// these values. The file repeats them, because Polars ignores the log's and Hive's name=value directories would put values into paths.
// Files of release 0.6 lack them. A row whose value changes moves to a file of its new partition within one commit.

// PartitionOf returns the partition of a file, or the zero Partition if the file is not in this version.
func (f *Files) PartitionOf(path string) delta.Partition {
	if a, ok := f.Snap.File(path); ok {
		return a.PartitionValues
	}
	return delta.Partition{}
}

// AddPartition puts the partition values of a file into rows that were read without a File.
func (f *Files) AddPartition(path string, b *columnar.Batch, target *schema.Schema) (err error) {
	if part := f.PartitionOf(path); part.Len() > 0 {
		b.Record, err = newFile(nil, part, f.Mapping()).complete(b.Record, target)
	}
	return err
}

// File is an open data file. Records read from it include the partition values from the log.
type File struct {
	*columnar.File
	mapping columnar.Mapping
	part    map[string]delta.PartitionValue // by physical name
}

func newFile(f *columnar.File, p delta.Partition, m columnar.Mapping) *File {
	out := &File{File: f, mapping: m, part: make(map[string]delta.PartitionValue, p.Len())}
	for v := range p.All() {
		out.part[v.Name] = v
	}
	return out
}

// Read is columnar.File.Read with the partition's values.
func (f *File) Read(ctx context.Context, o columnar.ReadOptions) iter.Seq2[columnar.Batch, error] {
	o.Mapping = f.mapping
	if len(f.part) == 0 {
		return f.File.Read(ctx, o)
	}

	return func(yield func(columnar.Batch, error) bool) {
		for b, err := range f.File.Read(ctx, o) {
			if err == nil {
				b.Record, err = f.complete(b.Record, o.Target)
			}
			if !yield(b, err) || err != nil {
				return
			}
		}
	}
}

// ReadRowsAt is columnar.File.ReadRowsAt with the partition's values.
func (f *File) ReadRowsAt(ctx context.Context, o columnar.ReadOptions, at []int64) (arrow.Record, error) {
	o.Mapping = f.mapping
	rec, err := f.File.ReadRowsAt(ctx, o, at)
	if err != nil || len(f.part) == 0 {
		return rec, err
	}
	return f.complete(rec, o.Target)
}

// complete puts the partition's values into a record.
func (f *File) complete(rec arrow.Record, target *schema.Schema) (arrow.Record, error) {
	cols := slices.Clone(rec.Columns())
	for i := range cols {
		k := target.Index(rec.ColumnName(i))
		if k < 0 {
			continue
		}
		c := &target.Fields[k]
		is, ok := f.part[columnar.PhysicalName(c, f.mapping)]
		if !ok {
			continue
		}

		v := connectors.NullValue()
		var err error
		if !is.Null {
			v, err = rows.ParsePartitionValue(is.Value, c.Type, nil)
			if err != nil {
				return nil, fmt.Errorf("column %s: %w", c.Name, err)
			}
		}

		cols[i], err = columnar.Constant(c.Type, v, int(rec.NumRows()))
		if err != nil {
			return nil, err
		}
	}

	return array.NewRecord(rec.Schema(), cols, rec.NumRows()), nil
}
