package parquet

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"sluice.io/sluice/internal/lake/parquet/bloom"
)

// WriterOptions configure a FileWriter. Zero values select the defaults.
type WriterOptions struct {
	Codec Codec
	// PageRows and PageBytes (before compression) limit a page. The defaults are 20 000 rows and 1 MiB, or less with many columns.
	PageRows, PageBytes int
	// NoDictionary always writes plain values.
	NoDictionary bool
	// NoPacking writes values without dictionary as PLAIN, for readers that know no other encoding. Otherwise a page of
	// integers becomes DELTA_BINARY_PACKED if that is smaller, and strings become DELTA_BYTE_ARRAY if that is no larger
	// than compressing them.
	NoPacking bool
	// ExpectedRows is the approximate number of rows in a row group, or 0. With it, columns with many distinct values
	// get a dictionary if each of them will occur often.
	ExpectedRows int64
	CreatedBy    string
	KeyValue     map[string]string
	// Buffers provides memory that is reused by writers that write one file after another; nil: none.
	Buffers *Buffers
	// Keys has a sample for each key column, by the index of its leaf. The writer fills it, and adds a Bloom filter to each row group in
	// which the keys are random.
	Keys map[int]*bloom.Sample
}

// Buffers is memory that a FileWriter passes to the next one with similar columns. Only one writer uses it at a time:
// NewFileWriter takes it, and Close returns it. If a writer fails, the memory is lost.
type Buffers struct{ columns []*ColumnWriter }

// maxKept limits the size of a buffer that Buffers keeps.
const maxKept = 8 << 20

// Size returns approximately how many bytes are kept.
func (b *Buffers) Size() int64 {
	n := 0
	for _, k := range b.columns {
		if k == nil {
			continue
		}
		n += cap(k.page) + 4*cap(k.idx) + cap(k.levels.Reps) + cap(k.pages.first)
		if d := k.spare; d != nil {
			n += cap(d.plain) + 4*(cap(d.starts)+cap(d.slots)+cap(d.hashes))
		}
	}

	return int64(n)
}

// take returns what the i'th column's writer left; nil: nothing.
func (b *Buffers) take(i int) *ColumnWriter {
	if b == nil || i >= len(b.columns) {
		return nil
	}
	out := b.columns[i]
	b.columns[i] = nil
	return out
}

func (b *Buffers) give(i int, c *ColumnWriter) {
	if b == nil {
		return
	}
	for i >= len(b.columns) {
		b.columns = append(b.columns, nil)
	}
	b.columns[i] = c
	c.empty()
}

// FileWriter writes a file, one row group after the other. Nothing of a row group is written before FlushRowGroup. It
// is owned by one goroutine.
type FileWriter struct {
	w       io.Writer
	opts    WriterOptions
	root    *Node
	leaves  []*Node
	columns []*ColumnWriter
	pos     int64
	groups  []writtenGroup
	rows    int64
	total   []Stats
	err     error
}

type writtenGroup struct {
	rows, uncompressed, compressed int64
	columns                        []writtenColumn
}

type writtenColumn struct {
	ColumnChunk
	encodings []Encoding
	dictSize  int64
	pages     [][2]int // rows and bytes of each data page
	filter    bloom.Filter
}

// allPagesBytes limits the pages of all columns together, since a writer and a reader hold one page of each.
const allPagesBytes = 16 << 20

// NewFileWriter starts a file with the schema root, for which it calls Finish.
func NewFileWriter(w io.Writer, root *Node, opts WriterOptions) (*FileWriter, error) {
	leaves, err := Finish(root)
	if err != nil {
		return nil, err
	}

	pageRows, pageBytes := ordinaryPage(len(leaves))
	if opts.PageRows <= 0 {
		opts.PageRows = pageRows
	}
	if opts.PageBytes <= 0 {
		opts.PageBytes = pageBytes
	}

	f := &FileWriter{
		w:       w,
		opts:    opts,
		root:    root,
		leaves:  leaves,
		columns: make([]*ColumnWriter, len(leaves)),
		total:   make([]Stats, len(leaves)),
	}

	for i, l := range leaves {
		f.columns[i] = newColumnWriter(l, &f.opts, opts.Buffers.take(i))
	}
	return f, f.write([]byte(magic))
}

// Column returns the writer of a leaf.
func (f *FileWriter) Column(i int) *ColumnWriter { return f.columns[i] }

// Buffered returns approximately how many bytes the current row group takes.
func (f *FileWriter) Buffered() int64 {
	var n int64
	for _, c := range f.columns {
		n += c.buffered()
	}
	return n
}

// Stats returns the statistics of a column over all flushed row groups.
func (f *FileWriter) Stats(i int) *Stats { return &f.total[i] }

