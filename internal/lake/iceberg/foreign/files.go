package foreign

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// This file turns the manifests of an Iceberg table into a list of files for a Delta table. A *leaf* is a column or a member of a struct
// with one plain value in each row. A column has a *substitute* if Delta lacks its type, so that its values must be converted.

// rewriteAdvice is the fix for files that do not fit their table.
const rewriteAdvice = "compact the table first, as with Spark's rewrite_data_files and the option rewrite-all"

// File is a data file, with what its add action in a Delta table needs.
type File struct {
	URL        string
	Size, Rows int64
	Partition  delta.Partition
	Stats      string
	// Values has the number of values that are not NULL in each of the table's first Leaves, by its statistics, or else Uncounted.
	Values []int64

	// spansPartitions means that it was written with other partitions, so that Partition is not known.
	spansPartitions bool
	// constants has the values of its identity partitions, by the index of their column. The file itself may lack these columns.
	constants map[int]connectors.Value
}

// Uncounted stands for a number that the statistics of a file do not have.
const Uncounted = -1

// Files returns the data files of the current snapshot. read returns the content of a manifest or of their list.
func (t *Table) Files(ctx context.Context, read func(ctx context.Context, url string) ([]byte, error)) (files []File, _ error) {
	current := t.Current()
	if current == nil {
		return nil, nil
	}

	each := func(url string, f func(record) error) error {
		content, err := read(ctx, url)
		if err != nil {
			return err
		}
		return eachRecord(content, f)
	}

	err := each(current.ManifestList, func(manifest record) error {
		spec := t.spec(int(field[int64](manifest, "partition_spec_id")))
		return each(field[string](manifest, "manifest_path"), func(entry record) error {
			if field[int64](entry, "status") == statusDeleted {
				return nil
			}
			file, err := t.fileOf(field[record](entry, "data_file"), spec)
			files = append(files, file)
			return err
		})
	})
	return files, err
}

// fileOf translates the data_file record of a manifest entry. spec has the partition fields with which the file was written.
func (t *Table) fileOf(r record, spec []specField) (File, error) {
	f := File{URL: field[string](r, "file_path"), Size: field[int64](r, "file_size_in_bytes"), Rows: field[int64](r, "record_count")}
	partition := field[record](r, "partition").values
	switch format := field[string](r, "file_format"); {
	case field[int64](r, "content") != 0:
		return f, unsupportedf("it has delete files, such as %s: %s, and then run rewrite_position_delete_files", f.URL, rewriteAdvice)
	case !strings.EqualFold(format, "parquet"):
		return f, unsupportedf("%s is in the format %s: set write.format.default=parquet, and %s", f.URL, format, rewriteAdvice)
	case len(partition) != len(spec):
		return f, unsupportedf("%s was written with partitions that the table no longer describes: %s", f.URL, rewriteAdvice)
	}

	f.Stats = columnar.FileStats{NumRecords: f.Rows, Columns: t.statsOf(r)}.JSON(true)
	f.Values = t.valuesOf(r)
	f.constants = t.constantsOf(spec, partition)

	// The file's partition is known only if its spec has every present partition field. A file that was written by month(at) may span many
	// partitions of day(at).
	var values []connectors.Value
	for _, p := range t.partitions {
		i := slices.IndexFunc(spec, func(old specField) bool { return old.SourceID == p.SourceID && old.Transform == p.Transform })
		if i < 0 || partAt(t.parts, p.source.Indexes).substitute != nil {
			f.spansPartitions = true
			return f, t.checkEmptyPartitions(&f, r, spec)
		}
		values = append(values, partitionValue(p.Transform, partition[i], p.column.Type))
	}

	var err error
	f.Partition, err = t.partitionWith(f.URL, values)
	return f, err
}

// checkEmptyPartitions refuses a file that spans partitions if its manifest entry shows an empty text in a partition column. The rewrite
// would find that too, but only after the old writer has been stopped.
func (t *Table) checkEmptyPartitions(f *File, entry record, spec []specField) error {
	values, lower := field[record](entry, "partition").values, byField(entry, "lower_bounds")
	for _, p := range t.partitions {
		hasOnlyNulls := f.Values[slices.Index(t.leafIDs, p.SourceID)] == 0
		if p.source.Type.Kind != schema.String || hasOnlyNulls {
			continue
		}

		// Bounds and truncate partitions may shorten a text, but never to nothing.
		hasEmpty := lower[p.SourceID] == ""
		for i, old := range spec {
			hasEmpty = hasEmpty || (old.SourceID == p.SourceID && values[i] == "")
		}
		if hasEmpty {
			return emptyPartition(f.URL, p.column.Name)
		}
	}

	return nil
}

func emptyPartition(url, column string) error {
	return unsupportedf("%s has rows with an empty %s, which Delta would read as NULL: with the old table's engine, give those rows another "+
		"value or drop that partition field", url, column)
}

