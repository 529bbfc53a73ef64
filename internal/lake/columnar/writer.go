package columnar

import (
	"cmp"
	"fmt"
	"io"
	"strconv"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
)

// createdBy is the name of the writer in footers. Some readers parse it: name, "version", number.
const createdBy = "sluice version 1.0.0"

// DefaultRowGroupBytes is the default of WriterOptions.RowGroupBytes.
const DefaultRowGroupBytes = 128 << 20

// WriterOptions configure a Writer. Zero values select the defaults.
type WriterOptions struct {
	// Compression is snappy (default), zstd, gzip, lz4_raw or uncompressed.
	Compression string
	// RowGroupRows and RowGroupBytes (compressed) limit a row group. The defaults are 1 048 576 rows and 128 MiB.
	RowGroupRows, RowGroupBytes int64
	// StatsColumns is the number of leaf columns with statistics. The default is 32; a negative number means all.
	StatsColumns int
	// StatsNames, if not nil, selects the columns with statistics by name instead (delta.dataSkippingStatsColumns).
	StatsNames []string
	// StatsAlways are physical paths of further columns with statistics, such as those that the table is clustered by.
	StatsAlways [][]string
	// StatsNever names top-level columns that get no statistics and do not count towards StatsColumns, such as partition columns.
	StatsNever []string
	// Keys are the physical names of the top-level columns by which rows are looked up. Random text, bytes and longs get Bloom filters.
	Keys []string
	// Mapping selects physical names and field ids for the file.
	Mapping Mapping
	// Metadata is stored in the footer.
	Metadata map[string]string
	// PageRows and PageBytes limit a page; see parquet.WriterOptions.
	PageRows, PageBytes int
	// SmallPages, if not nil, is called with the first records of the file. It returns the rows of a page for the columns that
	// File.ReadRowsAt should read cheaply, by their names in the record. Pages get larger if they cost more than a few percent of space.
	SmallPages func(first arrow.Record) map[string]int
	// NoDictionary always writes plain values.
	NoDictionary bool
	// NoPacking avoids DELTA_BINARY_PACKED for integers and DELTA_BYTE_ARRAY for strings, which Spark before 3.3 cannot
	// read.
	NoPacking bool
	// ExpectedRows is the approximate number of rows in the file, or 0. With it, columns with many distinct values get
	// a dictionary if each of them will occur often.
	ExpectedRows int64
	// Buffers provides memory until Close, for writers that write one file after another; nil: none.
	Buffers *Buffers
	// Parallel is the number of columns of a record that are encoded concurrently, by goroutines that end with Write. 0
	// means one.
	Parallel int
}

// Buffers is memory that a Writer passes to the next one. Only one Writer uses it at a time.
type Buffers struct{ parquet parquet.Buffers }

func (b *Buffers) pages() *parquet.Buffers {
	if b == nil {
		return nil
	}
	return &b.parquet
}

// maxSlice limits the rows that are converted to levels at once, and so the memory for that.
const maxSlice = 1 << 16

// longRow is the size of the texts from which a row is long. Readers know only the mean size of the rows in a row group, so a group ends
// as soon as its long rows fill a batch.
const longRow = 4 << 10

// Writer writes records to one Parquet file. It is owned by one goroutine.
type Writer struct {
	schema   schema.Schema
	opts     WriterOptions
	root     *parquet.Node
	w        *parquet.FileWriter
	shred    shredder
	keys     keySamples
	rows     int64 // rows in the row group
	texts    int64 // bytes of their texts
	long     int64 // the part of texts that came in records of long rows
	total    int64
	err      error
	repeated []int // see RepeatFirst
}

// NewWriter starts a file. s has logical names. Columns of type void are not written.
func NewWriter(w io.Writer, s schema.Schema, opts WriterOptions) (*Writer, error) {
	codec, err := parquet.ParseCodec(opts.Compression)
	if err != nil {
		return nil, err
	}
	if opts.RowGroupRows <= 0 {
		opts.RowGroupRows = 1 << 20
	}
	if opts.RowGroupBytes <= 0 {
		opts.RowGroupBytes = DefaultRowGroupBytes
	}

	if opts.StatsColumns == 0 {
		opts.StatsColumns = DefaultStatsColumns
	}

	root, err := fileSchema(s, opts.Mapping)
	if err != nil {
		return nil, err
	}

	keys := keySamples{}
	fw, err := parquet.NewFileWriter(w, root, parquet.WriterOptions{
		Codec:        codec,
		CreatedBy:    createdBy,
		KeyValue:     opts.Metadata,
		PageRows:     opts.PageRows,
		PageBytes:    opts.PageBytes,
		NoDictionary: opts.NoDictionary,
		NoPacking:    opts.NoPacking,
		ExpectedRows: min(opts.ExpectedRows, opts.RowGroupRows),
		Buffers:      opts.Buffers.pages(),
		Keys:         keys,
	})
	if err != nil {
		return nil, err
	}

	keys.add(root, opts.Keys) // Only now do the leaves have their indexes.
	return &Writer{
		schema: s,
		opts:   opts,
		root:   root,
		w:      fw,
		keys:   keys,
		shred:  shredder{w: fw, parallel: opts.Parallel, stats: newStatsTree(s, &opts)},
	}, nil
}

