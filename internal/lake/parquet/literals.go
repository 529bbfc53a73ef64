package parquet

import (
	"encoding/binary"
	"sync"

	"github.com/klauspost/compress/huff0"
)

// Random text, such as UUIDs, repeats nothing but uses few characters. A zstd frame that has only Huffman codes is then smaller than one
// with the matches that occur by chance, and takes a fraction of the time to write. The zstd library cannot be told to skip its search for
// matches, so this file wraps the library's Huffman codes in a frame (RFC 8878, section 3.1).

const (
	zstdMagic = 0xfd2fb528
	// zstdFrameDescriptor announces a single segment, whose size follows in four bytes.
	zstdFrameDescriptor = 0xa0
	// zstdBlockSize is the most that a block may hold.
	zstdBlockSize = 128 << 10

	zstdRawBlock        = 0
	zstdCompressedBlock = 2

	// minCoded is the size from which a block is worth Huffman codes in four streams.
	minCoded = 1 << 10
	// matchingTrial is the size of the sample that shows whether a page has matches.
	matchingTrial = 8 << 10
)

// matching is what a column knows about the matches in the text of its current row group.
type matching uint8

const (
	matchingUntried matching = iota
	matchingPays
	matchingUseless
)

// lacksMatches reports whether the column's text is as small without matches as with them. Each large page of a row group is tried,
// until one has matches. The sample is from its second half, since levels and lengths come first. It is not the end, which is often the one
// large value that has filled the page, such as an image among ordinary rows.
func (c *ColumnWriter) lacksMatches(page []byte) bool {
	if c.matching == matchingPays || len(page) < 2*matchingTrial {
		return c.matching == matchingUseless
	}

	sample := page[len(page)/2:][:matchingTrial]
	matched, err := compress(Zstd, c.work.packed[:0], sample)
	if err != nil { // The compression of the page fails in the same way.
		return false
	}

	limit := len(matched) + len(matched)/64
	c.work.packed = appendLiteralsFrame(matched[:0], sample)
	c.matching = matchingPays
	if len(c.work.packed) <= limit {
		c.matching = matchingUseless
	}
	return c.matching == matchingUseless
}

var huffmanCoders = sync.Pool{New: func() any { return &huff0.Scratch{Reuse: huff0.ReusePolicyNone} }}

// appendLiteralsFrame appends src, which must not be empty, as a zstd frame without matches.
func appendLiteralsFrame(dst, src []byte) []byte {
	coder := huffmanCoders.Get().(*huff0.Scratch)
	defer huffmanCoders.Put(coder)

	dst = binary.LittleEndian.AppendUint32(dst, zstdMagic)
	dst = append(dst, zstdFrameDescriptor)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(src)))

	for len(src) > 0 {
		block := src[:min(len(src), zstdBlockSize)]
		src = src[len(block):]
		dst = appendLiteralsBlock(dst, block, len(src) == 0, coder)
	}

	return dst
}

// appendLiteralsBlock appends a block with Huffman codes, or a raw block if the codes would not be smaller.
func appendLiteralsBlock(dst, block []byte, isLast bool, coder *huff0.Scratch) []byte {
	// The codes stand between a header of five bytes and one byte that says "no sequences".
	const framing = 5 + 1

	codes := huffmanCodes(block, coder)
	if codes == nil || len(codes)+framing >= len(block) {
		dst = appendBlockHeader(dst, zstdRawBlock, len(block), isLast)
		return append(dst, block...)
	}

	// The header has two bits for "compressed", two for "four streams with long sizes", and 18 bits for each of the sizes.
	header := 2 | 3<<2 | uint64(len(block))<<4 | uint64(len(codes))<<22
	dst = appendBlockHeader(dst, zstdCompressedBlock, len(codes)+framing, isLast)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(header))
	dst = append(dst, byte(header>>32))
	dst = append(dst, codes...)
	return append(dst, 0)
}

// huffmanCodes returns the code table and the four streams of a block, or nil if it is too short, too random, or one repeated byte.
func huffmanCodes(block []byte, coder *huff0.Scratch) []byte {
	if len(block) < minCoded {
		return nil
	}

	codes, _, err := huff0.Compress4X(block, coder)
	if err != nil {
		return nil
	}
	return codes
}

func appendBlockHeader(dst []byte, kind, size int, isLast bool) []byte {
	header := size<<3 | kind<<1
	if isLast {
		header |= 1
	}
	return append(dst, byte(header), byte(header>>8), byte(header>>16))
}
