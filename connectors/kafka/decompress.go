package kafka

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"sluice.io/sluice/internal/sys/resource"
)

// compression is the codec in the attributes of a batch.
type compression uint8

const (
	compressionNone compression = iota
	compressionGzip
	compressionSnappy
	compressionLZ4
	compressionZstd
)

// maxUnpacked limits what is decompressed in one piece, however much memory there is.
const maxUnpacked = 1 << 30

// maxZstdDecoders limits the batches that zstd decompresses at the same time. Each decoder keeps its last output in memory.
const maxZstdDecoders = 8

// errNoRoom means that decompressed data does not fit into its buffer.
var errNoRoom = errors.New("it does not fit into its buffer")

var (
	lz4Readers  = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
	gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}
	zstdReader  = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(min(resource.Cores(), maxZstdDecoders)), zstd.WithDecoderMaxMemory(maxUnpacked),
			zstd.WithDecodeAllCapLimit(true))
	})
)

// decompress writes the content of src to dst, and returns its size. The error is errNoRoom if dst may be too small. Not all codecs can
// tell that from damaged data, but their streams can.
func (c compression) decompress(dst, src []byte) (int, error) {
	switch {
	case c == compressionNone:
		if len(src) > len(dst) {
			return 0, errNoRoom
		}
		return copy(dst, src), nil
	case c == compressionSnappy:
		return decompressSnappy(dst, src)
	case c == compressionLZ4 && isSimpleLZ4(src):
		return decompressLZ4(dst, src[lz4Head:])
	case c == compressionZstd:
		return decompressZstd(dst, src)
	}

	r, done, err := c.open(src)
	if err != nil {
		return 0, err
	}
	defer done()

	for n := 0; n < len(dst); {
		k, err := r.Read(dst[n:])
		n += k
		if errors.Is(err, io.EOF) {
			return n, nil
		}
		if err != nil {
			return 0, err
		}
	}

	return 0, errNoRoom
}

// open returns the content of src as a stream. The caller must call done when it has finished with it.
func (c compression) open(src []byte) (r io.Reader, done func(), err error) {
	in := bytes.NewReader(src)
	switch c {
	case compressionNone:
		return in, func() {}, nil
	case compressionGzip:
		r := gzipReaders.Get().(*gzip.Reader)
		return r, func() { gzipReaders.Put(r) }, r.Reset(in)
	case compressionSnappy:
		blocks, err := snappyBlocks(src)
		return &snappyReader{blocks: blocks}, func() {}, err
	case compressionLZ4:
		r := lz4Readers.Get().(*lz4.Reader)
		r.Reset(in)
		return r, func() { lz4Readers.Put(r) }, nil
	case compressionZstd:
		r, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(maxUnpacked))
		if err != nil {
			return nil, nil, err
		}
		return r, r.Close, nil
	}

	return nil, nil, fmt.Errorf("its compression %d is unknown", c)
}

// window returns about how many decompressed bytes a stream of src holds at a time. Damaged data is detected later, by reading it.
func (c compression) window(src []byte) (size int) {
	switch c {
	case compressionSnappy:
		blocks, _ := snappyBlocks(src)
		for _, block := range blocks {
			n, _ := s2.DecodedLen(block)
			size = max(size, n)
		}
	case compressionLZ4:
		size = int(lz4.Block4Mb)
	case compressionZstd:
		var h zstd.Header
		_ = h.Decode(src)
		if h.SingleSegment {
			h.WindowSize = h.FrameContentSize
		}
		size = int(min(h.WindowSize, maxUnpacked))
	}

	return size
}

func decompressZstd(dst, src []byte) (int, error) {
	r, err := zstdReader()
	if err != nil {
		return 0, err
	}

	out, err := r.DecodeAll(src, dst[:0:len(dst)])
	if err != nil || len(out) > len(dst) {
		return 0, errNoRoom
	}
	if len(out) > 0 && &out[0] != &dst[0] { // the decoder has moved to a buffer with more slack
		copy(dst, out)
	}
	return len(out), nil
}

// lz4Head is the length of a frame's header without optional fields.
const lz4Head = 7

// isSimpleLZ4 reports whether an LZ4 frame has independent blocks, and no option but a checksum of its content. Kafka's clients write such
// frames, whose blocks can be decompressed without the buffers of a stream.
func isSimpleLZ4(frame []byte) bool {
	const version1, independentBlocks, contentChecksum = 0x40, 0x20, 0x04
	return len(frame) > lz4Head && bytes.HasPrefix(frame, []byte("\x04\x22\x4d\x18")) &&
		frame[4]&^contentChecksum == version1|independentBlocks
}

// decompressLZ4 decompresses the blocks of a simple frame. It skips the frame's checksum, since the batch has one.
func decompressLZ4(dst, src []byte) (n int, err error) {
	const notCompressed = 1 << 31
	for len(src) >= 4 {
		head := binary.LittleEndian.Uint32(src)
		size := int(head &^ notCompressed)
		src = src[4:]
		if head == 0 && len(src) <= 4 {
			return n, nil
		}
		if head == 0 || size > len(src) || n == len(dst) {
			break
		}

		var k int
		if head&notCompressed != 0 {
			k, err = compressionNone.decompress(dst[n:], src[:size])
		} else {
			k, err = lz4.UncompressBlock(src[:size], dst[n:])
		}

		if err != nil {
			break
		}
		n += k
		src = src[size:]
	}

	return 0, errNoRoom
}

// snappyBlocks splits Snappy data. Java clients write a header of 16 bytes and blocks of 32 KB, each after its length; others write a
// single block.
func snappyBlocks(src []byte) (blocks [][]byte, err error) {
	if !bytes.HasPrefix(src, []byte("\x82SNAPPY\x00")) {
		return [][]byte{src}, nil
	}

	for src = src[min(16, len(src)):]; len(src) >= 4; {
		end := 4 + int64(binary.BigEndian.Uint32(src))
		if end > int64(len(src)) {
			return nil, errors.New("a Snappy block is truncated")
		}
		blocks = append(blocks, src[4:end])
		src = src[end:]
	}

	return blocks, nil
}

func decompressSnappy(dst, src []byte) (n int, err error) {
	blocks, err := snappyBlocks(src)
	if err != nil {
		return 0, err
	}

	for _, block := range blocks {
		if size, _ := s2.DecodedLen(block); size > len(dst)-n {
			return 0, errNoRoom
		}
		out, err := s2.Decode(dst[n:], block)
		if err != nil {
			return 0, fmt.Errorf("snappy: %w", err)
		}
		n += len(out)
	}

	return n, nil
}

// snappyReader decompresses one block after the other.
type snappyReader struct {
	blocks         [][]byte
	buffer, unread []byte
}

// Read implements io.Reader.
func (r *snappyReader) Read(p []byte) (n int, err error) {
	for len(r.unread) == 0 {
		if len(r.blocks) == 0 {
			return 0, io.EOF
		}
		r.buffer, err = s2.Decode(r.buffer, r.blocks[0])
		if err != nil {
			return 0, fmt.Errorf("snappy: %w", err)
		}
		r.blocks = r.blocks[1:]
		r.unread = r.buffer
	}

	n = copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}
