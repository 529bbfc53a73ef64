package rowsort

import (
	"encoding/binary"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/bitutil"
	"github.com/apache/arrow/go/v17/arrow/memory"
)

// A row is the sequence of its values. Each begins with a varint, which is 0 for NULL. Otherwise it is one more than the length of a text
// or a list, or than the value of a boolean, or else 1. The bytes, elements or members follow.

// storage is the way in which Arrow stores a type.
type storage uint8

const (
	voidStorage storage = iota
	boolStorage
	fixedStorage
	bytesStorage
	listStorage // A map is a list of structs.
	structStorage
)

// column converts the values of one column or member between arrays and rows.
type column struct {
	typ      arrow.DataType
	storage  storage
	width    int // of a value with fixedStorage
	children []*column
	// in is the array that is encoded, whose first value has the index start. Its bitmap is nil if it has no NULL.
	in    buffers
	start int
	// out is the array that is decoded.
	out           buffers
	length, nulls int
}

// buffers are those of an array.
type buffers struct {
	valid, values []byte
	offsets       []int32
}

func newColumns(fields []arrow.Field) (columns []*column) {
	for _, f := range fields {
		c := &column{typ: f.Type}
		switch t := f.Type.(type) {
		case *arrow.NullType:
			c.storage = voidStorage
		case *arrow.BooleanType:
			c.storage = boolStorage
		case arrow.FixedWidthDataType:
			c.storage, c.width = fixedStorage, t.BitWidth()/8
		case *arrow.StructType:
			c.storage, c.children = structStorage, newColumns(t.Fields())
		case arrow.NestedType:
			c.storage, c.children = listStorage, newColumns(t.Fields())
		default:
			c.storage = bytesStorage
		}

		columns = append(columns, c)
	}

	return columns
}

// read makes an array the one that is encoded.
func (c *column) read(data arrow.ArrayData) {
	buffer := func(i int) []byte {
		if all := data.Buffers(); i < len(all) && all[i] != nil {
			return all[i].Bytes()
		}
		return nil
	}

	c.start = data.Offset()
	c.in = buffers{values: buffer(1)}
	if c.storage == bytesStorage || c.storage == listStorage {
		c.in = buffers{offsets: arrow.Int32Traits.CastFromBytes(buffer(1)), values: buffer(2)}
	}
	if data.NullN() != 0 {
		c.in.valid = buffer(0)
	}

	for i, child := range c.children {
		child.read(data.Children()[i])
	}
}

// isNull takes an index into the buffers, which includes start.
func (c *column) isNull(at int) bool {
	return c.storage == voidStorage || (len(c.in.valid) > 0 && !bitutil.BitIsSet(c.in.valid, at))
}

// encode appends a value to a row.
func (c *column) encode(row []byte, i int) []byte {
	at := c.start + i
	if c.isNull(at) {
		return append(row, 0)
	}

	switch c.storage {
	case boolStorage:
		row = append(row, 1+bitAt(c.in.values, at))
	case fixedStorage:
		row = appendFixed(append(row, 1), c.in.values[at*c.width:], c.width)
	case bytesStorage:
		value := c.in.values[c.in.offsets[at]:c.in.offsets[at+1]]
		row = append(binary.AppendUvarint(row, uint64(1+len(value))), value...)
	case listStorage:
		from, to := int(c.in.offsets[at]), int(c.in.offsets[at+1])
		row = binary.AppendUvarint(row, uint64(1+to-from))
		for element := from; element < to; element++ {
			row = c.children[0].encode(row, element)
		}
	case structStorage:
		row = append(row, 1)
		for _, member := range c.children {
			row = member.encode(row, at)
		}
	}

	return row
}

// appendFixed appends the first width bytes of src. It saves a call for the most common width.
func appendFixed(dst, src []byte, width int) []byte {
	if width == 8 {
		return binary.LittleEndian.AppendUint64(dst, binary.LittleEndian.Uint64(src))
	}
	return append(dst, src[:width]...)
}

func bitAt(bits []byte, i int) byte { return bits[i>>3] >> (i & 7) & 1 }

// resetBuilder begins a new array in the memory of the last one.
func (c *column) resetBuilder() {
	c.out = buffers{valid: c.out.valid[:0], values: c.out.values[:0], offsets: append(c.out.offsets[:0], 0)}
	c.length, c.nulls = 0, 0
	for _, child := range c.children {
		child.resetBuilder()
	}
}

// decode adds the first value of a row to the array, and returns the rest of the row.
func (c *column) decode(row []byte) []byte {
	header, size := binary.Uvarint(row)
	row = row[size:]
	if header == 0 {
		c.addNull()
		return row
	}

	at, n := c.addSlot(), int(header-1)
	switch c.storage {
	case boolStorage:
		bitutil.SetBitTo(c.out.values, at, n == 1)
	case fixedStorage:
		c.out.values = appendFixed(c.out.values, row, c.width)
		row = row[c.width:]
	case bytesStorage:
		c.out.values = append(c.out.values, row[:n]...)
		c.out.offsets = append(c.out.offsets, int32(len(c.out.values)))
		row = row[n:]
	case listStorage:
		for range n {
			row = c.children[0].decode(row)
		}
		c.out.offsets = append(c.out.offsets, int32(c.children[0].length))
	case structStorage:
		for _, member := range c.children {
			row = member.decode(row)
		}
	}

	return row
}

// addSlot extends the bitmaps by a valid value, and returns its index.
func (c *column) addSlot() int {
	if c.length&7 == 0 {
		c.out.valid = append(c.out.valid, 0xff)
		if c.storage == boolStorage {
			c.out.values = append(c.out.values, 0)
		}
	}

	c.length++
	return c.length - 1
}

func (c *column) addNull() {
	at := c.addSlot()
	bitutil.ClearBit(c.out.valid, at)
	c.nulls++

	switch c.storage {
	case fixedStorage:
		c.out.values = append(c.out.values, make([]byte, c.width)...)
	case bytesStorage, listStorage:
		c.out.offsets = append(c.out.offsets, c.out.offsets[at])
	case structStorage:
		for _, member := range c.children {
			member.addNull()
		}
	}
}

// built returns the array of the decoded values.
func (c *column) built() arrow.ArrayData {
	all := []*memory.Buffer{nil}
	if c.nulls > 0 && c.storage != voidStorage {
		all[0] = memory.NewBufferBytes(c.out.valid)
	}
	if c.storage == bytesStorage || c.storage == listStorage {
		all = append(all, memory.NewBufferBytes(arrow.Int32Traits.CastToBytes(c.out.offsets)))
	}
	if c.storage == boolStorage || c.storage == fixedStorage || c.storage == bytesStorage {
		all = append(all, memory.NewBufferBytes(c.out.values))
	}

	var children []arrow.ArrayData
	for _, child := range c.children {
		children = append(children, child.built())
	}
	return array.NewData(c.typ, c.length, all, children, c.nulls, 0)
}
