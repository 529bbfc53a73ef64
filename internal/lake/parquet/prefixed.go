package parquet

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"unsafe"
)

// prefixes reads the length of the prefix that each string of a DELTA_BYTE_ARRAY page shares with the previous one.
type prefixes struct {
	lengths packed
	last    []byte // the previous string
	size    int    // size of all strings read so far
}

// openPrefixed starts a page of strings that are stored as a prefix of the previous string and a rest. n limits their
// number.
func (d *values) openPrefixed(b []byte, n int) error {
	d.mode = modePrefixed
	d.prefix.last = d.prefix.last[:0]
	d.prefix.size = 0
	if len(b) == 0 { // a page with nulls only
		d.left = 0
		return nil
	}

	var used int
	var err error
	d.prefix.lengths, used, err = openPacked(b, n)
	if err != nil {
		return err
	}

	d.deltas, d.p, err = openPacked(b[used:], n)
	if err != nil {
		return err
	}

	d.p += used
	d.left = d.deltas.left
	if d.prefix.lengths.left != d.left {
		return fmt.Errorf("%w: %d prefixes, %d strings", ErrCorrupt, d.prefix.lengths.left, d.left)
	}
	return nil
}

// readPrefixed reads the next n strings, some at a time. It reads their lengths first, which determine their ends and
// the room that they need.
func (d *values) readPrefixed(v *Vector, n int) error {
	v.openOffs(n)
	at := len(v.Offs)
	v.Offs = room(v.Offs, v, n)[:at+n]
	var shared, own [256]uint32

	last := len(d.prefix.last)
	for offs := v.Offs[at:]; len(offs) > 0; {
		k := min(len(offs), len(shared))
		if err := readPacked(&d.prefix.lengths, shared[:k]); err != nil {
			return err
		}
		if err := readPacked(&d.deltas, own[:k]); err != nil {
			return err
		}

		began := len(v.Data)
		end := uint64(began)
		rest := uint64(0)
		before := uint64(last)
		wrong := uint64(0)
		for i := range k {
			p, s := uint64(shared[i]), uint64(own[i])
			wrong |= before - p // the highest bit is set if the prefix is longer than the previous string
			before = p + s
			rest += s
			end += before
			offs[i] = int32(end)
		}

		last = int(before)
		if wrong>>63 != 0 || rest > uint64(len(d.b)-d.p) {
			return fmt.Errorf("%w: strings take more bytes than the page has", ErrCorrupt)
		}

		d.prefix.size += int(end) - began
		if d.prefix.size > maxPage {
			return fmt.Errorf("%w: strings of more than %d bytes in one page", ErrCorrupt, maxPage)
		}
		if end > math.MaxInt32 {
			return errTooLong
		}

		v.roomFor(int(end)-began, k)
		v.Data = joinPrefixed(v.Data, d.prefix.last, d.b[d.p:], shared[:k], own[:k])
		d.p += int(rest)
		d.prefix.last = append(d.prefix.last[:0], v.Data[len(v.Data)-last:]...)
		offs = offs[k:]
	}

	return nil
}

// roomFor makes room for n more bytes of k values, and slack. The first call makes room for all rows, assuming a
// similar length.
func (v *Vector) roomFor(n, k int) {
	need := len(v.Data) + n + 2*slack
	if cap(v.Data) >= need {
		return
	}
	want := need + need/2
	if v.Data == nil {
		want = max(need, min(n/k*9/8*min(v.rows, maxReserve), maxBlock))
	}
	v.Data = append(RawIn[uint8](v.mem, want), v.Data...)
}

// joinPrefixed appends strings to dst, which must have room for them and for twice the slack. String i consists of
// shared[i] bytes of the previous string (last for the first one) and own[i] bytes of src. The lengths must be valid.
func joinPrefixed(dst, last, src []byte, shared, own []uint32) []byte {
	own = own[:len(shared)]
	for i := 0; ; i++ {
		k, at, from := joinShort(dst, last, src, shared[i:], own[i:])
		i += k
		if i == len(shared) {
			return dst[:at]
		}
		if k > 0 {
			n := int(shared[i-1] + own[i-1])
			last = dst[at-n : at]
		}

		n := int(own[i])
		dst, src = append(append(dst[:at], last[:shared[i]]...), src[from:from+n]...), src[from+n:]
		last = dst[at:]
	}
}

// joinShort is joinPrefixed for strings that share less than 16 bytes and have at most 16 of their own. It stops at a
// longer one, and near the end of src. It returns the number of strings and the positions in dst and src.
//
// The first 16 bytes of the previous string are kept in two words. Loading them from memory right after storing them in
// parts would wait for those stores.
func joinShort(dst, last, src []byte, shared, own []uint32) (n, at, from int) {
	var head [16]byte
	copy(head[:], last)
	lo, hi := binary.LittleEndian.Uint64(head[:]), binary.LittleEndian.Uint64(head[8:])
	to := unsafe.Pointer(unsafe.SliceData(dst))
	in := unsafe.Pointer(unsafe.SliceData(src))
	near := len(src) - 16

	at, own = len(dst), own[:len(shared)]
	for i, p := range shared {
		n := own[i]
		if p > 15 || n > 16 || from > near {
			return i, at, from
		}
		a, b := *(*uint64)(unsafe.Add(in, from)), *(*uint64)(unsafe.Add(in, from+8))
		shift := 8 * p & 63
		keep := uint64(1)<<shift - 1

		if p >= 8 {
			hi = hi&keep | a<<shift
		} else {
			lo = lo&keep | a<<shift
			hi = a>>1>>(63-shift) | b<<shift
		}

		out := unsafe.Add(to, at)
		*(*uint64)(out), *(*uint64)(unsafe.Add(out, 8)) = lo, hi
		*(*uint64)(unsafe.Add(out, p)), *(*uint64)(unsafe.Add(out, p+8)) = a, b
		at, from = at+int(p+n), from+int(n)
	}

	return len(shared), at, from
}

