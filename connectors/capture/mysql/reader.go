package mysql

import (
	"bytes"
	"compress/flate"
	"errors"
	"io"
)

var errMalformed = errors.New("the server's data ends early or has an unknown form")

// reader takes fields from the front of a packet. Beyond its end it returns zeros, and err reports that.
type reader struct {
	rest  []byte
	short bool
}

var zeros [64]byte

func (r *reader) err() error {
	if r.short {
		return errMalformed
	}
	return nil
}

func (r *reader) fail() { r.rest, r.short = nil, true }

func (r *reader) take(n int) []byte {
	if n < 0 || n > len(r.rest) {
		r.fail()
		return zeros[:min(max(n, 0), len(zeros))]
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// fixed takes a little-endian number of n bytes.
func (r *reader) fixed(n int) uint64 { return littleEndian(r.take(n)) }

// packed takes a length-encoded number.
func (r *reader) packed() uint64 {
	switch n := r.fixed(1); n {
	case 252:
		return r.fixed(2)
	case 253:
		return r.fixed(3)
	case 254:
		return r.fixed(8)
	default:
		return n
	}
}

// counted takes bytes that follow their length-encoded number.
func (r *reader) counted() []byte { return r.take(int(r.packed())) }

// nullable takes a value of a row of a query.
func (r *reader) nullable() []byte {
	if r.rest[0] == 251 {
		r.rest = r.rest[1:]
		return nil
	}
	return r.counted()
}

func littleEndian(b []byte) (n uint64) {
	for i, c := range b {
		n |= uint64(c) << (8 * i)
	}
	return n
}

func bigEndian(b []byte) (n uint64) {
	for _, c := range b {
		n = n<<8 | uint64(c)
	}
	return n
}

// inflate unpacks what MariaDB has compressed, in events and in columns. The first byte has the width of the length that follows, and
// says whether zlib's two bytes precede the data.
func inflate(packed []byte) ([]byte, error) {
	r := reader{rest: packed}
	head := r.fixed(1)
	size := bigEndian(r.take(int(head & 7)))
	if head&8 == 0 {
		r.take(2)
	}
	if r.short || head>>4 != 8 || size >= 1<<32 {
		return nil, errMalformed
	}

	out := make([]byte, size)
	_, err := io.ReadFull(flate.NewReader(bytes.NewReader(r.rest)), out)
	return out, err
}
