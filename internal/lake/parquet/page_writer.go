package parquet

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"sync"
)

// flushPage encodes the current page.
func (c *ColumnWriter) flushPage() error {
	if c.levels.N == 0 {
		return nil
	}
	c.borrow()
	defer c.giveBack()

	b := c.work.page[:0]
	if c.leaf.MaxRep > 0 {
		b = appendLevels(b, c.levels.Reps, c.levels.N, c.leaf.MaxRep)
	}
	if c.leaf.MaxDef > 0 {
		b = appendLevels(b, c.levels.Defs, c.levels.N, c.leaf.MaxDef)
	}
	levels := len(b)
	enc := Plain

	if c.dict != nil && !c.noDict {
		enc = PlainDictionary
		width := widthOf(max(c.dict.n, 1) - 1)
		b = append(b, byte(width))
		b = appendHybrid(b, c.idx, width)
		c.usedDict = true
	} else {
		b, enc = c.appendIfSmaller(b)
	}

	c.work.page = b
	if enc == Plain {
		b = c.plainPage(b)
	}

	c.plain = c.plain[:0]
	if cap(c.plain) > maxKept { // A large value has grown it.
		c.plain, c.page = nil, nil
	}

	head, body, err := c.encodePage(b, pageData, c.levels.N, enc)
	c.pages.add(head, body)
	c.written = append(c.written, [2]int{c.rows, len(head) + len(body)})
	if err == nil {
		err = c.tryPageSize(b[:levels], b[levels:], len(body))
	}

	n := &c.levels
	n.N, n.Reps = 0, n.Reps[:0]
	if n.Defs != nil {
		c.levels = Vector{Reps: n.Reps}
	}

	c.rows = 0
	c.bit = 0
	c.idx = c.idx[:0]
	return err
}

// appendIfSmaller chooses the encoding of the current page, which has no dictionary. It appends the values unless they stay plain.
func (c *ColumnWriter) appendIfSmaller(b []byte) ([]byte, Encoding) {
	ok := false
	if !c.opts.NoPacking {
		switch c.leaf.Type {
		case Int32:
			b, ok = appendPacked(b, castTo[uint32](c.plain, len(c.plain)/4), 4)
		case Int64:
			b, ok = appendPacked(b, castTo[uint64](c.plain, len(c.plain)/8), 8)
		case ByteArray:
			b, ok = c.appendDeltaBytes(b)
			if ok {
				return b, DeltaBytes
			}
		}
	}

	if ok {
		c.usedPacked = true
		return b, DeltaBinaryPacked
	}
	c.usedPlain = true
	return b, Plain
}

// appendDeltaBytes appends the byte arrays of the current page as DELTA_BYTE_ARRAY if that pays, and if the page will be compressed.
// Otherwise Spark could return wrong text without an error (SPARK-60320).
func (c *ColumnWriter) appendDeltaBytes(b []byte) (out []byte, ok bool) {
	codec := c.opts.Codec
	if c.hasCodec {
		codec = c.codec
	}

	switch {
	case codec == Zstd:
		return c.appendSplit(b)
	case codec != Uncompressed && c.leaf.Logical == LogicalString:
		return c.appendPrefixed(b)
	}
	return b, false
}

