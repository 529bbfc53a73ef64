package parquet

import (
	"fmt"
	"io"
)

// Range is a part of a file.
type Range = struct{ Offset, Length int64 }

// RangesReader is an io.ReaderAt for which each call is expensive, and that can read many ranges in one. The bytes must not be changed.
type RangesReader interface {
	io.ReaderAt
	ReadRanges(ranges []Range) ([][]byte, error)
}

// RemoteReader is a RangesReader that may pay for each request, however few bytes it returns.
type RemoteReader interface {
	RangesReader
	Remote() bool
}

// page is an entry of an OffsetIndex: a data page with its header.
type page struct {
	Range
	firstRow, rows int64
}

// mismatch returns the error for a page that has another number of rows than its entry.
func (p page) mismatch(rows int) error {
	return fmt.Errorf("%w: a page has %d rows, the index of pages says %d", ErrCorrupt, rows, p.rows)
}

// maxIndex limits the size of an OffsetIndex that is read.
const maxIndex = 1 << 20

// writeIndexes writes an OffsetIndex for each column chunk, unless no chunk has several pages. Some readers refuse a file in which only
// some chunks have one.
func (f *FileWriter) writeIndexes() error {
	useful := false
	for _, g := range f.groups {
		for i := range g.columns {
			n := len(g.columns[i].pages)
			if n == 0 {
				return nil
			}
			useful = useful || n > 1
		}
	}

	if !useful {
		return nil
	}

	t := &thriftWriter{}
	for _, g := range f.groups {
		for i := range g.columns {
			c, from := &g.columns[i], len(t.b)
			offset, row := c.Offset+c.dictSize, int64(0)
			t.begin(0)
			t.list(1, tStruct, len(c.pages))

			for _, p := range c.pages {
				rows, size := p[0], p[1]
				t.begin(0)
				t.i64(1, offset)
				t.i32(2, int32(size))
				t.i64(3, row)
				t.end()
				offset, row = offset+int64(size), row+int64(rows)
			}

			t.end()
			c.index = Range{f.pos + int64(from), int64(len(t.b) - from)}
		}
	}

	return f.write(t.b)
}

// parseIndex returns the pages of a column, or nil if the index does not fit the chunk.
func parseIndex(b []byte, cc *ColumnChunk) []page {
	t := &thriftReader{b: b}
	var pages []page
	t.fields(func(id int16, typ byte) {
		if id != 1 || typ != tList {
			t.skip(typ)
			return
		}

		n, _ := t.list()
		pages = make([]page, 0, min(n, len(b)))
		for i := 0; i < n && t.err == nil; i++ {
			var p page
			t.fields(func(id int16, typ byte) {
				switch {
				case id == 1 && typ == tI64:
					p.Offset = t.i64()
				case id == 2 && typ == tI32:
					p.Length = int64(t.i32())
				case id == 3 && typ == tI64:
					p.firstRow = t.i64()
				default:
					t.skip(typ)
				}
			})
			pages = append(pages, p)
		}
	})

	end, endRow := cc.Offset+cc.Compressed, cc.rows
	for i := len(pages) - 1; i >= 0; i-- {
		p := &pages[i]
		if p.Length <= 0 || p.Offset != end-p.Length || p.Offset < cc.Offset || p.firstRow < 0 || p.firstRow >= endRow {
			return nil
		}
		p.rows, end, endRow = endRow-p.firstRow, p.Offset, p.firstRow
	}

	if t.err != nil || endRow != 0 || len(pages) == 0 {
		return nil
	}
	return pages
}

