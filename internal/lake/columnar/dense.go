package columnar

import (
	"encoding/binary"
	"fmt"
	"unsafe"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
)

// view returns the memory of the fixed-width values of an array, which may be a slice.
func view[T any](a arrow.Array) []T {
	b := a.Data().Buffers()[1].Bytes()
	var z T
	s := unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), len(b)/int(unsafe.Sizeof(z)))
	off := a.Data().Offset()
	return s[off : off+a.Len()]
}

// stringParts returns the offsets and the data of a string or binary array, which may be a slice.
func stringParts(a arrow.Array) (offs []int32, data []byte) {
	if a.Len() == 0 {
		return []int32{0}, nil
	}

	bufs := a.Data().Buffers()
	b := bufs[1].Bytes()
	offs = unsafe.Slice((*int32)(unsafe.Pointer(unsafe.SliceData(b))), len(b)/4)
	off := a.Data().Offset()
	if bufs[2] != nil {
		data = bufs[2].Bytes()
	}
	return offs[off : off+a.Len()+1], data
}

// width selects the field of a Vector for the values of a leaf.
type width uint8

const (
	wBits width = iota
	w1
	w2
	w4
	w8
	wDec4
	wDec8
	wDecFixed
	wBytes
)

// layout returns the Arrow layout of a type. ok is false if the array has another one.
func layout(t schema.Type, a arrow.Array) (width, bool) {
	id := a.DataType().ID()
	switch t.Kind {
	case schema.Boolean:
		return wBits, id == arrow.BOOL
	case schema.Byte:
		return w1, id == arrow.INT8
	case schema.Short:
		return w2, id == arrow.INT16
	case schema.Integer:
		return w4, id == arrow.INT32
	case schema.Date:
		return w4, id == arrow.DATE32
	case schema.Float:
		return w4, id == arrow.FLOAT32
	case schema.Long:
		return w8, id == arrow.INT64
	case schema.Double:
		return w8, id == arrow.FLOAT64
	case schema.Timestamp, schema.TimestampNTZ:
		ts, ok := a.DataType().(*arrow.TimestampType)
		return w8, ok && ts.Unit == arrow.Microsecond
	case schema.String:
		return wBytes, id == arrow.STRING || id == arrow.BINARY
	case schema.Binary:
		return wBytes, id == arrow.BINARY || id == arrow.STRING
	case schema.Decimal:
		d, ok := a.DataType().(*arrow.Decimal128Type)
		ok = ok && int(d.Scale) == t.Scale
		switch {
		case t.Precision <= 9:
			return wDec4, ok
		case t.Precision <= 18:
			return wDec8, ok
		}
		return wDecFixed, ok
	}

	return 0, false
}

// num is the memory layout of a decimal128, with the low half first.
type num struct {
	lo uint64
	hi int64
}

func fillAll(v *parquet.Vector, t schema.Type, a arrow.Array) error {
	l, ok := layout(t, a)
	if !ok {
		return fmt.Errorf("%w: Arrow's %s as %s", ErrType, a.DataType(), t)
	}
	if a.Len() == 0 {
		return nil
	}

	switch l {
	case wBits:
		b := a.(*array.Boolean)
		v.W1 = make([]uint8, b.Len())
		for i := range v.W1 {
			if b.Value(i) {
				v.W1[i] = 1
			}
		}
	case w1:
		s := view[int8](a)
		v.W4 = make([]uint32, len(s))
		for i, x := range s {
			v.W4[i] = uint32(int32(x))
		}
	case w2:
		s := view[int16](a)
		v.W4 = make([]uint32, len(s))
		for i, x := range s {
			v.W4[i] = uint32(int32(x))
		}
	case w4:
		v.W4 = view[uint32](a)
	case w8:
		v.W8 = view[uint64](a)
	case wDec4:
		s := view[num](a)
		v.W4 = make([]uint32, len(s))
		for i, x := range s {
			v.W4[i] = uint32(x.lo)
		}
	case wDec8:
		s := view[num](a)
		v.W8 = make([]uint64, len(s))
		for i, x := range s {
			v.W8[i] = x.lo
		}
	case wDecFixed:
		s := view[num](a)
		size := int(decimalBytes(t.Precision))
		v.Data = make([]byte, 0, len(s)*size)
		for _, x := range s {
			v.Data = appendFixed(v.Data, x, size)
		}
	case wBytes:
		v.Offs, v.Data = stringParts(a)
		v.Data = v.Data[:v.Offs[len(v.Offs)-1]]
	}

	return nil
}

