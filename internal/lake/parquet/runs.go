package parquet

import "bytes"

// Many columns have long runs of one value: a partition, an operation, or the levels of a column that is always null. This file finds such
// runs by comparing memory, which is many times faster than looking at each value.

// allEqual reports whether some numbers, of which there is at least one, are equal. They are if shifting them by one changes nothing.
func allEqual[T uint8 | uint32 | uint64](numbers []T) bool {
	return bytes.Equal(bytesOf(numbers[1:]), bytesOf(numbers[:len(numbers)-1]))
}

// runLength returns how many numbers at the start are equal to the first.
func runLength[T uint8 | uint32](numbers []T) int {
	const stride = 64

	n := 1
	for n+stride <= len(numbers) && allEqual(numbers[n-1:n+stride]) {
		n += stride
	}
	for n < len(numbers) && numbers[n] == numbers[0] {
		n++
	}
	return n
}

// isRun reports whether the n values of v from index at on are known to be equal. n must not be 0.
func (v *Vector) isRun(t Type, at, n int) bool {
	switch t {
	case Int32, Float:
		return allEqual(v.W4[at : at+n])
	case Int64, Double:
		return allEqual(v.W8[at : at+n])
	case ByteArray:
		return allTextsEqual(v.Data, v.Offs[at:at+n+1])
	}

	return false
}

// allTextsEqual is allEqual for the values between some offsets of data.
func allTextsEqual(data []byte, offs []int32) bool {
	n := len(offs) - 1
	if !bytes.Equal(data[offs[1]:offs[n]], data[offs[0]:offs[n-1]]) {
		return false
	}

	// The bytes of "a", "", "aa" and "a" repeat too.
	length := offs[1] - offs[0]
	for i := range n {
		if offs[i+1]-offs[i] != length {
			return false
		}
	}
	return true
}
