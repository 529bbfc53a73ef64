package avroread

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

const (
	magic = "Obj\x01"
	// markerSize is the number of random bytes that follow the header and each block.
	markerSize = 16
	// maxBlock limits the bytes of a block after decompression.
	maxBlock = 256 << 20
)

var errLargeBlock = fmt.Errorf("it has a block of more than %d MiB", maxBlock>>20)

// Container is an Avro object container file: a header with the schema, followed by blocks of records.
type Container struct {
	// Schema is the type of the records, as decoded JSON.
	Schema any
	// Header has the metadata of the file.
	Header map[string]string
	blocks *Reader
}

// Open reads the header of a container file.
func Open(file []byte) (*Container, error) {
	r := NewReader(file)
	if string(r.Take(int64(len(magic)))) != magic {
		return nil, ErrDamaged
	}

	header := map[string]string{}
	r.Items(func() {
		key := r.Text()
		header[key] = r.Text()
	})
	r.Take(markerSize)

	c := &Container{Header: header, blocks: r}
	if err := json.Unmarshal([]byte(header["avro.schema"]), &c.Schema); err != nil {
		return nil, ErrDamaged
	}
	return c, nil
}

// EachBlock decompresses the remaining blocks, and calls read with the records of each and their number. It stops at the first error.
func (c *Container) EachBlock(read func(records *Reader, count int64) error) error {
	r := c.blocks
	for len(r.rest) > 0 {
		count := r.Long()
		block, err := decompress(c.Header["avro.codec"], r.Take(r.Long()))
		if err != nil {
			return err
		}
		r.Take(markerSize)

		if err := read(NewReader(block), count); err != nil {
			return err
		}
	}

	if r.damaged {
		return ErrDamaged
	}
	return nil
}

func decompress(codec string, block []byte) ([]byte, error) {
	const checksumSize = 4
	switch codec {
	case "", "null":
		return block, nil
	case "deflate":
		data, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(block)), maxBlock+1))
		if len(data) > maxBlock {
			return nil, errLargeBlock
		}
		return data, err
	case "snappy":
		if size, _ := s2.DecodedLen(block); size > maxBlock { // Decode reports a malformed length.
			return nil, errLargeBlock
		}
		return s2.Decode(nil, block[:max(0, len(block)-checksumSize)])
	case "zstandard":
		r, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBlock))
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return r.DecodeAll(block, nil)
	}

	return nil, fmt.Errorf("it has the unknown codec %q", codec)
}