func appendFixed(dst []byte, x num, size int) []byte {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], uint64(x.hi))
	binary.BigEndian.PutUint64(b[8:], x.lo)
	return append(dst, b[16-size:]...)
}

// fillValid copies the values that are not null, which have the level top in v.Defs.
func fillValid(v *parquet.Vector, t schema.Type, a arrow.Array, top uint8) error {
	v.Values = a.Len() - a.NullN()
	switch l, ok := layout(t, a); {
	case ok && l == w4:
		v.W4 = compact(view[uint32](a), v, top)
		return nil
	case ok && l == w8:
		v.W8 = compact(view[uint64](a), v, top)
		return nil
	case ok && l == wBytes:
		if offs, data := stringParts(a); tight(offs, v.Defs, top) {
			end := offs[a.Len()]
			v.Offs, v.Data = append(compact(offs, v, top), end), data[:end]
			return nil
		}
	}

	pick := make([]int32, 0, a.Len())
	for i := range a.Len() {
		if a.IsValid(i) {
			pick = append(pick, int32(i))
		}
	}
	v.Values = len(pick)
	return fillPicked(v, t, a, pick)
}

// tight reports whether the nulls of a string array have no bytes. That holds for the arrays that were built here.
func tight(offs []int32, defs []uint8, top uint8) bool {
	var inNulls int32
	for i, level := range defs {
		inNulls |= (offs[i+1] - offs[i]) * int32(top-level)
	}
	return inNulls == 0
}

// compact returns the elements that have the level top in v.Defs, with room for one more. It also copies the others and then overwrites
// them, which is faster than a branch that cannot be predicted.
func compact[T any](all []T, v *parquet.Vector, top uint8) []T {
	kept, n := make([]T, v.Values+1), 0
	for i, level := range v.Defs {
		kept[n] = all[i]
		n += int(level + 1 - top)
	}
	return kept[:n]
}

// fillPicked copies the values whose indexes are in pick.
func fillPicked(v *parquet.Vector, t schema.Type, a arrow.Array, pick []int32) error {
	l, ok := layout(t, a)
	if !ok {
		return fmt.Errorf("%w: Arrow's %s as %s", ErrType, a.DataType(), t)
	}
	if len(pick) == 0 {
		return nil
	}

	switch l {
	case wBits:
		b := a.(*array.Boolean)
		for _, i := range pick {
			x := uint8(0)
			if b.Value(int(i)) {
				x = 1
			}
			v.W1 = append(v.W1, x)
		}
	case w4:
		s := view[uint32](a)
		v.W4 = make([]uint32, len(pick))
		for k, i := range pick {
			v.W4[k] = s[i]
		}
	case w8:
		s := view[uint64](a)
		v.W8 = make([]uint64, len(pick))
		for k, i := range pick {
			v.W8[k] = s[i]
		}
	case wBytes:
		offs, data := stringParts(a)
		v.Offs = make([]int32, 1, len(pick)+1)
		for _, i := range pick {
			v.Data = append(v.Data, data[offs[i]:offs[i+1]]...)
			v.Offs = append(v.Offs, int32(len(v.Data)))
		}
	default: // narrow types go through a copy of the whole array
		all := &parquet.Vector{}
		if err := fillAll(all, t, a); err != nil {
			return err
		}
		size := int(0)
		if l == wDecFixed {
			size = int(decimalBytes(t.Precision))
		}

		for _, i := range pick {
			switch l {
			case w1, w2, wDec4:
				v.W4 = append(v.W4, all.W4[i])
			case wDec8:
				v.W8 = append(v.W8, all.W8[i])
			case wDecFixed:
				v.Data = append(v.Data, all.Data[int(i)*size:(int(i)+1)*size]...)
			}
		}
	}

	return nil
}
