package parquet

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// DefaultBlock is the number of bytes that a Chunk reads at once. It holds most column chunks completely, so that one
// request to an object store is enough.
const DefaultBlock = 16 << 20

// Chunk reads the column of one row group in order. It is owned by one goroutine.
type Chunk struct {
	leaf  *Node
	meta  *ColumnChunk
	codec Codec
	w     window
	pages []page // those that are left, if the index was read
	// level entries left in the chunk, according to its metadata; at most that many once a page of a repeating column is skipped
	left int64

	dict    *Vector
	vals    values
	pageBuf []byte
	pool    *Pool
	life    *Lease // memory that is needed while the chunk is read

	// the current page
	entries  int // level entries left in the page
	flatDefs hybrid
	allDef   bool    // the column is required
	defs     []uint8 // levels left in the page of a repeating column
	reps     []uint8
	scratch  []uint8
}

// NewChunk opens a column chunk. block limits what is read at once (0: DefaultBlock), but a larger page is read
// completely. pool, which may be nil, provides memory, and gets it back with Close.
func NewChunk(r io.ReaderAt, leaf *Node, cc *ColumnChunk, block int, pool *Pool) *Chunk {
	if block <= 0 {
		block = DefaultBlock
	}

	life := pool.Lease()
	return &Chunk{
		leaf:  leaf,
		meta:  cc,
		codec: cc.Codec,
		left:  cc.NumValues,
		pool:  pool,
		life:  life,
		w:     window{r: r, pos: cc.Offset, end: cc.Offset + cc.Compressed, block: block, mem: life},
		vals:  values{typ: leaf.Type, length: int(leaf.TypeLength)},
	}
}

// Close returns the memory to the pool. Values that were read remain valid.
func (c *Chunk) Close() {
	c.life.Done()
	if c.vals.lent {
		c.pageBuf = nil
	}
	c.pool.put(c.pageBuf)
	*c = Chunk{leaf: c.leaf}
}

// fail adds the position to an error.
func (c *Chunk) fail(err error) error {
	return &placeError{c.leaf.Path(), c.w.pos, err}
}

// placeError is an error at an offset of the file.
type placeError struct {
	column string
	at     int64
	err    error
}

func (e *placeError) Error() string {
	return fmt.Sprintf("column %s at byte %d: %v", e.column, e.at, e.err)
}
func (e *placeError) Unwrap() error { return e.err }

// Place returns the offset in the file at which an error of this package occurred, if it is known.
func Place(err error) (int64, bool) {
	if p, ok := errors.AsType[*placeError](err); ok {
		return p.at, true
	}
	return 0, false
}

// Read appends the next rows to v. It is an error if there are fewer rows.
func (c *Chunk) Read(v *Vector, rows int) error {
	if c.leaf.MaxRep > 0 {
		return c.readNested(v, rows)
	}
	if v.N == 0 {
		v.rows = max(v.rows, rows)
	}

	for rows > 0 {
		if c.entries == 0 {
			if err := c.nextPage(false, 0); err != nil {
				return c.fail(err)
			}
		}

		n := min(rows, c.entries)
		if err := c.readFlat(v, n); err != nil {
			return c.fail(err)
		}
		c.entries -= n
		rows -= n
	}

	return nil
}

func (c *Chunk) readFlat(v *Vector, n int) error {
	if c.allDef {
		v.addFull(n, c.leaf.MaxDef)
		return c.readValues(v, n)
	}

	for n > 0 {
		// Usually there are long runs of present values, which need no levels.
		k, level, err := c.flatDefs.same(n)
		if err != nil {
			return err
		}

		if k > 0 && level == c.leaf.MaxDef {
			c.flatDefs.run -= k
			v.addFull(k, c.leaf.MaxDef)
			if err := c.readValues(v, k); err != nil {
				return err
			}
			n -= k
			continue
		}

		if k == 0 {
			k = min(c.flatDefs.packed, n)
		}
		at := v.openDefs(k, c.leaf.MaxDef)
		if err := c.flatDefs.u8s(v.Defs[at:]); err != nil {
			return err
		}

		v.N += k
		present, err := countLevel(v.Defs[at:], c.leaf.MaxDef)
		if err != nil {
			return err
		}
		if present > 0 {
			if err := c.vals.read(v, present); err != nil {
				return err
			}
		}
		n -= k
	}

	return nil
}

