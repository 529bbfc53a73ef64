package rowsort

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lakeformat/sortorder"
)

// A row's sort columns are encoded as one byte string, its key, so that comparing the bytes of two keys gives the order of their rows. The
// values come from column.in, the buffers of an Arrow array, in which the first row has the index column.start.

// Key is a column to sort by. Its type must not be nested.
type Key struct {
	// Path has the index of the column, followed by those of members if it is a struct.
	Path []int
	sortorder.Direction
}

// The first byte of a value in a key puts NULL in its place.
const nullFirst, notNull, nullLast = 0, 1, 2

// encode appends the value of a row to a key.
func (k *Key) encode(key []byte, columns []*column, at int) []byte {
	var c *column
	for _, index := range k.Path {
		c = columns[index]
		columns = c.children
		at += c.start

		switch {
		case !c.isNull(at):
		case k.NullsLast:
			return append(key, nullLast)
		default:
			return append(key, nullFirst)
		}
	}

	key = append(key, notNull)
	start := len(key)
	key = c.appendOrdered(key, at)
	if k.Descending {
		for i := start; i < len(key); i++ {
			key[i] = ^key[i]
		}
	}
	return key
}

// appendOrdered appends bytes that sort like a value, and that are not the beginning of another value's bytes.
func (c *column) appendOrdered(key []byte, at int) []byte {
	switch c.typ.ID() {
	case arrow.BOOL:
		return append(key, bitAt(c.in.values, at))
	case arrow.STRING, arrow.BINARY:
		return appendText(key, c.in.values[c.in.offsets[at]:c.in.offsets[at+1]])
	case arrow.FLOAT32:
		return appendFloat(key, float64(arrow.Float32Traits.CastFromBytes(c.in.values)[at]))
	case arrow.FLOAT64:
		return appendFloat(key, arrow.Float64Traits.CastFromBytes(c.in.values)[at])
	}

	// Integers, decimals, dates and times are signed, and their lowest byte comes first.
	start := len(key)
	key = appendFixed(key, c.in.values[at*c.width:], c.width)
	slices.Reverse(key[start:])
	key[start] ^= 0x80
	return key
}

// appendText ends a text with the bytes 0 0. A zero within it becomes 0 1, so "a" precedes "a\x00" whatever follows in the key.
func appendText(key, text []byte) []byte {
	for {
		zero := bytes.IndexByte(text, 0)
		if zero < 0 {
			return append(append(key, text...), 0, 0)
		}

		key = append(append(key, text[:zero]...), 0, 1)
		text = text[zero+1:]
	}
}

// appendFloat puts NaN above all numbers, as engines do.
func appendFloat(key []byte, f float64) []byte {
	bits := math.Float64bits(f)
	switch {
	case math.IsNaN(f):
		bits = math.MaxUint64
	case math.Signbit(f):
		bits = ^bits
	default:
		bits |= 1 << 63
	}

	return binary.BigEndian.AppendUint64(key, bits)
}
