// Package bloom implements the split block Bloom filter of Parquet, and decides which key columns need one.
package bloom

import (
	"bytes"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

const (
	// blockBytes is the size of a block, which has eight words. A value sets one bit in each word of a single block.
	blockBytes = 32
	// maxBytes limits a filter. It suffices for the largest row group of a table.
	maxBytes = 1 << 20
	// MaxEncoded limits a filter together with its header.
	MaxEncoded = maxBytes + blockBytes
)

// salts are the constants with which the format selects a bit in each word.
var salts = [8]uint32{0x47b6137b, 0x44974d91, 0x8824ad5b, 0xa2b7289d, 0x705495c7, 0x2df1424b, 0x9efc4947, 0x5c6bfb31}

// Filter is a set of values in Parquet's plain encoding, but without the length in front of a byte array.
type Filter []byte

// New returns an empty filter for a number of distinct values. Some readers require its size to be a power of two, so it has 8 to 16 bits
// for each value. It then seems to contain 3 % to 0.1 % of all other values.
func New(values int64) Filter {
	size := int64(blockBytes)
	for size < min(values, maxBytes) {
		size *= 2
	}
	return make(Filter, size)
}

// locate returns the block of a value, and the part of its hash that selects the bits.
func (f Filter) locate(value []byte) (block *[blockBytes]byte, key uint32) {
	hash := xxhash.Sum64(value)
	index := ((hash >> 32) * uint64(len(f)/blockBytes)) >> 32
	return (*[blockBytes]byte)(f[index*blockBytes:]), uint32(hash)
}

// Add adds a value.
func (f Filter) Add(value []byte) {
	block, key := f.locate(value)
	for word, salt := range salts {
		bit := int((key * salt) >> 27)
		block[4*word+bit/8] |= 1 << (bit % 8)
	}
}

// MayContain reports whether a value may have been added.
func (f Filter) MayContain(value []byte) bool {
	block, key := f.locate(value)
	for word, salt := range salts {
		bit := int((key * salt) >> 27)
		if block[4*word+bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}

// Halved returns a filter of half the size with the same values, if f has several blocks. The leading bits of a hash select the block, so
// the values of the blocks 6 and 7, for example, move to block 3.
func (f Filter) Halved() Filter {
	if len(f) <= blockBytes {
		return f
	}

	half := make(Filter, len(f)/2)
	for i, b := range f {
		block := i / blockBytes
		half[block/2*blockBytes+i%blockBytes] |= b
	}
	return half
}

// Header returns the BloomFilterHeader that precedes the filter in a file, in Thrift's compact protocol.
func (f Filter) Header() []byte {
	const sizeField, firstChoice, end = "\x15", "\x1c\x1c\x00\x00", "\x00"
	header := binary.AppendVarint([]byte(sizeField), int64(len(f)))
	// Three unions select the algorithm BLOCK, the hash XXHASH, and the compression UNCOMPRESSED.
	return append(header, firstChoice+firstChoice+firstChoice+end...)
}

// Parse returns the filter that follows its header in encoded, or nil if the header does not describe it.
func Parse(encoded []byte) Filter {
	headerBytes := len(encoded) % blockBytes // A header is shorter than a block.
	f := Filter(encoded[headerBytes:])
	if len(f) == 0 || !bytes.Equal(encoded[:headerBytes], f.Header()) {
		return nil
	}
	return f
}
