package rowcache

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/bitutil"
	"github.com/apache/arrow/go/v17/arrow/memory"
)

// A value is stored as a varint and its content. The varint is 0 for NULL, and otherwise the length of the content plus 1, so a reader can
// skip a value of any type. A row is stored like a struct.
//
//	number, time, boolean   its bytes in Arrow, without the zeros at their end
//	string, binary          its bytes
//	struct                  the values of its fields
//	array, map              the values of its elements, or a struct for each entry

// class is the way in which Arrow lays out a type.
type class int

const (
	nullClass class = iota
	boolClass
	fixedClass
	bytesClass
	listClass
	structClass
)

// classOf returns the class of a type that columnar.ArrowType returns, and the bytes of a value in fixedClass.
func classOf(t arrow.DataType) (_ class, width int) {
	switch t.ID() {
	case arrow.NULL:
		return nullClass, 0
	case arrow.BOOL:
		return boolClass, 0
	case arrow.STRING, arrow.BINARY:
		return bytesClass, 0
	case arrow.LIST, arrow.MAP:
		return listClass, 0
	case arrow.STRUCT:
		return structClass, 0
	}

	return fixedClass, t.Layout().Buffers[1].ByteWidth
}

// encoder reads the values of an array.
type encoder struct {
	class         class
	width, offset int
	valid, data   []byte
	offsets       []int32
	children      []encoder
}

func newEncoder(from arrow.ArrayData) encoder {
	buffer := func(i int) []byte {
		if all := from.Buffers(); i < len(all) && all[i] != nil {
			return all[i].Bytes()
		}
		return nil
	}

	e := encoder{offset: from.Offset(), valid: buffer(0), data: buffer(1)}
	e.class, e.width = classOf(from.DataType())
	if e.class == bytesClass || e.class == listClass {
		e.offsets = arrow.Int32Traits.CastFromBytes(buffer(1))
		e.data = buffer(2)
	}

	for _, child := range from.Children() {
		e.children = append(e.children, newEncoder(child))
	}
	return e
}

// rowEncoder returns the encoder for the rows of a record.
func rowEncoder(rec arrow.Record) encoder {
	e := encoder{class: structClass}
	for _, column := range rec.Columns() {
		e.children = append(e.children, newEncoder(column.Data()))
	}
	return e
}

// appendValue appends the ith value.
func (e *encoder) appendValue(out []byte, i int) []byte {
	i += e.offset
	if e.class == nullClass || (len(e.valid) > 0 && !bitutil.BitIsSet(e.valid, i)) {
		return append(out, 0)
	}

	var content []byte
	switch e.class {
	case boolClass:
		if bitutil.BitIsSet(e.data, i) {
			content = []byte{1}
		}
	case fixedClass:
		content = e.data[i*e.width:][:e.width]
		for len(content) > 0 && content[len(content)-1] == 0 {
			content = content[:len(content)-1]
		}
	case bytesClass:
		content = e.data[e.offsets[i]:e.offsets[i+1]]
	default:
		return e.appendNested(out, i)
	}

	return append(binary.AppendUvarint(out, uint64(len(content))+1), content...)
}

func (e *encoder) appendNested(out []byte, i int) []byte {
	start := len(out)
	if e.class == listClass {
		for element := e.offsets[i]; element < e.offsets[i+1]; element++ {
			out = e.children[0].appendValue(out, int(element))
		}
	} else {
		for field := range e.children {
			out = e.children[field].appendValue(out, i)
		}
	}

	var length [binary.MaxVarintLen64]byte
	return slices.Insert(out, start, binary.AppendUvarint(length[:0], uint64(len(out)-start)+1)...)
}

// cutValue returns the content of the first value, which is nil for NULL, and the values after it.
func cutValue(values []byte) (content, rest []byte) {
	length, n := binary.Uvarint(values)
	if length == 0 {
		return nil, values[n:]
	}
	end := n + int(length) - 1
	return values[n:end], values[end:]
}

// decoder builds an array from stored values.
type decoder struct {
	typ                  arrow.DataType
	class                class
	width, length, nulls int
	valid, data          []byte
	offsets              []int32
	children             []decoder
}

// newDecoder returns a decoder with room for some values.
func newDecoder(t arrow.DataType, values int) decoder {
	d := decoder{typ: t}
	d.class, d.width = classOf(t)
	d.data = make([]byte, 0, values*d.width)
	if d.class == bytesClass || d.class == listClass {
		d.offsets = make([]int32, 1, values+1)
	}

	if nested, ok := t.(arrow.NestedType); ok {
		for _, field := range nested.Fields() {
			d.children = append(d.children, newDecoder(field.Type, values))
		}
	}
	return d
}

// add appends a value with a content, or NULL if that is nil.
func (d *decoder) add(content []byte) {
	d.valid = appendBit(d.valid, d.length, content != nil)
	if content == nil {
		d.nulls++
	}

	switch d.class {
	case boolClass:
		d.data = appendBit(d.data, d.length, len(content) > 0)
	case fixedClass:
		d.data = append(d.data, content...)
		d.data = append(d.data, make([]byte, d.width-len(content))...)
	case bytesClass:
		d.data = append(d.data, content...)
		d.offsets = append(d.offsets, int32(len(d.data)))
	case listClass:
		for len(content) > 0 {
			content = d.children[0].addFirst(content)
		}
		d.offsets = append(d.offsets, int32(d.children[0].length))
	case structClass:
		for field := range d.children { // The fields of a NULL are NULL.
			content = d.children[field].addFirst(content)
		}
	case nullClass:
	}

	d.length++
}

// addFirst adds the first of some values, and returns the others.
func (d *decoder) addFirst(values []byte) []byte {
	content, rest := cutValue(values)
	d.add(content)
	return rest
}

func appendBit(bits []byte, i int, isSet bool) []byte {
	if i%8 == 0 {
		bits = append(bits, 0)
	}
	bitutil.SetBitTo(bits, i, isSet)
	return bits
}

// finish returns the values that were added.
func (d *decoder) finish() arrow.ArrayData {
	buffers := make([]*memory.Buffer, 1, 3)
	if d.nulls > 0 && d.class != nullClass {
		buffers[0] = memory.NewBufferBytes(d.valid)
	}

	if d.offsets != nil {
		buffers = append(buffers, memory.NewBufferBytes(arrow.Int32Traits.CastToBytes(d.offsets)))
	}
	if d.class == boolClass || d.class == fixedClass || d.class == bytesClass {
		buffers = append(buffers, memory.NewBufferBytes(d.data))
	}

	var children []arrow.ArrayData
	for i := range d.children {
		children = append(children, d.children[i].finish())
	}
	return array.NewData(d.typ, d.length, buffers, children, d.nulls, 0)
}