// readValues reads values that are present. If they refer to the page, the page is freed together with them.
func (c *Chunk) readValues(v *Vector, n int) error {
	err := c.vals.read(v, n)
	if c.vals.lent && v.mem != nil {
		v.mem.adopt(c.pageBuf)
		c.pageBuf, c.vals.lent = nil, false
	}
	return err
}

// addFull adds n entries with the highest level.
func (v *Vector) addFull(n int, level uint8) {
	if v.Defs != nil {
		at := v.openDefs(n, level)
		fill(v.Defs[at:], level)
	}
	v.N += n
}

// openDefs makes room for n more levels and returns the index of the first. It fills in the levels that were left out
// so far.
func (v *Vector) openDefs(n int, level uint8) int {
	if v.Defs == nil {
		v.Defs = RawIn[uint8](v.mem, max(2*v.N, v.N+n, min(v.rows, maxReserve), 64))[:v.N]
		fill(v.Defs, level)
	}

	at := len(v.Defs)
	if cap(v.Defs)-at < n {
		v.Defs = append(RawIn[uint8](v.mem, 2*at+n), v.Defs...)
	}
	v.Defs = v.Defs[:at+n]
	return at
}

// readNested reads complete rows of a repeating column, up to the entry that starts the row after them.
func (c *Chunk) readNested(v *Vector, rows int) error {
	began := 0
	for {
		if c.entries == 0 {
			if began == rows && (c.left == 0 || c.pages != nil) { // With an index, no row continues on the next page.
				return nil
			}
			if c.left == 0 {
				return c.fail(fmt.Errorf("%w: the column has fewer rows than its row group", ErrCorrupt))
			}

			if err := c.nextPage(false, 0); err != nil {
				return c.fail(err)
			}
			continue
		}

		n := 0
		for n < len(c.reps) {
			if c.reps[n] == 0 {
				if began == rows {
					break
				}
				began++
			} else if began == 0 {
				return c.fail(fmt.Errorf("%w: the column begins inside a row", ErrCorrupt))
			}
			n++
		}

		if n > 0 {
			present, err := countLevel(c.defs[:n], c.leaf.MaxDef)
			if err != nil {
				return c.fail(err)
			}

			v.Defs = append(v.Defs, c.defs[:n]...)
			v.Reps = append(v.Reps, c.reps[:n]...)
			v.N += n
			if err := c.vals.read(v, present); err != nil {
				return c.fail(err)
			}
			c.defs, c.reps = c.defs[n:], c.reps[n:]
			c.entries -= n
		}

		if len(c.reps) > 0 {
			return nil
		}
	}
}

// Skip skips rows. Pages that consist of skipped rows only are not read, unless the column repeats and has no index.
func (c *Chunk) Skip(rows int) error {
	if c.leaf.MaxRep > 0 && c.pages == nil {
		return c.passNested(rows)
	}

	for rows > 0 {
		if c.entries == 0 {
			if err := c.nextPage(true, rows); err != nil {
				return c.fail(err)
			}
			if c.entries < 0 { // skipped
				rows += c.entries
				c.entries = 0
				continue
			}
		}

		if c.leaf.MaxRep > 0 {
			n := min(rows, max(c.rowsInPage(), 1))
			if err := c.passNested(n); err != nil {
				return err
			}
			rows -= n
			continue
		}

		n := min(rows, c.entries, 4096)
		if err := c.passFlat(n); err != nil {
			return c.fail(err)
		}
		c.entries -= n
		rows -= n
	}

	return nil
}

// rowsInPage returns the number of rows that begin in the rest of the current page.
func (c *Chunk) rowsInPage() int {
	if c.leaf.MaxRep == 0 {
		return c.entries
	}
	return bytes.Count(c.reps, []byte{0})
}

// passNested skips rows of a repeating column by reading them.
func (c *Chunk) passNested(rows int) error {
	var waste Vector
	for rows > 0 {
		n := min(rows, 4096)
		waste.Reset(nil)
		if err := c.readNested(&waste, n); err != nil {
			return err
		}
		rows -= n
	}

	return nil
}

