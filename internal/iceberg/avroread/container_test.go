package avroread

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"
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
