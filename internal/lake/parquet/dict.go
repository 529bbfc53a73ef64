package parquet

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
)

const (
	// maxDictBytes limits the size of a dictionary, which readers keep in memory.
	maxDictBytes = 1 << 20
	// dictTrial is the number of values after which a dictionary that hardly helps is given up.
	dictTrial = 1024
	// shortTrial takes its place for values that have more than longValue bytes on average.
	shortTrial, longValue = 256, 100
	// enoughRepeats is the number of repeats from which the number of distinct values can be estimated to within about
	// a third. promisingUses is how often each value must occur for a dictionary to make a column smaller and faster to
	// read.
	enoughRepeats = 8
	promisingUses = 8
)

var hashSeed = maphash.MakeSeed()

// dictionary assigns numbers to distinct values.
type dictionary struct {
	typ    Type
	length int
	plain  []byte  // the entries in the form of the dictionary page
	starts []int32 // ByteArray: where each entry begins in plain, after its length
	n      uint32
	slots  []uint32 // entry+1; 0: free
	hashes []uint32

	last    uint32 // the entry of the previous value, since equal values are often adjacent
	hasLast bool
}

func newDictionary(t Type, length int) *dictionary {
	return &dictionary{typ: t, length: length, slots: make([]uint32, 256)}
}

// renewed returns an empty dictionary. It reuses the memory of an old one unless that is too large.
func renewed(old *dictionary, t Type, length int) *dictionary {
	if old == nil || len(old.slots) > 1<<16 || cap(old.plain) > maxDictBytes {
		return newDictionary(t, length)
	}
	clear(old.slots)
	*old = dictionary{typ: t, length: length, plain: old.plain[:0], starts: old.starts[:0], slots: old.slots, hashes: old.hashes[:0]}
	return old
}

// entry returns the bytes of entry i, without their length.
func (d *dictionary) entry(i uint32) []byte {
	switch d.typ {
	case ByteArray:
		return d.text(i)
	case Int32, Float:
		return d.plain[4*i : 4*i+4]
	case FixedLenByteArray:
		return d.plain[int(i)*d.length : (int(i)+1)*d.length]
	}

	return d.plain[8*i : 8*i+8]
}

// text is entry for a ByteArray.
func (d *dictionary) text(i uint32) []byte {
	start := d.starts[i]
	return d.plain[start:][:binary.LittleEndian.Uint32(d.plain[start-4:])]
}

func hashText(v []byte) uint32 { return uint32(maphash.Bytes(hashSeed, v)) }

func hashNumber(v uint64) uint32 {
	hi, lo := bits.Mul64(v, 0x9e3779b97f4a7c15)
	return uint32(hi ^ lo>>32)
}

// bytes returns the number of a value and reports whether it is new.
func (d *dictionary) bytes(v []byte) (uint32, bool) {
	if d.hasLast && bytes.Equal(d.entry(d.last), v) {
		return d.last, false
	}

	h := hashText(v)
	for at := h & uint32(len(d.slots)-1); ; at = (at + 1) & uint32(len(d.slots)-1) {
		s := d.slots[at]
		if s == 0 {
			d.plain = doubled(d.plain, 4+len(v))
			if d.typ == ByteArray {
				d.plain = binary.LittleEndian.AppendUint32(d.plain, uint32(len(v)))
			}
			d.starts = append(d.starts, int32(len(d.plain)))
			d.plain = append(d.plain, v...)
			return d.add(at, h), true
		}

		if d.hashes[s-1] == h && bytes.Equal(d.entry(s-1), v) {
			d.last, d.hasLast = s-1, true
			return s - 1, false
		}
	}
}

func (d *dictionary) w4(v uint32) (uint32, bool) {
	h := uint32(uint64(v) * 0x9e3779b97f4a7c15 >> 32)
	for at := h & uint32(len(d.slots)-1); ; at = (at + 1) & uint32(len(d.slots)-1) {
		s := d.slots[at]
		if s == 0 {
			d.plain = binary.LittleEndian.AppendUint32(d.plain, v)
			return d.add(at, h), true
		}
		if binary.LittleEndian.Uint32(d.plain[4*(s-1):]) == v {
			return s - 1, false
		}
	}
}

func (d *dictionary) w8(v uint64) (uint32, bool) {
	h := hashNumber(v)
	for at := h & uint32(len(d.slots)-1); ; at = (at + 1) & uint32(len(d.slots)-1) {
		s := d.slots[at]
		if s == 0 {
			d.plain = binary.LittleEndian.AppendUint64(d.plain, v)
			return d.add(at, h), true
		}
		if binary.LittleEndian.Uint64(d.plain[8*(s-1):]) == v {
			return s - 1, false
		}
	}
}

func (d *dictionary) add(at, h uint32) uint32 {
	d.hashes = append(d.hashes, h)
	d.n++
	d.slots[at] = d.n
	d.last, d.hasLast = d.n-1, true

	if int(d.n)*2 > len(d.slots) {
		d.slots = make([]uint32, 4*len(d.slots))
		mask := uint32(len(d.slots) - 1)
		for i, h := range d.hashes {
			p := h & mask
			for d.slots[p] != 0 {
				p = (p + 1) & mask
			}
			d.slots[p] = uint32(i + 1)
		}
	}

	return d.n - 1
}
