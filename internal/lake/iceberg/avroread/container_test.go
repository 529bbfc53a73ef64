package avroread

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"sluice.io/sluice/internal/testkit/expect"
)

// These are the parts of an uncompressed container of longs. Avro stores a small number n as the byte 2n.
const (
	marker       = "0123456789abcdef"
	header       = magic + "\x02\x16avro.schema\x0c\"long\"\x00" + marker
	blockOf1     = "\x02\x02\x02" + marker
	blockOf2And3 = "\x04\x04\x04\x06" + marker
)

func readLongs(file string) (longs []int64, _ error) {
	c, err := Open([]byte(file))
	if err != nil {
		return nil, err
	}

	err = c.EachBlock(func(records *Reader, count int64) error {
		for range count {
			longs = append(longs, records.Long())
		}
		return nil
	})
	return longs, err
}

func TestAllBlocksAreRead(t *testing.T) {
	got, err := readLongs(header + blockOf1 + blockOf2And3)
	if err != nil {
		t.Fatal(err)
	}
	if want := []int64{1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("the records are %v, want %v", got, want)
	}
}

func TestATruncatedContainerIsDamaged(t *testing.T) {
	const file = header + blockOf2And3
	for size := range len(file) {
		isWhole := size == len(header) // A container may have no blocks.
		if _, err := readLongs(file[:size]); errors.Is(err, ErrDamaged) == isWhole {
			t.Errorf("the first %d bytes give the error %v", size, err)
		}
	}
}

func TestADamagedLengthIsRefusedBeforeItIsAllocated(t *testing.T) {
	block := append(binary.AppendUvarint(nil, maxBlock+1), "checksum"...)
	if _, err := decompress("snappy", block); !errors.Is(err, errLargeBlock) {
		t.Errorf("got %v, want %v", err, errLargeBlock)
	}
}

func TestEachCodecOfIcebergIsRead(t *testing.T) {
	records := []byte("\x04\x06")
	var deflated bytes.Buffer
	w := expect.Must(flate.NewWriter(&deflated, flate.BestSpeed))
	expect.Must(w.Write(records))
	expect.NoError(t, w.Close())

	text := func(s string) string { return string(binary.AppendVarint(nil, int64(len(s)))) + s }
	read := func(codec string, block []byte) ([]int64, error) {
		return readLongs(magic + "\x02" + text("avro.codec") + text(codec) + header[len(magic):] + "\x04" + text(string(block)) + marker)
	}

	for codec, block := range map[string][]byte{
		"null":      records,
		"deflate":   deflated.Bytes(),
		"snappy":    append(s2.EncodeSnappy(nil, records), "csum"...),
		"zstandard": expect.Must(zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))).EncodeAll(records, nil),
	} {
		expect.Prints(t, expect.Must(read(codec, block)), "[2 3]", codec)
	}

	for codec, want := range map[string]string{"xz": `unknown codec "xz"`, "snappy": "corrupt"} {
		_, err := read(codec, records)
		expect.Error(t, err, want)
	}

	_, err := readLongs("PAR1" + header[len(magic):])
	expect.Equal(t, err, ErrDamaged)
}
