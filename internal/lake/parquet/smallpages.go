package parquet

import (
	"cmp"
	"maps"
	"slices"
)

// To read one row, a reader decompresses a page of each column. A file whose rows are read singly therefore has *small pages*, of which
// several take the place of an *ordinary* one.

const (
	// smallRowBytes limits a small page to this many bytes, before compression, for each row that it may have.
	smallRowBytes = 64
	// minPageBytes is the size of the values below which a page is not worth its header.
	minPageBytes = 2 << 10

	// pageOverhead is about the size of a page's header and of its entry in the index.
	pageOverhead = 36
	// maxGrowth is the share of a file that small pages may cost.
	maxGrowth = 0.07

	// smallPagesKey marks the footer of a file with small pages. It only affects how many bytes a reader fetches at once.
	smallPagesKey = "small_pages"
)

// pageSizer adapts the size of a column's small pages. A codec finds repetitions only within a page, so similar documents can take several
// times the space in small ones. In a trial, the first pages are therefore also compressed together.
type pageSizer struct {
	limit int // the rows of a small page; 0 for ordinary pages
	tried bool
	loss  float64 // the bytes for each row that small pages have cost in the trial

	// These describe the pages of the current trial.
	levels, values []byte
	rows, packed   int
}

// UseSmallPages makes single rows cheaper to read from here on. rows has the rows of a page for some top-level columns. It does not affect
// those that have small pages already.
func (f *FileWriter) UseSmallPages(rows map[string]int) {
	marked := map[string]string{smallPagesKey: "1"}
	maps.Copy(marked, f.opts.KeyValue)
	f.opts.KeyValue = marked

	for _, c := range f.columns {
		c.sizer.limit = cmp.Or(c.sizer.limit, rows[c.leaf.path()[0]])
	}
}

// AdaptPages enlarges the small pages that cost the most space, until the others add only a few percent to the file. All columns must have
// the given number of rows.
func (f *FileWriter) AdaptPages(rows int64) {
	size := f.pos
	loss := 0.0
	for _, c := range f.columns {
		size += c.pages.size
		loss += c.sizer.loss
	}

	for loss*float64(rows) > maxGrowth*float64(size) {
		worst := slices.MaxFunc(f.columns, func(a, b *ColumnWriter) int { return cmp.Compare(a.sizer.loss, b.sizer.loss) })
		loss -= worst.sizer.loss
		worst.sizer = pageSizer{limit: min(3*worst.sizer.limit, f.opts.PageRows)}
	}
}

// pageRoom returns how many rows and bytes may be added before pageIsFull must be asked.
func (c *ColumnWriter) pageRoom() (rows, bytes int) {
	rows = c.opts.PageRows - c.rows
	bytes = c.opts.PageBytes - c.size()
	if c.sizer.limit == 0 {
		return rows, bytes
	}
	return min(rows, c.sizer.limit-c.rows%c.sizer.limit), min(bytes, c.sizer.limit*smallRowBytes-len(c.plain))
}

func (c *ColumnWriter) pageIsFull() bool {
	if c.rows >= c.opts.PageRows || c.size() >= c.opts.PageBytes {
		return true
	}

	limit := c.sizer.limit
	if limit == 0 {
		return false
	}

	size := len(c.plain)
	if len(c.idx) > 0 && c.dictPresent >= dictTrial { // An earlier page would keep a dictionary that fails its trial.
		size = len(c.idx) * int(widthOf(c.dict.n-1)) / 8
	}
	return size >= limit*smallRowBytes || (c.rows >= limit && size >= minPageBytes)
}

// tryPageSize adds the current page, which was compressed to packed bytes, to the trial. That ends when it fills an ordinary page.
func (c *ColumnWriter) tryPageSize(levels, values []byte, packed int) error {
	s := &c.sizer
	isOrdinary := c.rows >= c.opts.PageRows || len(values) >= c.opts.PageBytes
	if s.limit == 0 || s.tried || isOrdinary || c.codec == Uncompressed {
		return nil
	}

	// The first page is left out, so that small files allocate nothing.
	if len(c.written) == 1 {
		return nil
	}
	if s.values == nil {
		s.values = Raw[byte](min(len(values)*c.opts.PageRows/c.rows, c.opts.PageBytes) + len(values))
	}

	s.levels = append(s.levels, levels...)
	s.values = append(s.values, values...)
	s.rows += c.rows
	s.packed += packed + pageOverhead
	if s.rows < c.opts.PageRows && len(s.values) < c.opts.PageBytes {
		return nil
	}

	together, err := compress(c.codec, c.work.packed[:0], append(s.values, s.levels...))
	if err != nil {
		return err
	}
	c.work.packed = together

	loss := s.packed - len(together) - pageOverhead
	*s = pageSizer{limit: s.limit, tried: true, loss: float64(loss) / float64(s.rows)}
	return nil
}

// ordinaryPage returns the default limits of a page in a file with some leaves.
func ordinaryPage(leaves int) (rows, bytes int) {
	share := max(allPagesBytes/max(leaves, 1), 4<<10)
	return min(share/2, 20_000), min(share, 1<<20) // Even a null takes a byte for its level, in a slice that doubles.
}

// ordinaryRows returns about how many rows an ordinary page of a chunk would have, or 0 if its pages are ordinary.
func (m *Meta) ordinaryRows(cc *ColumnChunk) int64 {
	if m.KeyValue[smallPagesKey] == "" {
		return 0
	}

	rows, bytes := ordinaryPage(len(m.Leaves))
	rowBytes := max(cc.Uncompressed/max(cc.rows, 1), 1)
	return min(int64(rows), int64(bytes)/rowBytes+1)
}
