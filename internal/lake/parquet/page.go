package parquet

import (
	"fmt"
	"hash/crc32"
	"io"
)

const (
	pageData       = 0
	pageIndex      = 1
	pageDictionary = 2
	pageDataV2     = 3

	// maxPage limits the size of a page, compressed or not. Writers aim for 1 MiB, but a page with a huge value may be
	// larger.
	maxPage = 1 << 30
	// maxPageValues limits the number of values in a page.
	maxPageValues = 1 << 28
	// maxNestedValues limits it if all levels of a page are decoded at once.
	maxNestedValues = 1 << 25
	// maxPageHeader limits the size of a page header, whose statistics may hold long strings.
	maxPageHeader = 16 << 20
	firstHeader   = 256
)

// pageHeader holds the parts of a PageHeader that readers need.
type pageHeader struct {
	kind                     int32
	uncompressed, compressed int
	crc                      uint32
	hasCRC                   bool
	values                   int
	encoding                 Encoding
	defEncoding, repEncoding Encoding
	// Only in version 2.
	rows, defBytes, repBytes int
	plainV2                  bool
}

func readPageHeader(b []byte) (h pageHeader, n int, err error) {
	t := &thriftReader{b: b}
	h.kind = -1
	h.defEncoding, h.repEncoding = RLE, RLE
	t.fields(func(id int16, typ byte) {
		switch {
		case id == 1 && typ == tI32:
			h.kind = t.i32()
		case id == 2 && typ == tI32:
			h.uncompressed = int(t.i32())
		case id == 3 && typ == tI32:
			h.compressed = int(t.i32())
		case id == 4 && typ == tI32:
			h.crc, h.hasCRC = uint32(t.i32()), true
		case (id == 5 || id == 7) && typ == tStruct:
			t.fields(func(id int16, typ byte) {
				switch {
				case id == 1 && typ == tI32:
					h.values = int(t.i32())
				case id == 2 && typ == tI32:
					h.encoding = Encoding(t.i32())
				case id == 3 && typ == tI32:
					h.defEncoding = Encoding(t.i32())
				case id == 4 && typ == tI32:
					h.repEncoding = Encoding(t.i32())
				default:
					t.skip(typ)
				}
			})
		case id == 8 && typ == tStruct:
			t.fields(func(id int16, typ byte) {
				switch {
				case id == 1 && typ == tI32:
					h.values = int(t.i32())
				case id == 3 && typ == tI32:
					h.rows = int(t.i32())
				case id == 4 && typ == tI32:
					h.encoding = Encoding(t.i32())
				case id == 5 && typ == tI32:
					h.defBytes = int(t.i32())
				case id == 6 && typ == tI32:
					h.repBytes = int(t.i32())
				case id == 7 && (typ == tTrue || typ == tFalse):
					h.plainV2 = typ == tFalse
				default:
					t.skip(typ)
				}
			})
		default:
			t.skip(typ)
		}
	})

	if t.err != nil {
		return h, 0, t.err
	}

	negative := min(h.uncompressed, h.compressed, h.values, h.rows, h.defBytes, h.repBytes) < 0
	tooLarge := h.uncompressed > maxPage || h.compressed > maxPage || h.values > maxPageValues
	levelBytes := h.defBytes + h.repBytes
	levelsFit := levelBytes <= h.uncompressed && (h.kind != pageDataV2 || levelBytes <= h.compressed)
	if negative || tooLarge || !levelsFit {
		return h, 0, fmt.Errorf("%w: page header with impossible sizes", ErrCorrupt)
	}
	return h, t.p, nil
}

// RangeReader is an io.ReaderAt that can return memory of its own, which saves a copy. ReadRange returns n bytes or an
// error; the bytes belong to the caller.
type RangeReader interface {
	io.ReaderAt
	ReadRange(off, n int64) ([]byte, error)
}

// window reads the bytes of a column chunk in order, block by block.
type window struct {
	r     io.ReaderAt
	pos   int64 // offset of buf[at] in the file
	end   int64 // end of the chunk in the file
	block int
	buf   []byte
	at    int
	mem   *Lease
	// fetched are parts of the chunk that Fetch has read, in order. shared is set while buf is one of them, which must not be changed.
	fetched []piece
	shared  bool
}

// peek returns at least n bytes, or fewer at the end of the chunk, without consuming them. They are valid until the
// next call.
func (w *window) peek(n int) ([]byte, error) {
	if have := len(w.buf) - w.at; have >= n || int64(have) >= w.end-w.pos {
		return w.buf[w.at:], nil
	}
	if w.useFetched(n) {
		return w.buf[w.at:], nil
	}
	want := int(min(int64(max(n, w.block)), w.end-w.pos))

	if rr, ok := w.r.(RangeReader); ok && w.at >= len(w.buf) {
		b, err := rr.ReadRange(w.pos, int64(want))
		if err != nil {
			return nil, err
		}
		if len(b) != want {
			return nil, io.ErrUnexpectedEOF
		}
		w.buf, w.at, w.shared = b, 0, false
		return b, nil
	}

	if w.shared {
		w.buf = append(RawIn[byte](w.mem, want+slack), w.buf[w.at:]...)
		w.at = 0
		w.shared = false
	}

	have := copy(w.buf, w.buf[w.at:])
	if cap(w.buf) < want+slack {
		w.buf = append(RawIn[byte](w.mem, want+slack), w.buf[:have]...)
	}

	w.buf, w.at = w.buf[:want], 0
	got, err := w.r.ReadAt(w.buf[have:], w.pos+int64(have))
	if have+got < want {
		w.buf = w.buf[:have+got]
		if err == nil || err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return nil, err
	}

	return w.buf, nil
}

// skip advances by n bytes, whether they have been read or not.
func (w *window) skip(n int) {
	w.pos += int64(n)
	w.at += n
	if w.at > len(w.buf) {
		w.buf, w.at = w.buf[:0], 0
	}
}

// header reads the next page header. ok is false at the end of the chunk.
func (w *window) header() (h pageHeader, ok bool, err error) {
	for n := firstHeader; ; n *= 4 {
		b, err := w.peek(n)
		if err != nil {
			return h, false, err
		}
		if len(b) == 0 {
			return h, false, nil
		}

		h, size, err := readPageHeader(b)
		if err == nil {
			w.skip(size)
			return h, true, nil
		}
		if len(b) < n || n >= maxPageHeader {
			return h, false, err
		}
	}
}

// body returns the bytes of a page, which are valid until the next call.
func (w *window) body(h pageHeader) ([]byte, error) {
	b, err := w.peek(h.compressed)
	if err != nil {
		return nil, err
	}
	if len(b) < h.compressed {
		return nil, fmt.Errorf("%w: a page of %d bytes is truncated after %d", ErrCorrupt, h.compressed, len(b))
	}

	b = b[:h.compressed]
	if h.hasCRC && crc32.ChecksumIEEE(b) != h.crc {
		return nil, fmt.Errorf("%w: page checksum", ErrCorrupt)
	}
	return b, nil
}
