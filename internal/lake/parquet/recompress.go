package parquet

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
)

// This file copies row groups into a new file with another codec, where possible without decoding their values. A column chunk consists of
// pages. A page begins with Parquet's *levels*: repetition levels (reps) show where rows begin in a list, and definition levels (defs) show
// which values are null.

// Recompress appends the row groups of a file that a FileWriter has written, with the codec of f. That file must have the first columns of
// f, and any others become null. f must have no current row group. Only integers and strings keep their minima and maxima.
func (f *FileWriter) Recompress(r io.ReaderAt, m *Meta) error {
	pool := new(Pool)
	for _, group := range m.RowGroups {
		chunks := make([]*Chunk, len(group.Columns))
		for i := range chunks {
			chunks[i] = NewChunk(r, m.Leaves[i], &group.Columns[i], 0, pool)
		}
		if err := Fetch(chunks, nil); err != nil {
			return err
		}

		for i, chunk := range chunks {
			if err := f.columns[i].recompress(chunk, int(group.NumRows)); err != nil {
				return err
			}
			chunk.Close()
		}

		for _, added := range f.columns[len(chunks):] {
			// The definition level 0 makes every row null.
			if err := added.Write(&Vector{N: int(group.NumRows), Defs: make([]uint8, group.NumRows)}); err != nil {
				return err
			}
		}

		if err := f.FlushRowGroup(group.NumRows); err != nil {
			return err
		}
	}

	return nil
}

// recompress fills the column's row group from a chunk, in the cheapest way that takes about as little space as Write.
//
// Numbers, and texts that a dictionary or their prefixes have reduced to a byte or two, keep their pages. Other texts need large pages,
// since the codec finds repetitions only within a page. Plain pages can simply be joined for that, and hold nearly all bytes of raw events.
func (c *ColumnWriter) recompress(from *Chunk, rows int) error {
	cc := from.meta
	isBulkyText := c.leaf.Type == ByteArray && cc.Compressed > 2*cc.NumValues
	isPlain := c.leaf.MaxRep == 0 && !cc.Uses(PlainDictionary) && !cc.Uses(DeltaBytes)

	switch {
	case cc.Codec == c.opts.Codec || !isBulkyText:
		c.codec, c.hasCodec = c.opts.Codec, true
		c.unencoded = cc.unencoded
		return c.takePages(from, c.keepPage)
	case isPlain:
		return c.takePages(from, c.joinPage)
	}

	return c.takeValues(from, rows)
}

// takePages passes the pages of a chunk to take, and adopts the statistics of its footer.
func (c *ColumnWriter) takePages(from *Chunk, take func(from *Chunk, h pageHeader, packed []byte) error) error {
	c.chunk = footerStats(from.meta, c.order)
	for c.entries < from.meta.NumValues {
		h, ok, err := from.w.header()
		if err != nil {
			return from.fail(err)
		}
		if h.kind == pageData {
			c.entries += int64(h.values)
		}
		if !ok || c.entries > from.meta.NumValues || (h.kind != pageData && h.kind != pageDictionary) {
			return from.fail(fmt.Errorf("%w: the column's pages do not match the footer", ErrCorrupt))
		}

		packed, err := from.w.body(h)
		if err != nil {
			return from.fail(err)
		}
		if err := take(from, h, packed); err != nil {
			return from.fail(err)
		}
		from.w.skip(h.compressed)
	}

	return nil
}

