package rows

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/resource"
)

// WriteOptions configure WriteFile. Zero values select the table's properties, or else the defaults.
type WriteOptions struct {
	// Partition has the partition values of the file, by physical name.
	Partition delta.Partition
	// WithPartitionColumns allows the records to have the partition columns too, which must hold the values of Partition.
	WithPartitionColumns bool
	// Compression overrides delta.parquet.compression.codec. The default is snappy.
	Compression string
	// RowGroupRows and RowGroupBytes limit a row group; see columnar.WriterOptions.
	RowGroupRows, RowGroupBytes int64
	// Tags are stored in the add action, beside one that says which encodings the file may have.
	Tags map[string]string
	// NoDictionary always writes plain values.
	NoDictionary bool
	// RowIDs are the two columns of Snapshot.RowIDColumns, if the records have them after those of the table. They get
	// no statistics.
	RowIDs []schema.Field
	// Originals, if set, are files of the table whose live rows are exactly the records. If their pages can be recompressed, the
	// records are not read.
	Originals []*delta.Add
}

// writerOptions combines the options with the table's properties.
func writerOptions(s *delta.Snapshot, columns schema.Schema, o WriteOptions) (columnar.WriterOptions, error) {
	w, err := FileOptions(s, columns)
	w.Compression = cmp.Or(o.Compression, w.Compression)
	w.RowGroupRows, w.RowGroupBytes = o.RowGroupRows, o.RowGroupBytes
	w.NoDictionary = o.NoDictionary
	w.Parallel = resource.Cores()
	return w, err
}

// tableFields returns the table's own fields for the columns of a file: with their metadata and nullability.
func tableFields(s *delta.Snapshot, sc schema.Schema, withPartitionColumns bool) (schema.Schema, error) {
	all := s.Schema()
	var out schema.Schema
	for _, f := range sc.Fields {
		i := all.Index(f.Name)
		if i < 0 {
			i = all.IndexFold(f.Name)
		}
		if i < 0 {
			return out, fmt.Errorf("table %s has no column %q", s.Table().URL(), f.Name)
		}

		if isPartitionColumn(s, f.Name) && !withPartitionColumns {
			return out, fmt.Errorf("column %q partitions table %s: its value belongs in the options, not in the file", f.Name, s.Table().URL())
		}

		if !all.Fields[i].Type.Equal(f.Type) {
			return out, fmt.Errorf("column %q is %s, in table %s it is %s", f.Name, f.Type, s.Table().URL(), all.Fields[i].Type)
		}
		out.Fields = append(out.Fields, all.Fields[i])
	}

	return out, nil
}

func isPartitionColumn(s *delta.Snapshot, name string) bool {
	return slices.ContainsFunc(s.Metadata.PartitionColumns, func(p string) bool { return strings.EqualFold(p, name) })
}

// WriteFile writes records to a new data file of the snapshot's table and returns the add action for it, with
// statistics. name is relative to the table's folder. sc is the schema of the records: columns of the table, usually without the
// partition columns; a missing column is null in all rows. If WriteFile fails, it leaves no file.
//
// Names must never be used again, except by a writer that repeats its work after a crash (D4): it may write the same
// rows under the same name.
func WriteFile(ctx context.Context, s *delta.Snapshot, name string, sc schema.Schema, recs iter.Seq2[arrow.Record, error],
	o WriteOptions) (delta.Add, error) {
	fields, err := tableFields(s, sc, o.WithPartitionColumns)
	if err != nil {
		return delta.Add{}, err
	}
	w, err := writerOptions(s, fields, o)
	if err != nil {
		return delta.Add{}, err
	}

	all := schema.Schema{Fields: slices.Concat(fields.Fields, o.RowIDs)}
	if numbered, ok := WithFixedIDs(s); ok {
		for i, f := range fields.Fields {
			all.Fields[i] = numbered.Fields[numbered.Index(f.Name)]
		}
		w.Mapping = columnar.MapName
	}

	size, stats, err := writeObject(ctx, s, name, all, recs, o.Originals, w)
	if err != nil {
		return delta.Add{}, fmt.Errorf("write data file %s of table %s: %w", name, s.Table().URL(), err)
	}

	stats.Columns = slices.DeleteFunc(stats.Columns, func(c columnar.ColumnStats) bool {
		return slices.ContainsFunc(o.RowIDs, func(f schema.Field) bool { return f.Name == c.Name })
	})

	tags := lakeformat.WrittenEncodings(w.NoPacking).TagsWithKeys(w.Keys)
	maps.Copy(tags, o.Tags)

	// The commit compares the columns that readers of Delta take from the file.
	fields.Fields = slices.DeleteFunc(fields.Fields, func(f schema.Field) bool { return isPartitionColumn(s, f.Name) })
	return delta.Add{
		Path:             EncodePath(name),
		PartitionValues:  o.Partition,
		Size:             size,
		ModificationTime: time.Now().UnixMilli(),
		DataChange:       true,
		Stats:            stats.JSON(s.Protocol.Has(delta.FeatureDeletionVectors)),
		Tags:             tags,
		Written:          &delta.Written{Size: size, Rows: stats.NumRecords, Schema: fields, RowIDs: len(o.RowIDs) > 0},
	}, nil
}

