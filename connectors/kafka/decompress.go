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
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// maxUnpacked limits the size of a decompressed batch, so that a small one cannot take all memory. By default brokers
// accept batches of up to a megabyte.
const maxUnpacked = 1 << 30

var errUnpacked = fmt.Errorf("it holds more than %d MiB", maxUnpacked>>20)

var (
	unpackBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}
	lz4Readers    = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
	gzipReaders   = sync.Pool{New: func() any { return new(gzip.Reader) }}
	zstdReader    = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxUnpacked))
	})
)

// decompress returns the records of a batch. codec is the number in its attributes.
func decompress(codec int, src []byte) ([]byte, error) {
	switch codec {
	case 0:
		return src, nil
	case 1:
		r := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(r)
		if err := r.Reset(bytes.NewReader(src)); err != nil {
			return nil, fmt.Errorf("gzip: %w", err)
		}
		return unpack("gzip", r)
	case 2:
		if unpackedSize(src) > maxUnpacked {
			return nil, errUnpacked
		}
		out, err := xerial.Decode(src)
		if err != nil {
			return nil, fmt.Errorf("snappy: %w", err)
		}
		return out, nil
	case 3:
		r := lz4Readers.Get().(*lz4.Reader)
		defer lz4Readers.Put(r)
		r.Reset(bytes.NewReader(src))
		return unpack("lz4", r)
	case 4:
		r, err := zstdReader()
		if err != nil {
			return nil, err
		}
		out, err := r.DecodeAll(src, nil)
		if errors.Is(err, zstd.ErrDecoderSizeExceeded) {
			return nil, errUnpacked
		}
		if err != nil {
			return nil, fmt.Errorf("zstd: %w", err)
		}
		return out, nil
	}
	return nil, fmt.Errorf("its compression %d is unknown", codec)
}

// unpackedSize returns the decompressed size according to Snappy data. Java clients write a header of 16 bytes and
// blocks of 32 KB, each after its length; others write a single block. Truncated data is detected later, by
// decompressing it.
func unpackedSize(src []byte) (size int) {
	if !bytes.HasPrefix(src, []byte("\x82SNAPPY\x00")) {
		size, _ = s2.DecodedLen(src)
		return size
	}
	for src = src[min(16, len(src)):]; len(src) > 4; {
		n := min(int(binary.BigEndian.Uint32(src)), len(src)-4)
		block, _ := s2.DecodedLen(src[4 : 4+n])
		size += block
		src = src[4+n:]
	}
	return size
}

// unpack reads r to its end into memory of exactly that size, since records keep it.
func unpack(codec string, r io.Reader) ([]byte, error) {
	buf := unpackBuffers.Get().(*bytes.Buffer)
	defer unpackBuffers.Put(buf)
	buf.Reset()
	n, err := buf.ReadFrom(io.LimitReader(r, maxUnpacked+1))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", codec, err)
	}
	if n > maxUnpacked {
		return nil, errUnpacked
	}
	return bytes.Clone(buf.Bytes()), nil
}