// Fetch reads what some new chunks of a file will need, all at once, if their reader is a RangesReader. wanted reports whether any of the
// rows from from up to, but not including, to will be read; nil: all. A chunk reads by itself what turns out to be missing.
func Fetch(chunks []*Chunk, wanted func(from, to int64) bool) error {
	if len(chunks) == 0 {
		return nil
	}

	r, ok := chunks[0].w.r.(RangesReader)
	if !ok {
		return nil
	}
	if wanted != nil {
		if err := fetchIndexes(r, chunks); err != nil {
			return err
		}
	}

	remote, ok := r.(RemoteReader)
	isRemote := ok && remote.Remote()

	var ranges []Range
	var owners []*Chunk
	for _, c := range chunks {
		for _, part := range c.needs(wanted, isRemote) {
			ranges, owners = append(ranges, part), append(owners, c)
		}
	}

	data, err := r.ReadRanges(ranges)
	if err != nil {
		return err
	}
	for i, c := range owners {
		c.w.fetched = append(c.w.fetched, piece{ranges[i].Offset, data[i]})
	}
	return nil
}

// fetchIndexes sets the pages of the chunks that have a usable index.
func fetchIndexes(r RangesReader, chunks []*Chunk) error {
	ranges := make([]Range, len(chunks))
	for i, c := range chunks {
		if c.leaf.MaxRep == 0 || c.meta.ordinaryRows > 0 { // Other writers may continue a list on the next page.
			ranges[i] = c.meta.index
		}
	}

	data, err := r.ReadRanges(ranges)
	if err != nil {
		return fmt.Errorf("read the index of pages: %w", err)
	}
	for i, c := range chunks {
		if len(data[i]) > 0 {
			c.pages = parseIndex(data[i], c.meta)
		}
	}

	return nil
}

// needs returns the first ranges that a new chunk reads, up to about DefaultBlock bytes.
//
// Remote small pages are fetched in spans of the size of an ordinary page. Single ones would take many more requests, and would rarely
// be found in a cache.
func (c *Chunk) needs(wanted func(from, to int64) bool, remote bool) []Range {
	w := &c.w
	if c.pages == nil {
		return []Range{{w.pos, min(w.end-w.pos, DefaultBlock)}}
	}

	var out []Range
	var total int64
	add := func(offset int64, last Range) {
		// The window looks at firstHeader bytes, even for a shorter page.
		end := min(last.Offset+max(last.Length, firstHeader), w.end)
		out = append(out, Range{offset, end - offset})
		total += end - offset
	}
	if dictionary := c.pages[0].Offset - w.pos; dictionary > 0 {
		add(w.pos, Range{w.pos, dictionary})
	}

	spanRows := int64(1)
	if remote && c.meta.ordinaryRows > 0 {
		spanRows = c.meta.ordinaryRows
		w.block = max(w.block, int(c.meta.Compressed/(c.meta.rows/spanRows+1))) // for the pages beyond DefaultBlock
	}

	for pages := c.pages; len(pages) > 0 && total < DefaultBlock; {
		n := 1
		for n < len(pages) && pages[n].firstRow-pages[0].firstRow < spanRows {
			n++
		}

		if last := pages[n-1]; wanted(pages[0].firstRow, last.firstRow+last.rows) {
			add(pages[0].Offset, last.Range)
		}
		pages = pages[n:]
	}

	return out
}

// indexed returns what the index says about the page that is next, if anything.
func (c *Chunk) indexed() (p page, ok bool) {
	for len(c.pages) > 0 && c.pages[0].Offset < c.w.pos {
		c.pages = c.pages[1:]
	}
	if len(c.pages) == 0 || c.pages[0].Offset != c.w.pos {
		return p, false
	}
	return c.pages[0], true
}

// piece is a part of a file that was read in advance.
type piece struct {
	offset int64
	data   []byte
}

// useFetched moves the window to a piece that has the next n bytes, and reports whether there is one.
func (w *window) useFetched(n int) bool {
	end := min(w.pos+int64(n), w.end)
	for len(w.fetched) > 0 && w.fetched[0].offset <= w.pos {
		p := w.fetched[0]
		w.fetched[0], w.fetched = piece{}, w.fetched[1:]
		if end <= p.offset+int64(len(p.data)) {
			w.buf, w.at, w.shared = p.data, int(w.pos-p.offset), true
			return true
		}
	}

	return false
}
