package takeover

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	// rewriteBytes limits the memory of the unfinished files of one rewrite (D9).
	rewriteBytes = 24 << 20
	// columnBytes is about what a writer takes for each column before it has any rows.
	columnBytes = 1 << 10
)

// rewrite writes the rows of one file of the old table to files with the present columns and partitions. For example, a file from the time
// when the table was partitioned by month becomes at least one file for each of its days, if it is now partitioned by day.
type rewrite struct {
	lake    objstore.Bucket
	table   *oldTable
	from    original
	builder *columnar.Builder
	// open has the unfinished files by the keys of their partitions, and bytes is their memory.
	open  map[string]*newFile
	bytes int64
	adds  []*delta.Add
}

// newFile is a file that is being written in memory.
type newFile struct {
	partition delta.Partition
	writer    *columnar.Writer
	content   bytes.Buffer
	bytes     int64
}

// rewriteChecked is like copyChecked for a file that needs a rewrite.
func (c *copier) rewriteChecked(ctx context.Context, t *oldTable, o original) ([]*delta.Add, error) {
	r := &rewrite{lake: c.lake, table: t, from: o, builder: columnar.NewBuilder(t.iceberg.Stored), open: map[string]*newFile{}}
	// The reading finds the old file's columns by their field IDs, as Iceberg does, and converts the types that Delta lacks.
	if err := c.decode(ctx, o.content, o.reading.Target, func(b columnar.Batch) error { return r.add(ctx, b) }); err != nil {
		return nil, unreadable(o.URL, err)
	}
	return r.adds, c.checkCopy(ctx, t, o.File, r.adds)
}

// add writes the rows of a batch to the files of their partitions. The last batch finishes all files.
func (r *rewrite) add(ctx context.Context, b columnar.Batch) error {
	partitions, members := map[string]delta.Partition{}, map[string][]int{}
	for row := range b.Rows {
		partition, err := r.from.reading.Partition(b, row)
		if err != nil {
			return err
		}
		key := partition.Key()
		partitions[key] = partition
		members[key] = append(members[key], row)
	}

	for _, key := range slices.Sorted(maps.Keys(partitions)) {
		if err := r.write(partitions[key], b, members[key]); err != nil {
			return err
		}
		if err := r.finishDownTo(ctx, rewriteBytes); err != nil {
			return err
		}
	}

	if b.FirstRow+int64(b.Rows) == r.from.content.NumRows() {
		return r.finishDownTo(ctx, 0)
	}
	return nil
}

// write appends some rows of a batch to the file of their partition.
func (r *rewrite) write(partition delta.Partition, b columnar.Batch, members []int) error {
	columns := r.builder.Schema().Fields
	r.builder.Reset()
	for column := range columns {
		for _, row := range members {
			if err := r.builder.Append(column, r.from.reading.Value(b, column, row)); err != nil {
				return err
			}
		}
	}

	f, err := r.fileOf(partition)
	if err != nil {
		return err
	}
	if err := f.writer.Write(r.builder.View()); err != nil {
		return err
	}

	r.bytes -= f.bytes
	f.bytes = f.writer.Size() + f.writer.Overhead() + int64(len(columns))*columnBytes
	r.bytes += f.bytes
	return nil
}

func (r *rewrite) fileOf(partition delta.Partition) (f *newFile, err error) {
	if f := r.open[partition.Key()]; f != nil {
		return f, nil
	}

	f = &newFile{partition: partition}
	r.open[partition.Key()] = f
	f.writer, err = columnar.NewWriter(&f.content, r.builder.Schema(), columnar.WriterOptions{
		Compression: props.DefaultCodec,
		NoPacking:   true,
		Mapping:     columnar.MapName,
		StatsNever:  r.table.partitionBy,
	})
	return f, err
}

// finishDownTo finishes the largest files until the others take at most limit bytes. That frees the most memory with the fewest files.
// Later rows of a finished partition begin a new file.
func (r *rewrite) finishDownTo(ctx context.Context, limit int64) error {
	for r.bytes > limit {
		keys := slices.Sorted(maps.Keys(r.open))
		largest := slices.MaxFunc(keys, func(a, b string) int { return cmp.Compare(r.open[a].bytes, r.open[b].bytes) })
		if err := r.finish(ctx, r.open[largest]); err != nil {
			return err
		}
	}
	return nil
}

// finish stores a file. Its name follows from its content, so another attempt never replaces it with other rows (D4).
func (r *rewrite) finish(ctx context.Context, f *newFile) error {
	delete(r.open, f.partition.Key())
	r.bytes -= f.bytes
	stats, err := f.writer.Close()
	if err != nil {
		return err
	}

	content := f.content.Bytes()
	identity := fmt.Sprintf("%s %d %x", r.from.URL, len(r.adds), sha256.Sum256(content))
	add := newAdd(identity, f.partition, int64(len(content)), stats.JSON(true), lakeformat.PlainEncodings)
	r.adds = append(r.adds, add)
	return r.lake.Put(ctx, r.table.path+"/"+add.Path, content)
}