// Size returns the number of bytes written.
func (f *FileWriter) Size() int64 { return f.pos }

func (f *FileWriter) write(b []byte) error {
	if f.err != nil {
		return f.err
	}

	n, err := f.w.Write(b)
	f.pos += int64(n)
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	f.err = err
	return err
}

// FlushRowGroup writes the current row group, which has the given number of rows.
func (f *FileWriter) FlushRowGroup(rows int64) error {
	if f.err != nil {
		return f.err
	}

	g := writtenGroup{rows: rows, columns: make([]writtenColumn, 0, len(f.columns))}
	for i, c := range f.columns {
		dict, pages, cc, encodings, err := c.finish()
		if err != nil {
			f.err = fmt.Errorf("column %s: %w", f.leaves[i].Path(), err)
			return f.err
		}
		cc.Offset = f.pos

		filter, err := c.finishFilter(dict, pages, cc)
		if err != nil {
			f.err = err
			return f.err
		}

		for _, blocks := range [...][][]byte{dict, pages} {
			for _, b := range blocks {
				if err := f.write(b); err != nil {
					return err
				}
			}
		}

		g.columns = append(g.columns, writtenColumn{cc, encodings, sizeOf(dict), c.written, filter})
		c.written = nil
		g.uncompressed += cc.Uncompressed
		g.compressed += cc.Compressed
		f.total[i].Merge(&c.chunk)
		c.reset()
	}

	f.groups = append(f.groups, g)
	f.rows += rows
	return nil
}

// Adopt appends the row groups of o and ends it. written is its output so far, and rows the size of its current row group. o must have
// the same columns, and may have more after them. f must have no current row group.
func (f *FileWriter) Adopt(o *FileWriter, written []byte, rows int64) error {
	own := f.columns
	for _, g := range o.groups {
		adopted := writtenGroup{rows: g.rows}
		for _, c := range g.columns[:len(own)] {
			data := written[c.Offset : c.Offset+c.Compressed]
			c.Offset = f.pos
			if err := f.write(data); err != nil {
				return err
			}
			adopted.columns = append(adopted.columns, c)
			adopted.uncompressed += c.Uncompressed
			adopted.compressed += c.Compressed
		}

		f.groups = append(f.groups, adopted)
		f.rows += g.rows
	}

	for i := range own {
		f.total[i].Merge(&o.total[i])
	}

	if rows > 0 {
		f.columns = o.columns[:len(own)]
		err := f.FlushRowGroup(rows)
		f.columns = own
		if err != nil {
			return err
		}
	}

	for i, c := range o.columns {
		o.opts.Buffers.give(i, c)
	}
	o.columns = nil
	return nil
}

// leafBytes is about how many bytes a footer has for a leaf, in the schema and in each row group.
const leafBytes = 80

// Close writes the footer. It does not close the underlying writer.
func (f *FileWriter) Close() error {
	if f.err != nil {
		return f.err
	}
	if err := f.writeFilters(); err != nil {
		return err
	}
	if err := f.writeIndexes(); err != nil {
		return err
	}

	t := &thriftWriter{b: make([]byte, 0, (1+len(f.groups))*len(f.leaves)*leafBytes)}
	t.i32(1, 1)
	t.list(2, tStruct, countNodes(f.root))
	writeNode(t, f.root, true)
	t.i64(3, f.rows)
	t.list(4, tStruct, len(f.groups))
	for i := range f.groups {
		f.writeGroup(t, &f.groups[i], i)
	}

	if len(f.opts.KeyValue) > 0 {
		keys := make([]string, 0, len(f.opts.KeyValue))
		for k := range f.opts.KeyValue {
			keys = append(keys, k)
		}
		slices.Sort(keys)
		t.list(5, tStruct, len(keys))

		for _, k := range keys {
			t.begin(0)
			t.string(1, k)
			t.string(2, f.opts.KeyValue[k])
			t.end()
		}
	}

	if f.opts.CreatedBy != "" {
		t.string(6, f.opts.CreatedBy)
	}
	t.list(7, tStruct, len(f.leaves))

	for range f.leaves {
		t.begin(0)
		t.begin(1)
		t.end()
		t.end()
	}

	t.b = append(t.b, 0)
	t.b = binary.LittleEndian.AppendUint32(t.b, uint32(len(t.b)))
	if err := f.write(append(t.b, magic...)); err != nil {
		return err
	}

	for i, c := range f.columns {
		f.opts.Buffers.give(i, c)
	}
	f.columns = nil
	return nil
}

// minSwelling is how much a column chunk must grow by decoding before the footer reports its decoded size.
const minSwelling = 16 << 10