// passFlat skips n entries of the current page, which are at most 4096.
func (c *Chunk) passFlat(n int) error {
	if c.allDef {
		return c.vals.pass(n)
	}

	present := 0
	for n > 0 {
		k, level, err := c.flatDefs.same(n)
		if err != nil {
			return err
		}

		if k > 0 && level == c.leaf.MaxDef {
			c.flatDefs.run -= k
			present += k
			n -= k
			continue
		}

		var levels [256]uint8
		if k == 0 {
			k = min(c.flatDefs.packed, n)
		}
		k = min(k, len(levels))
		if err := c.flatDefs.u8s(levels[:k]); err != nil {
			return err
		}

		has, err := countLevel(levels[:k], c.leaf.MaxDef)
		if err != nil {
			return err
		}
		present += has
		n -= k
	}

	if present == 0 {
		return nil
	}
	return c.vals.pass(present)
}

// nextPage opens the next data page. If skip is set, a page of at most rows entries is skipped, and entries is the
// negative of their number.
func (c *Chunk) nextPage(skip bool, rows int) error {
	for {
		if c.left <= 0 {
			return fmt.Errorf("%w: the column has fewer values than its row group has rows", ErrCorrupt)
		}
		p, indexed := c.indexed()
		if indexed && skip && p.rows <= int64(rows) {
			c.left, c.entries = c.left-p.rows, -int(p.rows)
			c.w.skip(int(p.Length))
			return nil
		}

		h, ok, err := c.w.header()
		if err != nil {
			return err
		}
		if !ok {
			return fmt.Errorf("%w: the column's pages end %d values too soon", ErrCorrupt, c.left)
		}

		switch h.kind {
		case pageDictionary:
			if err := c.readDictionary(h); err != nil {
				return err
			}
			c.w.skip(h.compressed)
			continue
		case pageData, pageDataV2:
		default: // index pages and unknown ones
			c.w.skip(h.compressed)
			continue
		}

		if int64(h.values) > c.left {
			return fmt.Errorf("%w: pages hold more values than the chunk", ErrCorrupt)
		}
		if indexed && int64(h.values) < p.rows {
			return p.mismatch(h.values)
		}
		if h.values == 0 {
			c.w.skip(h.compressed)
			continue
		}

		c.left -= int64(h.values)
		if skip && c.leaf.MaxRep == 0 && h.values <= rows {
			c.entries = -h.values
			c.w.skip(h.compressed)
			return nil
		}

		b, err := c.w.body(h)
		if err != nil {
			return err
		}
		if h.kind == pageData {
			err = c.openV1(h, b)
		} else {
			err = c.openV2(h, b)
		}

		if err != nil {
			return err
		}
		c.w.skip(h.compressed)
		c.entries = h.values
		if indexed && int64(c.rowsInPage()) != p.rows {
			return p.mismatch(c.rowsInPage())
		}
		return nil
	}
}

func (c *Chunk) readDictionary(h pageHeader) error {
	if c.dict != nil {
		return fmt.Errorf("%w: second dictionary", ErrCorrupt)
	}
	if h.encoding != Plain && h.encoding != PlainDictionary {
		return fmt.Errorf("%w: dictionary in encoding %d", ErrUnsupported, h.encoding)
	}

	b, err := c.w.body(h)
	if err != nil {
		return err
	}
	var room []byte
	if c.life != nil && c.codec != Uncompressed && h.uncompressed <= maxPageRoom {
		room = RawIn[byte](c.life, h.uncompressed+slack)
	}

	b, err = decompress(c.codec, room, b, h.uncompressed)
	if err != nil {
		return err
	}
	if h.values > 8*len(b) { // a value takes at least one bit
		return fmt.Errorf("%w: dictionary of %d values in %d bytes", ErrCorrupt, h.values, len(b))
	}

	d := values{typ: c.vals.typ, length: c.vals.length}
	if err := d.open(Plain, b, h.values, nil); err != nil {
		return err
	}

	dict := &Vector{mem: c.life}
	if d.typ == ByteArray {
		dict.openOffs(0)
	}
	if err := d.read(dict, h.values); err != nil {
		return err
	}
	c.dict = dict
	return nil
}

// maxPageRoom is the size up to which the header of a page is trusted before the page has been read. All writers use
// smaller pages.
const maxPageRoom = 4 << 20