// Write appends the rows of a record, which has the columns of the schema in the same order. After an error all further
// calls return it.
func (w *Writer) Write(rec arrow.Record) error { return w.WriteWith(rec, nil) }

// WriteWith is like Write, but in the string columns whose indexes are in same, all rows have the given text. That is much faster than
// an array that repeats it. The record should have nulls in these columns.
func (w *Writer) WriteWith(rec arrow.Record, same map[int]string) error {
	if w.err != nil {
		return w.err
	}
	w.shred.same, w.shred.first = same, nil

	if w.repeated != nil {
		w.shred.first = map[int]arrow.Array{}
		for _, col := range w.repeated {
			w.shred.first[col] = array.NewSlice(rec.Column(col), 0, 1)
		}
		w.repeated = nil
	}

	if int(rec.NumCols()) != len(w.schema.Fields) {
		return fmt.Errorf("%w: record of %d columns, the file has %d", ErrType, rec.NumCols(), len(w.schema.Fields))
	}

	if w.opts.SmallPages != nil && w.total < DefaultBatchRows {
		w.choosePages(rec)
	}

	for from := int64(0); from < rec.NumRows(); {
		n := min(rec.NumRows()-from, maxSlice, w.opts.RowGroupRows-w.rows, w.keys.room(w.rows))
		part := rec
		if n < rec.NumRows() {
			part = rec.NewSlice(from, from+n)
		}
		w.err = w.shred.record(part, w.schema.Fields, w.root)
		if w.err != nil {
			return w.err
		}

		from += n
		w.rows += n
		w.total += n
		w.w.AdaptPages(w.total)

		texts := textBytes(part)
		w.texts += texts
		if texts > n*max(longRow, 64*part.NumCols()) {
			w.long += texts
		}

		for _, text := range same {
			w.texts += n * int64(len(text))
		}
		if w.rows >= w.opts.RowGroupRows || w.w.Buffered() >= w.opts.RowGroupBytes || w.long >= BatchBytes || w.swells() || w.keys.full(w.rows) {
			w.err = w.flush()
			if w.err != nil {
				return w.err
			}
		}
	}

	return nil
}

// choosePages gives small pages to the columns for which the options ask for them.
func (w *Writer) choosePages(rec arrow.Record) {
	wanted := w.opts.SmallPages(rec)
	if len(wanted) == 0 {
		return
	}

	physical := map[string]int{}
	for i := range w.schema.Fields {
		physical[PhysicalName(&w.schema.Fields[i], w.opts.Mapping)] = wanted[rec.ColumnName(i)]
	}
	w.w.UseSmallPages(physical)
}

// RepeatFirst says that in the next record the first value of a column, which is not null, stands for all rows.
func (w *Writer) RepeatFirst(col int) { w.repeated = append(w.repeated, col) }

// swells reports whether the row group has long texts that repeat. Many readers ignore how large they are when they are read,
// so only the end of the row group limits their batches.
func (w *Writer) swells() bool {
	return w.texts >= 32<<20 && w.texts > w.rows*longRow && w.texts > 16*w.w.Buffered()
}

// textBytes returns the size of the strings and binaries in the top-level columns of a record.
func textBytes(rec arrow.Record) (n int64) {
	for _, c := range rec.Columns() {
		if a, ok := c.(interface{ ValueBytes() []byte }); ok && c.Len() > 0 {
			n += int64(len(a.ValueBytes()))
		}
	}
	return n
}

func (w *Writer) flush() error {
	if w.rows == 0 {
		return nil
	}
	err := w.w.FlushRowGroup(w.rows)
	w.rows = 0
	w.texts = 0
	w.long = 0
	return err
}

// Adopt appends the rows of o as they are encoded, and ends it. written is its output so far. o must have the same options and columns;
// further columns at its end are left out.
func (w *Writer) Adopt(o *Writer, written []byte) error {
	w.err = cmp.Or(w.err, o.err, w.flush())
	if w.err == nil {
		w.err = w.w.Adopt(o.w, written, o.rows)
		w.total += o.total
		w.shred.stats.adopt(o.shred.stats)
	}
	return w.err
}

// Rows returns the number of rows written so far.
func (w *Writer) Rows() int64 { return w.total }

// Size returns approximately how many bytes the file has so far.
func (w *Writer) Size() int64 { return w.w.Size() + w.w.Buffered() }

// Close writes the rest and returns the statistics of the file. It does not close the underlying writer. If a write
// failed, it returns that error again.
func (w *Writer) Close() (FileStats, error) {
	if w.err != nil {
		return FileStats{}, w.err
	}
	w.err = w.flush()
	if w.err != nil {
		return FileStats{}, w.err
	}

	w.err = w.w.Close()
	if w.err != nil {
		return FileStats{}, w.err
	}
	w.err = fmt.Errorf("file of %s rows is closed", strconv.FormatInt(w.total, 10))
	return FileStats{NumRecords: w.total, Columns: w.shred.stats.collect(w.w)}, nil
}