func (f *FileWriter) writeGroup(t *thriftWriter, g *writtenGroup, ordinal int) {
	t.begin(0)
	t.list(1, tStruct, len(g.columns))

	for i := range g.columns {
		c := &g.columns[i]
		t.begin(0)
		t.i64(2, c.Offset)
		t.begin(3)
		t.i32(1, int32(f.leaves[i].Type))
		t.list(2, tI32, len(c.encodings))

		for _, e := range c.encodings {
			t.b = binary.AppendVarint(t.b, int64(e))
		}
		path := f.leaves[i].path()
		t.list(3, tBinary, len(path))
		for _, p := range path {
			t.elemString(p)
		}

		t.i32(4, int32(c.Codec))
		t.i64(5, c.NumValues)
		t.i64(6, c.Uncompressed)
		t.i64(7, c.Compressed)
		t.i64(9, c.Offset+c.dictSize)
		if c.dictSize > 0 {
			t.i64(11, c.Offset)
		}

		t.begin(12)
		t.i64(3, c.NullCount)
		if c.Min != nil && c.Max != nil {
			t.bytes(5, c.Max)
			t.bytes(6, c.Min)
		}

		t.end()
		if c.filter != nil {
			t.i64(14, c.BloomFilter.Offset)
			t.i32(15, int32(c.BloomFilter.Length))
		}

		if c.unencoded > c.Uncompressed+minSwelling {
			t.begin(16) // SizeStatistics
			t.i64(1, c.unencoded)
			t.end()
		}

		t.end()
		if c.index.Length > 0 {
			t.i64(4, c.index.Offset)
			t.i32(5, int32(c.index.Length))
		}
		t.end()
	}

	t.i64(2, g.uncompressed)
	t.i64(3, g.rows)
	if len(g.columns) > 0 {
		t.i64(5, g.columns[0].Offset)
	}
	t.i64(6, g.compressed)
	t.field(7, tI16)
	t.b = binary.AppendVarint(t.b, int64(int16(ordinal)))
	t.end()
}

func countNodes(n *Node) int {
	k := 1
	for _, c := range n.Children {
		k += countNodes(c)
	}
	return k
}

func writeNode(t *thriftWriter, n *Node, root bool) {
	t.begin(0)
	if n.IsLeaf() {
		t.i32(1, int32(n.Type))
		if n.Type == FixedLenByteArray {
			t.i32(2, n.TypeLength)
		}
	}

	t.i32(3, int32(n.Rep))
	t.string(4, n.Name)
	if !n.IsLeaf() {
		t.i32(5, int32(len(n.Children)))
	}
	if c, ok := converted(n); ok {
		t.i32(6, c)
	}

	if n.Logical == LogicalDecimal {
		t.i32(7, n.Scale)
		t.i32(8, n.Precision)
	}
	if n.HasFieldID {
		t.i32(9, n.FieldID)
	}
	if !root {
		writeLogical(t, n)
	}

	t.end()
	for _, c := range n.Children {
		writeNode(t, c, false)
	}
}

func converted(n *Node) (int32, bool) {
	switch n.Logical {
	case LogicalString:
		return 0, true
	case LogicalMap:
		return 1, true
	case LogicalList:
		return 3, true
	case LogicalDecimal:
		return 5, true
	case LogicalDate:
		return 6, true
	case LogicalTimestamp:
		// The converted type is for moments in UTC, so local timestamps have none.
		if n.UTC && n.Unit == Micros {
			return 10, true
		}
	case LogicalInt:
		switch n.BitWidth {
		case 8:
			return 15, true
		case 16:
			return 16, true
		}
	}

	return 0, false
}

func writeLogical(t *thriftWriter, n *Node) {
	empty := func(id int16) {
		t.begin(10)
		t.begin(id)
		t.end()
		t.end()
	}

	switch n.Logical {
	case LogicalString:
		empty(1)
	case LogicalMap:
		empty(2)
	case LogicalList:
		empty(3)
	case LogicalDate:
		empty(6)
	case LogicalNull:
		empty(11)
	case LogicalDecimal:
		t.begin(10)
		t.begin(5)
		t.i32(1, n.Scale)
		t.i32(2, n.Precision)
		t.end()
		t.end()
	case LogicalTimestamp:
		t.begin(10)
		t.begin(8)
		t.bool(1, n.UTC)
		t.begin(2)
		t.begin(int16(n.Unit) + 1)
		t.end()
		t.end()
		t.end()
		t.end()
	case LogicalInt:
		t.begin(10)
		t.begin(10)
		t.i8(1, n.BitWidth)
		t.bool(2, n.Signed)
		t.end()
		t.end()
	}
}
