package bulk

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/record"
)

// This file distributes complete rows to one file for each partition of the table. An open file takes megabytes, so the rows of a
// partitioned table wait in memory, and its files are written one after the other.
//
// A *record* here is an Arrow batch of rows, not a Kafka record. Each row is assigned to its partition before write gets the record.

// Files are data files that exist only in memory, until the merge that commits them has called their Uploads.
type Files struct {
	// For is the version of the table whose columns the files have.
	For     *delta.Snapshot
	Parts   []compact.File
	Uploads []func(context.Context) error
}

const (
	// partitionBytes and spanBytes are about the memory that a partition's file and a span take besides their rows.
	partitionBytes, spanBytes = 8 << 10, 64
	// maxCompression limits the work for one commit: rows count with at least this fraction of their size, however well they compress.
	maxCompression = 8
	// expectedRows is a guess at the size of an unpartitioned file, which decides whether dictionaries are worthwhile.
	expectedRows = 1 << 18
)

// output has the rows of a Writer.
type output struct {
	files *table.Files
	// bytes is the size of the rows before they are encoded.
	bytes int64

	// whole is the one file of an unpartitioned table, or nil.
	whole *table.Writer

	partitionColumns []int                 // indexes in evolve.Columns.Source
	partitions       map[string]*partition // by key
	inBatch          []*partition          // those with pending rows
	// values and key describe the partition of the last row.
	values []delta.PartitionValue
	key    []byte
}

// partition has the rows for one file.
type partition struct {
	values delta.Partition
	spans  []span
	rows   int64
	// pending has the partition's rows in the next record.
	pending []columnar.Run
}

// span is a range of the rows in a record, which several partitions share.
type span struct {
	record   arrow.Record
	from, to int64
}

func newOutput(files *table.Files, columns *evolve.Columns) output {
	o := output{files: files, partitions: map[string]*partition{}}
	for _, name := range files.Snap.Metadata.PartitionColumns {
		i := columns.Named(name)
		field := &columns.Schema.Fields[columns.Source[i].At]
		o.partitionColumns = append(o.partitionColumns, i)
		o.values = append(o.values, delta.PartitionValue{Name: columnar.PhysicalName(field, files.Mapping())})
	}
	return o
}

func (o *output) isPartitioned() bool { return len(o.partitionColumns) > 0 }

// Bytes returns about how much memory the rows take, so that the caller can keep that within its limit (D9).
func (o *output) Bytes() int64 {
	if o.whole == nil {
		return o.bytes
	}
	return max(2*o.whole.Size(), o.bytes/maxCompression) // Finishing the file copies its pages.
}

// partitionOf returns the partition of a row. It returns nil if a value is invalid or NULL, since a merge may have to report that.
func (o *output) partitionOf(w *record.Writer, row *record.Row) *partition {
	o.key = o.key[:0]
	for k, column := range o.partitionColumns {
		text, isNull, err := rows.FormatPartitionValue(*w.Cell(row, column), w.Columns.Source[column].Type)
		if err != nil {
			return nil
		}
		if isNull {
			return nil
		}

		o.values[k].Value = text
		o.key = binary.AppendUvarint(o.key, uint64(len(text)))
		o.key = append(o.key, text...)
	}

	if known := o.partitions[string(o.key)]; known != nil {
		return known
	}

	values := slices.Clone(o.values)
	for k := range values {
		values[k].Value = strings.Clone(values[k].Value) // The memory of the batch is reused.
	}
	added := &partition{values: delta.NewPartition(values...)}
	o.partitions[string(o.key)] = added
	o.bytes += partitionBytes
	return added
}

// assign notes that row i of the next record belongs to a partition.
func (o *output) assign(i int, p *partition) {
	last := len(p.pending) - 1
	if last >= 0 && p.pending[last].To == i {
		p.pending[last].To++
		return
	}

	if last < 0 {
		o.inBatch = append(o.inBatch, p)
	}
	p.pending = append(p.pending, columnar.Run{From: i, To: i + 1})
}

// write takes rows with all columns of the table, and keeps no reference to them.
func (o *output) write(ctx context.Context, rec arrow.Record) (err error) {
	if o.isPartitioned() {
		return o.keepByPartition(rec)
	}

	if o.whole == nil {
		o.whole, err = o.create(ctx, delta.Partition{}, expectedRows)
		if err != nil {
			return err
		}
	}

	o.bytes += sizeOf(rec)
	return o.whole.Append(rec)
}

// keepByPartition copies a record so that each partition's rows are adjacent, and gives each partition its span of that copy.
func (o *output) keepByPartition(rec arrow.Record) error {
	order := []columnar.Run{{}} // Select does not copy a single run.
	for _, p := range o.inBatch {
		order = append(order, p.pending...)
	}
	sorted, err := columnar.Select(rec, order)
	if err != nil {
		return err
	}

	var from int64
	for _, p := range o.inBatch {
		n := int64(columnar.RunRows(p.pending))
		p.spans = append(p.spans, span{record: sorted, from: from, to: from + n})
		p.rows += n
		p.pending = p.pending[:0]
		from += n
	}

	o.bytes += sizeOf(sorted) + spanBytes*int64(len(o.inBatch))
	o.inBatch = o.inBatch[:0]
	return nil
}

// Finish returns the files, or nil if there are no rows.
func (o *output) Finish(ctx context.Context) (*Files, error) {
	out := &Files{For: o.files.Snap}
	if o.whole != nil {
		return out, out.add(o.whole)
	}
	if len(o.partitions) == 0 {
		return nil, nil
	}

	for _, key := range slices.Sorted(maps.Keys(o.partitions)) {
		if err := o.writePartition(ctx, o.partitions[key], out); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (o *output) writePartition(ctx context.Context, p *partition, out *Files) error {
	file, err := o.create(ctx, p.values, p.rows)
	if err != nil {
		return err
	}

	for _, s := range p.spans {
		if err := file.Append(s.record.NewSlice(s.from, s.to)); err != nil {
			return err
		}
	}
	return out.add(file)
}

// create begins a file. It stays in memory, so it needs no Abort.
func (o *output) create(ctx context.Context, values delta.Partition, expected int64) (*table.Writer, error) {
	// A committed file must never be replaced (D4). The same rows may be split differently next time, so the name is random.
	name := o.files.Name("part", []byte(rand.Text()), 0)
	return o.files.Create(context.WithoutCancel(ctx), name, o.files.Snap.Schema(), values, expected)
}

func (f *Files) add(file *table.Writer) error {
	add, upload, err := file.Finish()
	if err != nil {
		return err
	}

	f.Parts = append(f.Parts, compact.File{Add: add, Rows: add.Written.Rows})
	f.Uploads = append(f.Uploads, upload)
	return nil
}

// sizeOf returns the memory that the columns of a record refer to.
func sizeOf(rec arrow.Record) (bytes int64) {
	for _, column := range rec.Columns() {
		bytes += int64(column.Data().SizeInBytes())
	}
	return bytes
}
