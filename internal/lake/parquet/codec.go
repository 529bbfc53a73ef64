package parquet

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"sluice.io/sluice/internal/sys/reuse"
)

// slack is the number of bytes after a decoded page that may be read, but are never used, by code that copies whole
// words.
const slack = 16

// String returns the name that delta.parquet.compression.codec and Spark use.
func (c Codec) String() string {
	names := [...]string{"uncompressed", "snappy", "gzip", "lzo", "brotli", "lz4", "zstd", "lz4_raw"}
	if c >= 0 && int(c) < len(names) {
		return names[c]
	}
	return fmt.Sprintf("codec(%d)", int32(c))
}

// ParseCodec parses the name of a codec for writing: snappy (also for ""), zstd, gzip, lz4_raw, uncompressed or none.
func ParseCodec(name string) (Codec, error) {
	switch name {
	case "", "snappy", "SNAPPY":
		return Snappy, nil
	case "zstd", "ZSTD":
		return Zstd, nil
	case "gzip", "GZIP":
		return Gzip, nil
	case "lz4_raw", "LZ4_RAW":
		return LZ4Raw, nil
	case "none", "NONE", "uncompressed", "UNCOMPRESSED":
		return Uncompressed, nil
	}

	return 0, fmt.Errorf("%w: compression %q (known: snappy, zstd, gzip, lz4_raw, uncompressed)", ErrUnsupported, name)
}

// zstdDecoder decodes one page for each core at a time. It is not made on demand, because it has a channel, and a channel that is made in
// simulated time (testing/synctest) cannot be used outside of that simulation.
var zstdDecoder, errZstdDecoder = zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxPage))

// decompress returns the size bytes that src holds, in the memory of dst if that is large enough. Up to slack bytes
// after the result may be read.
func decompress(c Codec, dst, src []byte, size int) ([]byte, error) {
	out, err := decompressTo(c, dst[:0], src, size)
	if err != nil {
		return nil, err
	}
	if len(out) != size {
		return nil, fmt.Errorf("%w: page of %d bytes decompresses to %d", ErrCorrupt, size, len(out))
	}
	return out, nil
}

func decompressTo(c Codec, dst, src []byte, size int) ([]byte, error) {
	corrupt := func(err error) error { return fmt.Errorf("%w: %s page: %w", ErrCorrupt, c, err) }
	switch c {
	case Uncompressed:
		return src, nil
	case Snappy:
		n, head := binary.Uvarint(src)
		// A copy of three bytes produces 64 bytes at most, so there is a limit to the ratio.
		if head <= 0 || n != uint64(size) || size > 22*len(src)+16 {
			return nil, fmt.Errorf("%w: snappy page of %d bytes says it holds %d, its header %d", ErrCorrupt, len(src), n, size)
		}
		out, err := s2.Decode(grown(dst, size), src)
		if err != nil {
			return nil, corrupt(err)
		}
		return out, nil
	case Zstd:
		if errZstdDecoder != nil {
			return nil, fmt.Errorf("%w: no zstd decoder: %w", ErrUnsupported, errZstdDecoder)
		}

		out, err := zstdDecoder.DecodeAll(src, grown(dst, min(size, 64*len(src)+1024))[:0])
		if err != nil {
			return nil, corrupt(err)
		}
		return out, nil
	case Gzip:
		r, err := gzip.NewReader(bytes.NewReader(src))
		if err != nil {
			return nil, corrupt(err)
		}
		return readBounded(r, dst, min(size, 1100*len(src)+1024), size, corrupt)
	case Brotli:
		return readBounded(brotli.NewReader(bytes.NewReader(src)), dst, min(size, 64*len(src)+1024), size, corrupt)
	case LZ4Raw:
		if size > 256*len(src)+64 {
			return nil, fmt.Errorf("%w: lz4 page of %d bytes says it holds %d", ErrCorrupt, len(src), size)
		}
		out := grown(dst, size)
		n, err := lz4.UncompressBlock(src, out)
		if err != nil {
			return nil, corrupt(err)
		}
		return out[:n], nil
	case LZ4:
		return decompressHadoopLZ4(dst, src, size, corrupt)
	}

	return nil, fmt.Errorf("%w: compression %s", ErrUnsupported, c)
}