// appendPrefixed appends the strings of the current page as DELTA_BYTE_ARRAY if the row group uses it. It does if its
// first page takes no more bytes that way than compressed.
func (c *ColumnWriter) appendPrefixed(b []byte) (out []byte, ok bool) {
	if (c.hasCodec && !c.prefixed) || len(c.plain) == 0 {
		return b, false
	}
	if !c.prefixed && len(c.plain) > maxKept { // the trial would copy a huge value three times
		return b, false
	}

	s := &c.work.strings
	if !s.split(c.plain, !c.prefixed) {
		return b, false
	}

	out, _ = appendDeltas(b, s.shared, nil)
	out, _ = appendDeltas(out, s.own, nil)
	out = append(out, s.rest...)
	if c.prefixed {
		return out, true
	}

	compressed, err := compress(c.opts.Codec, c.work.packed[:0], c.plain)
	if err != nil { // encodePage fails in the same way
		return b, false
	}

	c.work.packed = compressed
	if len(out)-len(b) > len(compressed) {
		return b, false
	}
	c.prefixed = true
	return out, true
}

// appendSplit appends the byte arrays of the current page as DELTA_BYTE_ARRAY, for zstd to compress. That takes their lengths out of the
// text, where they would spoil its Huffman codes. DELTA_LENGTH_BYTE_ARRAY would do the same, but Spark 3.3 cannot read it.
//
// Prefixes are shared only if they make up half of the bytes, as in times and counters. zstd does better with whole URLs than with the
// ends that remain of them.
func (c *ColumnWriter) appendSplit(b []byte) (out []byte, ok bool) {
	if len(c.plain) == 0 || len(c.plain) > maxKept { // A huge value is not worth another copy.
		return b, false
	}

	c.prefixed = true
	s := &c.work.strings
	if !sharesHalf(c.plain) {
		return s.appendUnshared(b, c.plain), true
	}

	s.split(c.plain, false)
	b, _ = appendDeltas(b, s.shared, nil)
	b, _ = appendDeltas(b, s.own, nil)
	return append(b, s.rest...), true
}

// sharesHalf reports whether the first strings of a plain page share half of their bytes with their predecessors.
func sharesHalf(page []byte) bool {
	var previous []byte
	shared, all := 0, 0
	for n := 0; n < packedBlock && len(page) > 0; n++ {
		end := 4 + int(binary.LittleEndian.Uint32(page))
		current := page[4:end]
		shared += commonPrefix(previous, current)
		all += len(current)
		previous, page = current, page[end:]
	}

	return 2*shared >= all
}

// splitStrings holds strings as the length of the prefix shared with the previous one, and the rest.
type splitStrings struct {
	shared, own []uint32
	rest        []byte
}

// split splits the strings of a plain page. If onlyIfPays is set, it returns false if the strings, or the first of
// them, share less than a quarter of their bytes; not all of them are split in that case.
func (s *splitStrings) split(page []byte, onlyIfPays bool) bool {
	pays := func(size int) bool { return !onlyIfPays || 4*len(s.rest) <= 3*size }
	s.shared, s.own, s.rest = s.shared[:0], s.own[:0], s.rest[:0]
	if cap(s.rest) < len(page) {
		s.rest = make([]byte, 0, len(page)+len(page)/8)
	}

	rest := s.rest[:len(page)]
	last, lastLen, n := 0, 0, 0
	for p := 0; p < len(page); {
		l := int(binary.LittleEndian.Uint32(page[p:]))
		p += 4
		same := commonPrefix(page[last:last+lastLen], page[p:p+l])
		s.shared, s.own = append(s.shared, uint32(same)), append(s.own, uint32(l-same))
		if from := p + same; l-same <= 16 && from+16 <= len(page) {
			*(*[16]byte)(rest[n:]) = *(*[16]byte)(page[from:]) // there is room, since the four bytes of each length are dropped
		} else {
			copy(rest[n:], page[from:p+l])
		}

		n += l - same
		last, lastLen, p = p, l, p+l
		s.rest = rest[:n]
		if len(s.own) == packedTrial && !pays(p) {
			return false
		}
	}

	return pays(len(page))
}

// appendUnshared appends the strings of a plain page as DELTA_BYTE_ARRAY, without sharing any prefix.
func (s *splitStrings) appendUnshared(b, page []byte) []byte {
	s.shared, s.own = s.shared[:0], s.own[:0]
	for rest := page; len(rest) > 0; {
		length := binary.LittleEndian.Uint32(rest)
		s.shared = append(s.shared, 0)
		s.own = append(s.own, length)
		rest = rest[4+length:]
	}

	b, _ = appendDeltas(b, s.shared, nil)
	b, _ = appendDeltas(b, s.own, nil)
	b = slices.Grow(b, len(page))
	for _, length := range s.own {
		b = append(b, page[4:4+length]...)
		page = page[4+length:]
	}
	return b
}

// commonPrefix returns the length of the common prefix of two strings. It may read up to 8 bytes after them.
func commonPrefix(a, b []byte) int {
	n := min(len(a), len(b))
	i := 0
	for ; i < n && i+8 <= cap(a) && i+8 <= cap(b); i += 8 {
		if x := binary.LittleEndian.Uint64(a[i:i+8:cap(a)]) ^ binary.LittleEndian.Uint64(b[i:i+8:cap(b)]); x != 0 {
			return min(n, i+bits.TrailingZeros64(x)>>3)
		}
	}

	for i < n && a[i] == b[i] {
		i++
	}
	return min(i, n)
}