// partitionWith returns the partition of some rows in a file, given a value for each of PartitionBy.
func (t *Table) partitionWith(url string, values []connectors.Value) (delta.Partition, error) {
	var texts []delta.PartitionValue
	for i, v := range values {
		column := &t.partitions[i].column
		text, isNull, err := rows.FormatPartitionValue(v, column.Type)
		if err != nil {
			return delta.Partition{}, unsupportedf("%s: %v: drop the partition field %s", url, err, column.Name)
		}
		if isNull && v.State == connectors.Present {
			return delta.Partition{}, emptyPartition(url, column.Name)
		}

		texts = append(texts, delta.PartitionValue{Name: columnar.PhysicalName(column, columnar.MapName), Value: text, Null: isNull})
	}

	return delta.NewPartition(texts...), nil
}

// constantsOf returns File.constants for a file's spec and its values.
func (t *Table) constantsOf(spec []specField, values []any) map[int]connectors.Value {
	constants := map[int]connectors.Value{}
	for i, f := range spec {
		column := slices.IndexFunc(t.parts, func(p part) bool { return p.id == f.SourceID })
		if f.Transform == identity && column >= 0 {
			constants[column] = t.parts[column].convert(partitionValue(identity, values[i], t.Stored.Fields[column].Type))
		}
	}
	return constants
}

// valuesOf returns File.Values. Writers differ in whether they count the member of a NULL struct, but each does the same in both metrics.
func (t *Table) valuesOf(file record) []int64 {
	all, nulls := byField(file, "value_counts"), byField(file, "null_value_counts")
	for _, column := range t.parts {
		all[column.id] = field[int64](file, "record_count")
	}

	values := slices.Repeat([]int64{Uncounted}, len(t.leafIDs))
	for i, id := range t.leafIDs {
		count, hasCount := all[id].(int64)
		nullCount, hasNulls := nulls[id].(int64)
		if hasCount && hasNulls && nullCount >= 0 {
			values[i] = count - nullCount
		}
	}

	return values
}

// partitionValue returns the value of a partition column of type t. Iceberg counts periods from 1970, so the year 54 becomes 2024, the
// month 13 becomes 1971-02, and the hour 25 becomes 1970-01-02-01.
func partitionValue(transform string, value any, t schema.Type) connectors.Value {
	switch v := value.(type) {
	case bool:
		return connectors.Bool(v)
	case float64:
		out := connectors.Float(v)
		out.Kind = t.Kind
		return out
	case string:
		if t.Kind == schema.Decimal {
			return connectors.Dec(v, t.Scale)
		}
		if t.Kind == schema.Binary {
			return connectors.Bytes(v)
		}
		return connectors.Text(v)
	case int64:
		switch transform {
		case "year":
			v += 1970
		case "month":
			return connectors.Text(time.Date(1970, time.January+time.Month(v), 1, 0, 0, 0, 0, time.UTC).Format("2006-01"))
		case "hour":
			return connectors.Text(time.Unix(v*3600, 0).UTC().Format("2006-01-02-15"))
		}
		return connectors.Int(t.Kind, v)
	}

	return connectors.NullValue()
}

// statsOf returns the statistics of a file for its first columns that are not nested, except those that partition the table.
func (t *Table) statsOf(file record) (stats []columnar.ColumnStats) {
	nulls, lower, upper := byField(file, "null_value_counts"), byField(file, "lower_bounds"), byField(file, "upper_bounds")
	for i := range t.Columns.Fields {
		f := &t.Columns.Fields[i]
		id, _ := columnar.ColumnID(f)
		count, isCounted := nulls[id].(int64)
		if !isCounted || f.Type.Kind >= schema.Array || slices.Contains(t.PartitionBy, f.Name) || len(stats) == columnar.DefaultStatsColumns {
			continue
		}

		stats = append(stats, columnar.ColumnStats{
			Name:      columnar.PhysicalName(f, columnar.MapName),
			Type:      f.Type,
			NullCount: count,
			Min:       boundOf(lower[id], f.Type),
			Max:       boundOf(upper[id], f.Type),
		})
	}

	return stats
}

// byField returns a metric of a file by the IDs of its fields.
func byField(file record, metric string) map[int32]any {
	values := map[int32]any{}
	for _, item := range field[[]any](file, metric) {
		pair, _ := item.(record)
		values[int32(field[int64](pair, "key"))] = pair.get("value")
	}
	return values
}

// boundOf decodes Iceberg's single-value serialization. Floats get no bounds, since those of Iceberg leave out NaN.
func boundOf(bound any, t schema.Type) connectors.Value {
	text, isKnown := bound.(string)
	isNumber := slices.Contains([]schema.Kind{schema.Integer, schema.Long, schema.Date, schema.Timestamp, schema.TimestampNTZ}, t.Kind)
	switch {
	case isKnown && t.Kind == schema.String:
		return connectors.Text(text)
	case text != "" && t.Kind == schema.Decimal:
		return connectors.Dec(text, t.Scale)
	case isNumber && len(text) == 4: // also a long that was an int when the file was written
		return connectors.Int(t.Kind, int64(int32(binary.LittleEndian.Uint32([]byte(text)))))
	case isNumber && len(text) == 8:
		return connectors.Int(t.Kind, int64(binary.LittleEndian.Uint64([]byte(text))))
	}

	return connectors.Value{}
}