// keep returns a copy of page bytes that stays valid while the page is read, since the memory of the window moves.
func (c *Chunk) keep(codec Codec, b []byte, size int) ([]byte, error) {
	if c.vals.lent {
		c.pageBuf = nil
	}
	if c.pool != nil && size <= maxPageRoom && cap(c.pageBuf) < size+slack {
		c.pool.put(c.pageBuf)
		c.pageBuf = c.pool.take(size + slack)
	}

	if codec == Uncompressed {
		if len(b) != size {
			return nil, fmt.Errorf("%w: page of %d bytes, its header says %d", ErrCorrupt, len(b), size)
		}
		c.pageBuf = grown(c.pageBuf, size)
		copy(c.pageBuf, b)
		return c.pageBuf, nil
	}

	out, err := decompress(codec, c.pageBuf, b, size)
	if err == nil {
		c.pageBuf = out
	}
	return out, err
}

func (c *Chunk) openV1(h pageHeader, b []byte) error {
	b, err := c.keep(c.codec, b, h.uncompressed)
	if err != nil {
		return err
	}
	var reps, defs hybrid

	if c.leaf.MaxRep > 0 {
		reps, b, err = levelsV1(h.repEncoding, b, c.leaf.MaxRep)
		if err != nil {
			return err
		}
	}

	if c.leaf.MaxDef > 0 {
		defs, b, err = levelsV1(h.defEncoding, b, c.leaf.MaxDef)
		if err != nil {
			return err
		}
	}
	return c.openValues(h, b, reps, defs)
}

func levelsV1(e Encoding, b []byte, top uint8) (hybrid, []byte, error) {
	if e != RLE {
		return hybrid{}, nil, fmt.Errorf("%w: levels in encoding %d", ErrUnsupported, e)
	}
	if len(b) < 4 {
		return hybrid{}, nil, fmt.Errorf("%w: page ends inside its levels", ErrCorrupt)
	}

	n := binary.LittleEndian.Uint32(b)
	if uint64(n) > uint64(len(b)-4) {
		return hybrid{}, nil, fmt.Errorf("%w: levels of %d bytes in a page of %d", ErrCorrupt, n, len(b))
	}
	h, err := newHybrid(b[4:4+n], widthOf(uint32(top)))
	return h, b[4+n:], err
}

func (c *Chunk) openV2(h pageHeader, b []byte) error {
	levels := h.repBytes + h.defBytes
	codec := c.codec
	if h.plainV2 {
		codec = Uncompressed
	}
	var reps, defs hybrid

	// The memory of the window is reused, so levels are copied together with the values.
	head := append([]byte(nil), b[:levels]...)
	reps, err := newHybrid(head[:h.repBytes], widthOf(uint32(c.leaf.MaxRep)))
	if err != nil {
		return err
	}
	defs, err = newHybrid(head[h.repBytes:], widthOf(uint32(c.leaf.MaxDef)))
	if err != nil {
		return err
	}

	rest := b[levels:]
	if len(rest) == 0 && h.uncompressed == levels {
		codec = Uncompressed
	}
	rest, err = c.keep(codec, rest, h.uncompressed-levels)
	if err != nil {
		return err
	}
	return c.openValues(h, rest, reps, defs)
}

func (c *Chunk) openValues(h pageHeader, b []byte, reps, defs hybrid) error {
	c.allDef = c.leaf.MaxDef == 0
	c.flatDefs = defs

	if c.leaf.MaxRep > 0 {
		if h.values > maxNestedValues {
			return fmt.Errorf("%w: a page of %d values of a repeating column", ErrUnsupported, h.values)
		}
		if cap(c.scratch) < 2*h.values {
			c.scratch = make([]uint8, 2*h.values)
		}

		c.reps, c.defs = c.scratch[:h.values], c.scratch[h.values:2*h.values]
		if err := reps.u8s(c.reps); err != nil {
			return err
		}
		for _, r := range c.reps {
			if r > c.leaf.MaxRep {
				return fmt.Errorf("%w: repetition level %d above %d", ErrCorrupt, r, c.leaf.MaxRep)
			}
		}

		if err := defs.u8s(c.defs); err != nil {
			return err
		}
	}

	return c.vals.open(h.encoding, b, h.values, c.dict)
}
