package parquet

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
)

const (
	// packedBlock and packedMinis are the layout of DELTA_BINARY_PACKED data, the same as in other writers.
	packedBlock = 128
	packedMinis = 4
	packedMini  = packedBlock / packedMinis
	// packedTrial is the number of values after which packing is given up if it hardly helps.
	packedTrial = 8 * packedBlock
)

// packed reads DELTA_BINARY_PACKED numbers in order.
type packed struct {
	b     []byte
	p     int // start of the next block's header, or of the next miniblock's numbers
	per   int // numbers in a miniblock
	minis int
	left  int  // numbers left
	began bool // the first number, which is in the header, has been returned
	last  uint64
	low   uint64 // the smallest delta of the block
	// widths are those of the remaining miniblocks; mini, width and bit describe the current one.
	widths []byte
	mini   int
	width  uint
	bit    int // position of the next number, in bits from the start of b
}

// openPacked reads the header and checks all blocks, so that reading cannot fail later. It returns the end of the data.
// limit bounds the count of numbers.
func openPacked(b []byte, limit int) (packed, int, error) {
	d := packed{b: b}
	block, ok1 := d.varint()
	minis, ok2 := d.varint()
	total, ok3 := d.varint()
	first, ok4 := d.varint()
	if !ok1 || !ok2 || !ok3 || !ok4 {
		return d, 0, errPackedShort
	}

	validBlock := block != 0 && block <= 1<<20 && block%128 == 0
	validParts := minis != 0 && minis <= block && block%minis == 0 && block/minis%32 == 0
	if !validBlock || !validParts {
		return d, 0, fmt.Errorf("%w: packed numbers in blocks of %d with %d parts", ErrCorrupt, block, minis)
	}
	if total > uint64(limit) || total > math.MaxInt32 {
		return d, 0, fmt.Errorf("%w: %d packed numbers in a page of %d values", ErrCorrupt, total, limit)
	}

	d.per = int(block / minis)
	d.minis = int(minis)
	d.left = int(total)
	d.last = unzigzag(first)

	walk := d
	for n := d.left - 1; n > 0; {
		if err := walk.block(); err != nil {
			return d, 0, err
		}

		for _, w := range walk.widths {
			if n <= 0 {
				break
			}
			if w > 64 {
				return d, 0, fmt.Errorf("%w: bit width %d", ErrCorrupt, w)
			}

			size := d.per * int(w) / 8
			if size > len(b)-walk.p {
				return d, 0, errPackedShort
			}
			walk.p += size
			n -= d.per
		}
	}

	return d, walk.p, nil
}

var errPackedShort = fmt.Errorf("%w: packed numbers are truncated", ErrCorrupt)

func (d *packed) varint() (uint64, bool) {
	x, n := binary.Uvarint(d.b[d.p:])
	if n <= 0 {
		return 0, false
	}
	d.p += n
	return x, true
}

// block reads the header of a block.
func (d *packed) block() error {
	head, ok := d.varint()
	if !ok || len(d.b)-d.p < d.minis {
		return errPackedShort
	}
	d.low = unzigzag(head)
	d.widths = d.b[d.p : d.p+d.minis]
	d.p += d.minis
	return nil
}

func unzigzag(x uint64) uint64 { return x>>1 ^ -(x & 1) }

// readPacked reads the next len(dst) numbers. There must be that many left.
func readPacked[T uint32 | uint64](d *packed, dst []T) error {
	d.left -= len(dst)
	if len(dst) > 0 && !d.began {
		d.began, dst[0] = true, T(d.last)
		dst = dst[1:]
	}

	for len(dst) > 0 {
		if d.mini == 0 {
			if len(d.widths) == 0 {
				if err := d.block(); err != nil {
					return err
				}
			}
			d.mini, d.width, d.bit = d.per, uint(d.widths[0]), 8*d.p
			d.p += d.per * int(d.width) / 8
			d.widths = d.widths[1:]
		}

		n := min(d.mini, len(dst))
		unpackDeltas(d, dst[:n])
		d.mini -= n
		dst = dst[n:]
	}

	return nil
}

// unpackDeltas fills dst with numbers of the current miniblock.
func unpackDeltas[T uint32 | uint64](d *packed, dst []T) {
	last := d.last
	low := d.low
	w := d.width
	bit := d.bit

	i := 0
	switch {
	case w == 0:
		for i = range dst {
			last += low
			dst[i] = T(last)
		}
		i = len(dst)
	case w <= 8 && bit&7 == 0 && len(dst) >= 8: // eight numbers take w bytes, which fit into a word
		mask := uint64(1)<<w - 1
		for ; i+8 <= len(dst) && bit>>3+8 <= len(d.b); i += 8 {
			x := binary.LittleEndian.Uint64(d.b[bit>>3:])
			eight := dst[i : i+8 : i+8]
			a := last + (low + x&mask)
			b := a + (low + x>>(w&63)&mask)
			c := b + (low + x>>(2*w&63)&mask)
			e := c + (low + x>>(3*w&63)&mask)
			eight[0] = T(a)
			eight[1] = T(b)
			eight[2] = T(c)
			eight[3] = T(e)
			x >>= 4 * w & 63
			a = e + (low + x&mask)
			b = a + (low + x>>(w&63)&mask)
			c = b + (low + x>>(2*w&63)&mask)
			last = c + (low + x>>(3*w&63)&mask)
			eight[4] = T(a)
			eight[5] = T(b)
			eight[6] = T(c)
			eight[7] = T(last)
			bit += 8 * int(w)
		}
	case w <= 56: // a number, and the bits before it in its first byte, fit into a word
		mask := uint64(1)<<w - 1
		// As many as have a whole word of b from their first byte on.
		n := 0
		if room := 8*(len(d.b)-8) + 7 - bit; room >= 0 {
			n = min(len(dst), room/int(w)+1)
		}

		for ; i < n; i++ {
			last += low + binary.LittleEndian.Uint64(d.b[bit>>3:])>>(bit&7)&mask
			bit += int(w)
			dst[i] = T(last)
		}
	}

	for ; i < len(dst); i++ {
		last += low + bitsAt(d.b, bit, w)
		bit += int(w)
		dst[i] = T(last)
	}
	d.last, d.bit = last, bit
}

