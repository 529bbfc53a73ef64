// Package avroread reads Avro's binary encoding and its container files, in which Iceberg stores manifests and manifest lists.
package avroread

import (
	"encoding/binary"
	"errors"
)

// ErrDamaged reports bytes that do not follow the format or their schema.
var ErrDamaged = errors.New("it is not valid Avro")

// Reader decodes values one after the other. The encoding does not show their types, so the caller must follow the schema.
//
// Its methods return no errors. Once it has met damage, they return zeros, so it is enough to check IsDamaged after a whole record.
type Reader struct {
	rest    []byte
	damaged bool
}

// NewReader returns a Reader for some encoded values.
func NewReader(encoded []byte) *Reader { return &Reader{rest: encoded} }

// Rest returns the bytes that have not been read.
func (r *Reader) Rest() []byte { return r.rest }

// IsDamaged reports whether a read has failed, or Fail was called.
func (r *Reader) IsDamaged() bool { return r.damaged }

// Fail marks the input as damaged, and drops the rest of it.
func (r *Reader) Fail() {
	r.rest = nil
	r.damaged = true
}

// Long reads an int, a long, a length, or the branch of a union, all of which have the same encoding.
func (r *Reader) Long() int64 {
	n, size := binary.Varint(r.rest)
	if size <= 0 {
		r.Fail()
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// OptionalLong reads a value of the union ["null", "long"]. It returns 0 for null.
func (r *Reader) OptionalLong() int64 {
	if branch := r.Long(); branch == 0 {
		return 0
	}
	return r.Long()
}

// Take returns the next n bytes without copying them.
func (r *Reader) Take(n int64) []byte {
	if n < 0 || n > int64(len(r.rest)) {
		r.Fail()
		return make([]byte, 8) // The caller may decode a number before it checks for damage.
	}
	taken := r.rest[:n]
	r.rest = r.rest[n:]
	return taken
}

// Text reads a value of the type string or bytes.
func (r *Reader) Text() string { return string(r.Take(r.Long())) }

// Items calls read for each item of an array or a map. The items come in blocks, each of which begins with its count. For example,
// [a, b, c] may be stored as 2 a b 1 c 0.
func (r *Reader) Items(read func()) {
	for n := r.Long(); n != 0; n = r.Long() {
		if n < 0 { // The size of the block follows.
			n = -n
			r.Long()
		}
		if n > int64(len(r.rest)) {
			r.Fail()
		}

		for ; n > 0 && !r.damaged; n-- {
			read()
		}
	}
}
