package parquet

import (
	"encoding/binary"
	"unsafe"
)

// A page consists of its levels and then its values, but the size of the levels is known only when the page ends. So the plain values are
// collected behind a gap. The levels are later put at the end of that gap, and the values need not be copied:
//
//	c.page   [ unused | levels | values … | free ]
//	c.plain                    [ values … ]

// growPlain makes room for n more bytes in c.plain.
func (c *ColumnWriter) growPlain(n int) {
	if cap(c.plain)-len(c.plain) >= n {
		return
	}

	size := max(min(2*cap(c.plain), c.opts.PageBytes+c.opts.PageBytes/8), len(c.plain)+n)
	gap := 8 * (2 + size/512) // This is about one bit for every eight bytes, and keeps numbers aligned.
	c.page = Raw[byte](gap + size)
	c.plain = append(c.page[gap:gap], c.plain...)
}

// appendPlain appends encoded values to c.plain.
func (c *ColumnWriter) appendPlain(values []byte) {
	c.growPlain(len(values))
	c.plain = append(c.plain, values...)
}

// appendByteArrays appends the values between some offsets of data to c.plain, each after its length.
func (c *ColumnWriter) appendByteArrays(data []byte, offs []int32) {
	from := int(offs[0])
	c.growPlain(int(offs[len(offs)-1]) - from + 4*len(offs) + shortValue)

	at := len(c.plain)
	plain := c.plain[:cap(c.plain)]
	for _, end := range offs[1:] {
		length := int(end) - from
		binary.LittleEndian.PutUint32(plain[at:], uint32(length))
		at += 4

		// Copying a fixed size needs no call. The next value overwrites the excess.
		if length <= shortValue && from+shortValue <= len(data) {
			target, source := plain[at:at+shortValue], data[from:from+shortValue]
			copy16(target, 0, source, 0)
			copy16(target, 16, source, 16)
		} else {
			copy(plain[at:], data[from:end])
		}

		at += length
		from += length
	}

	c.plain = plain[:at]
}

// plainPage returns the levels followed by c.plain.
func (c *ColumnWriter) plainPage(levels []byte) []byte {
	gap := cap(c.page) - cap(c.plain)
	if len(levels) > gap {
		c.work.page = append(levels, c.plain...)
		return c.work.page
	}

	page := c.page[gap-len(levels) : gap+len(c.plain)]
	copy(page, levels)
	return page
}

// bytesOf returns the memory of some numbers, which is also their plain encoding.
func bytesOf[T uint8 | uint32 | uint64](numbers []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(numbers))), len(numbers)*int(unsafe.Sizeof(T(0))))
}