// packedInts reads all numbers and returns how many bytes they took.
func packedInts(b []byte, limit int) ([]uint64, int, error) {
	d, used, err := openPacked(b, limit)
	if err != nil {
		return nil, 0, err
	}
	out := make([]uint64, d.left)
	return out, used, readPacked(&d, out)
}

// bitsAt returns w bits (at most 64) from bit position at.
func bitsAt(b []byte, at int, w uint) uint64 {
	if w == 0 {
		return 0
	}

	var x uint64
	p, off := at>>3, uint(at&7)
	var n uint
	for n < w {
		x |= uint64(b[p]) >> off << n
		n += 8 - off
		off = 0
		p++
	}

	if w < 64 {
		x &= 1<<w - 1
	}
	return x
}

// appendPacked appends numbers of size bytes as DELTA_BINARY_PACKED. If that takes more than three quarters of their
// plain size, it appends nothing and returns false.
func appendPacked[T uint32 | uint64](dst []byte, v []T, size int) (out []byte, ok bool) {
	if len(v) < packedMini {
		return dst, false
	}
	pays := func(n, bytes int) bool { return 4*bytes <= 3*size*n }
	out, ok = appendDeltas(dst, v, pays)
	if !ok {
		return out[:len(dst)], false
	}
	return out, true
}

// appendDeltas appends numbers as DELTA_BINARY_PACKED. pays is called with the number of values and their size, once
// after the first packedTrial values and again at the end. If it returns false, so does appendDeltas, without the rest
// of the values. A nil pays always agrees.
func appendDeltas[T uint32 | uint64](dst []byte, v []T, pays func(n, bytes int) bool) ([]byte, bool) {
	began := len(dst)
	dst = binary.AppendUvarint(dst, packedBlock)
	dst = binary.AppendUvarint(dst, packedMinis)
	dst = binary.AppendUvarint(dst, uint64(len(v)))
	first := int64(0)
	if len(v) > 0 {
		first = signed(v[0])
	}

	dst = binary.AppendVarint(dst, first)
	for i := 1; i < len(v); i += packedBlock {
		if pays != nil && i > packedTrial && i <= packedTrial+packedBlock && !pays(i, len(dst)-began) {
			return dst, false
		}
		dst = appendPackedBlock(dst, v[i-1:min(i+packedBlock, len(v))])
	}

	return dst, pays == nil || pays(len(v), len(dst)-began)
}

// signed returns a number of either width as a signed one.
func signed[T uint32 | uint64](x T) int64 {
	if ^T(0) == T(math.MaxUint32) {
		return int64(int32(x))
	}
	return int64(x)
}

// appendPackedBlock appends a block with all numbers of v except the first, which precedes them.
func appendPackedBlock[T uint32 | uint64](dst []byte, v []T) []byte {
	var deltas [packedBlock]uint64
	d := deltas[:len(v)-1]
	// Differences wrap around in the width of the type: readers add in that width, and no difference takes more bits.
	low := signed(v[1] - v[0])
	for i := range d {
		x := signed(v[i+1] - v[i])
		low = min(low, x)
		d[i] = uint64(x)
	}

	dst = binary.AppendVarint(dst, low)
	widths := len(dst)
	dst = append(dst, make([]byte, packedMinis)...)
	for m := 0; m*packedMini < len(d); m++ {
		mini := deltas[m*packedMini : (m+1)*packedMini]
		var all uint64
		for i := range min(packedMini, len(d)-m*packedMini) {
			mini[i] -= uint64(low)
			all |= mini[i]
		}
		w := uint(bits.Len64(all))
		dst[widths+m] = byte(w)
		dst = appendBits(dst, mini, w)
	}

	return dst
}

// appendBits appends numbers of w bits, lowest bits first. len(v) must be a multiple of 8.
func appendBits(dst []byte, v []uint64, w uint) []byte {
	if w == 0 {
		return dst
	}

	var acc uint64
	var n uint // number of bits in acc
	for _, x := range v {
		acc |= x << n
		if n+w >= 64 {
			dst = binary.LittleEndian.AppendUint64(dst, acc)
			acc = x >> (64 - n) // zero if n is 0, since Go shifts by 64 to 0
			n += w - 64
			continue
		}
		n += w
	}

	for ; n > 0; n -= 8 {
		dst = append(dst, byte(acc))
		acc >>= 8
	}
	return dst
}