// writeObject streams a file to the table's folder.
func writeObject(ctx context.Context, s *delta.Snapshot, name string, fields schema.Schema, recs iter.Seq2[arrow.Record, error],
	originals []*delta.Add, o columnar.WriterOptions) (size int64, stats columnar.FileStats, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	sink, err := s.Table().Bucket().Create(ctx, joinKey(s.Table().Path(), name))
	if err != nil {
		return 0, stats, err
	}

	c := &counter{w: sink}
	abort := func(err error) (int64, columnar.FileStats, error) {
		cancel() // keeps the object from appearing
		_ = sink.Close()
		return 0, stats, err
	}

	fields, o = derivedid.ForFile(s.Metadata.Configuration, fields, o)
	w, err := columnar.NewWriter(c, fields, o)
	if err != nil {
		return abort(err)
	}

	recompressed, err := recompress(ctx, s, originals, w)
	if err == nil && !recompressed {
		err = writeRecords(w, recs)
	}
	if err != nil {
		return abort(err)
	}

	stats, err = w.Close()
	if err != nil {
		return abort(err)
	}
	if err := sink.Close(); err != nil {
		return 0, stats, err
	}
	return c.n, stats, nil
}

func writeRecords(w *columnar.Writer, recs iter.Seq2[arrow.Record, error]) error {
	for rec, err := range recs {
		if err != nil {
			return err
		}
		if err := w.Write(rec); err != nil {
			return err
		}
	}

	return nil
}

type counter struct {
	w io.Writer
	n int64
}

// Write implements io.Writer.
func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

func joinKey(dir, name string) string {
	if dir == "" {
		return name
	}
	return dir + "/" + name
}

// EncodePath returns the path of an add action for a file name: a URI that is percent-encoded once (DESIGN.md of
// package delta, Paths).
func EncodePath(name string) string {
	parts := strings.Split(name, "/")
	for i, p := range parts {
		parts[i] = url.PathEscape(p)
	}
	return strings.Join(parts, "/")
}

// PartitionFolder returns the folder of a partition in Hive's form, k=v/k=v, with a slash at the end. It returns ""
// without partition columns, with column mapping, and if a value is too long for the name of a folder. By the protocol
// the values are in the log and folders are only a convention. But Polars 2.1 takes them from the folders, so either
// all files of a table should have them or none. (If the path in the log has an escape, for a space or other special
// characters, Polars also returns rows that deletion vectors have deleted.)
func PartitionFolder(m *delta.Metadata, p delta.Partition) string {
	mapping, err := MappingOf(m)
	if err != nil || mapping != columnar.MapNone {
		return "" // physical names mean nothing to people
	}

	var b strings.Builder
	for _, name := range m.PartitionColumns {
		v, null, ok := p.Get(name)
		if !ok {
			continue
		}

		folder := hiveEscape(name) + "=__HIVE_DEFAULT_PARTITION__"
		if !null {
			folder = hiveEscape(name) + "=" + hiveEscape(v)
		}
		if len(folder) > 255 { // limit of file systems, in bytes
			return ""
		}
		b.WriteString(folder)
		b.WriteByte('/')
	}

	return b.String()
}

// hiveEscape escapes the characters that Hive escapes in partition folders.
func hiveEscape(s string) string {
	const special = "\"#%'*/:=?\\{[]^"
	var b strings.Builder
	for i := range len(s) {
		c := s[i]
		if c < 0x20 || c == 0x7f || strings.IndexByte(special, c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
			continue
		}
		b.WriteByte(c)
	}

	return b.String()
}