// decompressHadoopLZ4 decodes Hadoop's blocks, each after its sizes in big-endian order, or a raw block, which some
// writers use instead.
func decompressHadoopLZ4(dst, src []byte, size int, corrupt func(error) error) ([]byte, error) {
	if size > 256*len(src)+64 {
		return nil, fmt.Errorf("%w: lz4 page of %d bytes says it holds %d", ErrCorrupt, len(src), size)
	}

	out := grown(dst, size)
	done, b := 0, src
	for len(b) >= 8 {
		want, n := int(binary.BigEndian.Uint32(b)), int(binary.BigEndian.Uint32(b[4:]))
		if n < 0 || n > len(b)-8 || want < 0 || want > size-done {
			break
		}
		got, err := lz4.UncompressBlock(b[8:8+n], out[done:done+want])
		if err != nil || got != want {
			break
		}
		done, b = done+want, b[8+n:]
	}

	if done == size && len(b) == 0 {
		return out, nil
	}
	n, err := lz4.UncompressBlock(src, out)
	if err != nil {
		return nil, corrupt(err)
	}
	return out[:n], nil
}

// grown returns a slice of n bytes followed by slack, in the memory of b if it fits.
func grown(b []byte, n int) []byte {
	if cap(b) < n+slack {
		b = Raw[byte](n + slack + n/8)
	}
	return b[:n]
}

// readBounded reads at most limit bytes. It starts with memory for first bytes.
func readBounded(r io.Reader, dst []byte, first, limit int, corrupt func(error) error) ([]byte, error) {
	out := grown(dst, first)[:0]
	for {
		if len(out) == cap(out) {
			out = append(out, 0)[:len(out)]
		}

		n, err := r.Read(out[len(out):cap(out)])
		out = out[:len(out)+n]
		if len(out) > limit {
			return nil, fmt.Errorf("%w: page holds more than the %d bytes that its header says", ErrCorrupt, limit)
		}
		if err == io.EOF {
			return out, nil
		}
		if err != nil {
			return nil, corrupt(err)
		}
	}
}

var zstdWriters reuse.Pool[zstd.Encoder]

// zstdWriter returns an encoder from zstdWriters, or a new one.
func zstdWriter() (*zstd.Encoder, error) {
	if encoder := zstdWriters.Get(); encoder != nil {
		return encoder, nil
	}

	return zstd.NewWriter(nil,
		zstd.WithEncoderConcurrency(1),
		zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithWindowSize(1<<20),
		zstd.WithAllLitEntropyCompression(true), // Text without matches, such as UUIDs, would otherwise be stored as it is.
		zstd.WithEncoderCRC(false),              // Each page has a checksum already.
	)
}

// compress appends src in compressed form to dst.
func compress(c Codec, dst, src []byte) ([]byte, error) {
	switch c {
	case Uncompressed:
		return append(dst, src...), nil
	case Snappy:
		n := s2.MaxEncodedLen(len(src))
		if n < 0 {
			return nil, fmt.Errorf("%w: page of %d bytes", ErrUnsupported, len(src))
		}
		if cap(dst)-len(dst) < n {
			dst = append(make([]byte, 0, 2*cap(dst)+n), dst...)
		}
		out := s2.EncodeSnappy(dst[len(dst):len(dst)+n], src)
		return dst[:len(dst)+len(out)], nil
	case Zstd:
		return compressZstd(dst, src)
	case Gzip:
		buf := bytes.NewBuffer(dst)
		w := gzip.NewWriter(buf)
		if _, err := w.Write(src); err != nil {
			return nil, err
		}
		if err := w.Close(); err != nil {
			return nil, err
		}
		return buf.Bytes(), nil
	case LZ4Raw:
		out := make([]byte, lz4.CompressBlockBound(len(src)))
		var lc lz4.Compressor
		n, err := lc.CompressBlock(src, out)
		if err != nil {
			return nil, err
		}
		if n == 0 && len(src) > 0 { // incompressible data: a single run of literals
			return appendLZ4Literals(dst, src), nil
		}
		return append(dst, out[:n]...), nil
	}

	return nil, fmt.Errorf("%w: compression %s", ErrUnsupported, c)
}

// compressZstd appends src as one zstd frame. It writes a stream, since EncodeAll would give the encoder a channel (see zstdDecoder).
func compressZstd(dst, src []byte) ([]byte, error) {
	encoder, err := zstdWriter()
	if err != nil {
		return nil, fmt.Errorf("%w: no zstd encoder: %w", ErrUnsupported, err)
	}
	defer zstdWriters.Put(encoder)

	frame := bytes.NewBuffer(dst)
	encoder.ResetContentSize(frame, int64(len(src)))
	defer encoder.Reset(nil) // The pool must not keep the frame alive.

	if _, err := encoder.Write(src); err != nil {
		return nil, err
	}
	if err := encoder.Close(); err != nil {
		return nil, err
	}
	return frame.Bytes(), nil
}

func appendLZ4Literals(dst, src []byte) []byte {
	n := len(src)
	if n < 15 {
		return append(append(dst, byte(n)<<4), src...)
	}
	dst = append(dst, 0xf0)
	for n -= 15; n >= 255; n -= 255 {
		dst = append(dst, 255)
	}
	return append(append(dst, byte(n)), src...)
}