// keepPage appends a page with its rows and its encoding.
func (c *ColumnWriter) keepPage(from *Chunk, h pageHeader, packed []byte) error {
	// packed is the page as it is stored, and body is a decompressed copy.
	body, err := from.keep(from.codec, packed, h.uncompressed)
	if err != nil {
		return err
	}

	if h.kind == pageDictionary { // finish writes it
		c.dict, c.spare = renewed(c.spare, c.leaf.Type, int(c.leaf.TypeLength)), nil
		c.dict.plain = append(c.dict.plain, body...)
		c.dict.n = uint32(h.values)
		c.usedDict = true
		return nil
	}

	// The index of pages counts rows, each of which begins with the repetition level 0.
	reps, _, err := from.cutLevels(body, h.values, c.leaf.MaxRep)
	if err != nil {
		return err
	}
	rows := bytes.Count(reps, []byte{0})

	// The buffers for compression come from a pool that all columns share.
	c.borrow()
	defer c.giveBack()
	if from.codec != c.codec {
		packed, err = c.compress(body, h.encoding)
		if err != nil {
			return err
		}
	}

	head := c.encodeHeader(packed, len(body), pageData, h.values, h.encoding)
	c.pages.add(head, packed)
	c.written = append(c.written, [2]int{rows, len(head) + len(packed)})
	c.usedPlain = c.usedPlain || h.encoding == Plain
	c.usedPacked = c.usedPacked || h.encoding == DeltaBinaryPacked
	c.prefixed = c.prefixed || h.encoding == DeltaBytes
	return nil
}

// joinPage appends a plain page of byte arrays to the current page.
func (c *ColumnWriter) joinPage(from *Chunk, h pageHeader, packed []byte) error {
	body, err := from.keep(from.codec, packed, h.uncompressed)
	if err != nil {
		return err
	}
	defs, values, err := from.cutLevels(body, h.values, c.leaf.MaxDef)
	if err != nil {
		return err
	}

	present := bytes.Count(defs, []byte{c.leaf.MaxDef})
	if h.encoding != Plain || !hasByteArrays(values, present) {
		return fmt.Errorf("%w: a page does not consist of %d plain values", ErrCorrupt, present)
	}

	c.addLevels(&Vector{Defs: defs}, 0, h.values)
	c.rows += h.values
	c.appendPlain(values)
	// The footer records the total size of the values, without the four bytes of length before each.
	c.unencoded += int64(len(values) - 4*present)
	if c.rows >= c.opts.PageRows || c.size() >= c.opts.PageBytes {
		return c.flushPage()
	}
	return nil
}

// hasByteArrays reports whether b consists of exactly n plain byte arrays.
func hasByteArrays(b []byte, n int) bool {
	at := 0
	for ; n > 0 && at+4 <= len(b); n-- {
		at += 4 + int(binary.LittleEndian.Uint32(b[at:]))
	}
	return n == 0 && at == len(b)
}

// cutLevels decodes the n levels at the start of a page, which are valid until the next call. If the highest level is 0, none are stored.
func (c *Chunk) cutLevels(page []byte, n int, highest uint8) (levels, rest []byte, err error) {
	c.scratch = grown(c.scratch, n)
	if highest == 0 {
		clear(c.scratch)
		return c.scratch, page, nil
	}

	encoded, rest, err := levelsV1(RLE, page, highest)
	if err != nil {
		return nil, nil, err
	}
	return c.scratch, rest, encoded.u8s(c.scratch)
}

// takeValues decodes a chunk, about a page at a time, and writes its values.
func (c *ColumnWriter) takeValues(from *Chunk, rows int) error {
	step := 1 + rows/(1+int(from.meta.DecodedSize(c.leaf))/c.opts.PageBytes)
	for ; rows > 0; rows -= step {
		v := Vector{mem: from.pool.Lease()}
		if err := from.Read(&v, min(rows, step)); err != nil {
			return err
		}
		if err := c.Write(&v); err != nil {
			return err
		}
		v.mem.Done()
	}

	return nil
}

// footerStats returns the statistics of a chunk as far as its footer has them.
func footerStats(cc *ColumnChunk, order Order) Stats {
	s := Stats{Order: order, Values: cc.NumValues - cc.NullCount, Nulls: cc.NullCount}
	for _, bound := range [][]byte{cc.Min, cc.Max} {
		switch {
		case order == BytesOrder && bound != nil:
			s.addBytes(bound)
		case order == SignedInt && len(bound) == 4:
			s.addInt(int64(int32(binary.LittleEndian.Uint32(bound))))
		case order == SignedInt && len(bound) == 8:
			s.addInt(int64(binary.LittleEndian.Uint64(bound)))
		case s.Values > 0:
			s.NaN = true // Values without bounds, such as long texts, leave the whole file without bounds, as a NaN does.
		}
	}

	return s
}