// appendLevels appends levels for a version 1 data page. If levels is nil, all have the highest level.
func appendLevels(b []byte, levels []uint8, n int, top uint8) []byte {
	at := len(b)
	b = append(b, 0, 0, 0, 0)
	if levels == nil {
		b = binary.AppendUvarint(b, uint64(n)<<1)
		b = append(b, top)
	} else {
		b = appendHybrid(b, levels, widthOf(uint32(top)))
	}

	binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// encodePage returns the header and the compressed bytes of a page, which are valid until the next call.
func (c *ColumnWriter) encodePage(body []byte, kind int32, n int, enc Encoding) (head, packed []byte, err error) {
	if len(body) > math.MaxInt32 {
		return nil, nil, fmt.Errorf("%w: column %s: a page of %d bytes", ErrUnsupported, c.leaf.Path(), len(body))
	}
	packed, err = c.compress(body, enc)
	if err != nil {
		return nil, nil, err
	}
	return c.encodeHeader(packed, len(body), kind, n, enc), packed, nil
}

// encodeHeader returns the header of a page that had size bytes before it was compressed. It is valid until the next call.
func (c *ColumnWriter) encodeHeader(packed []byte, size int, kind int32, n int, enc Encoding) []byte {
	t := thriftWriter{b: c.head[:0]}
	t.i32(1, kind)
	t.i32(2, int32(size))
	t.i32(3, int32(len(packed)))
	t.i32(4, int32(crc32.ChecksumIEEE(packed)))

	if kind == pageDictionary {
		t.begin(7)
		t.i32(1, int32(n))
		t.i32(2, int32(enc))
		t.end()
	} else {
		t.begin(5)
		t.i32(1, int32(n))
		t.i32(2, int32(enc))
		t.i32(3, int32(RLE))
		t.i32(4, int32(RLE))
		t.end()
	}

	c.head = append(t.b, 0)
	c.uncomp += int64(len(c.head) + size)
	return c.head
}

// compress returns the bytes of a page, compressed if the row group's codec says so. They are valid until the next
// call. If the first page of a column hardly becomes smaller, the column is not compressed, which saves every reader
// the work. Columns with a dictionary or with DELTA_BYTE_ARRAY are always compressed.
func (c *ColumnWriter) compress(body []byte, enc Encoding) ([]byte, error) {
	trial := !c.hasCodec && enc != PlainDictionary && enc != DeltaBytes
	trial = trial && (c.sizer.limit == 0 || c.leaf.Type != ByteArray) // A small page of text says too little about the others.
	if !c.hasCodec {
		c.codec, c.hasCodec = c.opts.Codec, true
	}
	if c.codec == Uncompressed {
		return body, nil
	}

	var out []byte
	var err error
	if c.codec == Zstd && enc == DeltaBytes && c.lacksMatches(body) {
		out = appendLiteralsFrame(c.work.packed[:0], body)
	} else {
		out, err = compress(c.codec, c.work.packed[:0], body)
	}

	if err != nil {
		return nil, err
	}

	c.work.packed = out
	if trial && len(body) >= minTrial && len(out) > len(body)-len(body)/8 {
		c.codec = Uncompressed
		return body, nil
	}
	return out, nil
}

// minTrial is the size from which a page shows whether compression is worthwhile.
const minTrial = 4 << 10

// workspace is the memory in which a page is encoded. All columns of all files share a few, which therefore stay in the processor's
// cache.
type workspace struct {
	page, packed []byte
	strings      splitStrings
}

var workspaces = sync.Pool{New: func() any { return new(workspace) }}

// borrow sets c.work until giveBack is called.
func (c *ColumnWriter) borrow() { c.work = workspaces.Get().(*workspace) }

func (c *ColumnWriter) giveBack() {
	if c.work != nil && max(cap(c.work.page), cap(c.work.packed)) <= maxKept {
		workspaces.Put(c.work)
	}
	c.work = nil
}

// pageList stores the bytes of pages in blocks, so that growing does not copy them. The first block is its own, and grows up to
// firstBlock. The others are borrowed.
type pageList struct {
	first []byte
	more  []*[pageBlock]byte
	size  int64
}

const firstBlock, pageBlock = 32 << 10, 128 << 10

var pageBlocks = sync.Pool{New: func() any { return new([pageBlock]byte) }}

// add appends the parts of a page.
func (l *pageList) add(parts ...[]byte) {
	for _, p := range parts {
		n := min(len(p), firstBlock-len(l.first))
		l.first = append(l.first, p[:n]...)
		l.size += int64(n)
		for p = p[n:]; len(p) > 0; p = p[n:] {
			at := (l.size - firstBlock) % pageBlock
			if at == 0 {
				l.more = append(l.more, pageBlocks.Get().(*[pageBlock]byte))
			}
			n = copy(l.more[len(l.more)-1][at:], p)
			l.size += int64(n)
		}
	}
}

// blocks returns the bytes, which are valid until reset.
func (l *pageList) blocks() [][]byte {
	out, left := [][]byte{l.first}, l.size-firstBlock
	for _, b := range l.more {
		out = append(out, b[:min(left, pageBlock)])
		left -= pageBlock
	}
	return out
}

// reset empties the list.
func (l *pageList) reset() {
	for _, b := range l.more {
		pageBlocks.Put(b)
	}
	*l = pageList{first: l.first[:0]}
}

func sizeOf(parts [][]byte) int64 {
	n := 0
	for _, p := range parts {
		n += len(p)
	}
	return int64(n)
}
