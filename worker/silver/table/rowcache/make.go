package rowcache

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// A file is downloaded in requests of downloadBytes, up to maxDownloads at a time.
	downloadBytes, maxDownloads = 4 << 20, 4
	// smallFileBytes is the size up to which merges read a file whole, so that it is usually still in memory.
	smallFileBytes = 256 << 10
	// Rows are decoded in batches of about batchBytes, from reads of columnBytes, and written in steps of writeBytes.
	batchBytes, columnBytes, writeBytes = 256 << 10, 16 << 10, 256 << 10
)

// makeCopy copies a data file with the columns of a version.
func (c *Cache) makeCopy(ctx context.Context, snap *delta.Snapshot, add *delta.Add) (*fileCopy, error) {
	file, err := c.createFile()
	if err != nil {
		return nil, err
	}

	made := &fileCopy{file: file}
	if err := guard.Do(func() error { return c.fill(ctx, snap, add, made) }); err != nil {
		file.close()
		return nil, err
	}
	return made, nil
}

// fill writes the rows of a data file into its copy. It first downloads a large file to the disk, because reading all columns side by side
// would take either many requests or the memory for a whole row group.
func (c *Cache) fill(ctx context.Context, snap *delta.Snapshot, add *delta.Add, into *fileCopy) error {
	if add.Size <= smallFileBytes {
		file, err := rows.OpenFile(ctx, snap.Table(), add)
		if err != nil {
			return err
		}
		return c.convert(ctx, snap, file, into)
	}

	download, err := c.createFile()
	if err != nil {
		return err
	}
	defer download.close()

	if err := c.download(ctx, snap.Table(), add, download); err != nil {
		return err
	}
	file, err := columnar.OpenFile(ctx, download, download.size)
	if err != nil {
		return err
	}
	return c.convert(ctx, snap, file, into)
}

// download does not sync the file, which is usually deleted before the system would write it.
func (c *Cache) download(ctx context.Context, table *delta.Table, add *delta.Add, into *diskFile) error {
	key, err := table.ObjectKey(add.Path)
	if err != nil {
		return err
	}
	if _, err := into.grow(add.Size); err != nil {
		return err
	}

	step := min(downloadBytes, c.bufferBytes()/maxDownloads+1)
	memory := min(add.Size, maxDownloads*step)
	c.options.Parts.SetAside(memory)
	defer c.options.Parts.SetAside(-memory)

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var offsets []int64
	for offset := int64(0); offset < add.Size; offset += step {
		offsets = append(offsets, offset)
	}

	errs := guard.Each(offsets, maxDownloads, func(offset int64) error {
		if ctx.Err() != nil {
			return nil
		}

		err := downloadRange(ctx, table.Bucket(), key, offset, min(add.Size-offset, step), into)
		if err != nil {
			fail(err)
		}
		return err
	})
	return cmp.Or(context.Cause(ctx), cmp.Or(errs...))
}

func downloadRange(ctx context.Context, from objstore.Bucket, key string, offset, length int64, into *diskFile) error {
	data, err := from.ReadRange(ctx, key, offset, length)
	if err != nil {
		return err
	}
	if int64(len(data)) != length {
		return fmt.Errorf("%s is shorter than the log states", key)
	}

	_, err = into.WriteAt(data, offset)
	return err
}

// fits reports whether there is memory to convert a file.
func (c *Cache) fits(l *Layout) bool { return l.conversionBytes() <= c.bufferBytes() }

// convert fills a copy with the rows of a Parquet file.
func (c *Cache) convert(ctx context.Context, snap *delta.Snapshot, file *columnar.File, into *fileCopy) (err error) {
	into.layout = LayoutOf(file.Meta())
	if !c.fits(into.layout) {
		return errNoMemory
	}
	c.options.Parts.SetAside(into.layout.conversionBytes())
	defer c.options.Parts.SetAside(-into.layout.conversionBytes())

	columns := snap.Schema()
	options := columnar.ReadOptions{Target: &columns, Block: columnBytes, BatchRows: int(max(batchBytes/into.layout.largestRow(), 1))}
	options.Mapping, err = rows.MappingOf(snap.Metadata)
	if err != nil {
		return err
	}
	for i := range columns.Fields {
		into.signatures = append(into.signatures, signature(&columns.Fields[i], options.Mapping))
	}

	writer, err := newBlockWriter(into)
	if err != nil {
		return err
	}

	for batch, err := range file.Read(ctx, options) {
		if err != nil {
			return err
		}

		encoder := rowEncoder(batch.Record)
		for row := range batch.Rows {
			if err := writer.add(&encoder, row); err != nil {
				return err
			}
		}
	}

	if writer.added != into.layout.rows {
		return errors.New("the row groups of the file do not add up to its number of rows")
	}
	return nil
}

// blockWriter writes the rows of a copy. It has written everything once it has the last row.
type blockWriter struct {
	*fileCopy
	blockRows, added int64
	rows             []byte // of the current block
	// blocks and offsets are not written yet. The first of these offsets is that of block number written.
	blocks, offsets []byte
	written         int64
}

func newBlockWriter(into *fileCopy) (*blockWriter, error) {
	w := &blockWriter{fileCopy: into, blockRows: into.layout.blockRows()}
	blocks := (into.layout.rows + w.blockRows - 1) / w.blockRows
	_, err := into.file.grow((blocks + 1) * offsetBytes)
	return w, err
}

func (w *blockWriter) add(from *encoder, row int) error {
	w.rows = from.appendValue(w.rows, row)
	w.added++
	if len(w.rows) > maxBlockBytes {
		return errLargeRows
	}

	isLast := w.added == w.layout.rows
	if isLast || w.added%w.blockRows == 0 {
		w.endBlock()
	}
	if isLast || len(w.blocks) >= writeBytes {
		return w.flush()
	}
	return nil
}

func (w *blockWriter) endBlock() {
	w.appendOffset()

	start := len(w.blocks)
	w.blocks = slices.Grow(w.blocks, checksumBytes+s2.MaxEncodedLen(len(w.rows)))
	//nolint:staticcheck // S2 is deprecated, but its successor would be one more library.
	compressed := s2.Encode(w.blocks[start+checksumBytes:cap(w.blocks)], w.rows)
	w.blocks = binary.LittleEndian.AppendUint32(w.blocks, checksum((w.added-1)/w.blockRows, compressed))
	w.blocks = w.blocks[:len(w.blocks)+len(compressed)]
	w.rows = w.rows[:0]
}

// appendOffset notes where the next block will begin.
func (w *blockWriter) appendOffset() {
	w.offsets = binary.LittleEndian.AppendUint64(w.offsets, uint64(w.file.size)+uint64(len(w.blocks)))
}

func (w *blockWriter) flush() error {
	blocks := int64(len(w.offsets) / offsetBytes)
	w.appendOffset()
	if _, err := w.file.WriteAt(w.offsets, w.written*offsetBytes); err != nil {
		return err
	}
	if err := w.file.append(w.blocks); err != nil {
		return err
	}

	w.written += blocks
	w.blocks, w.offsets = w.blocks[:0], w.offsets[:0]
	return nil
}
