package parquet

import (
	"strings"
	"unsafe"
)

// Raw returns an empty slice with capacity for n values of a type without pointers. The memory is not cleared: write
// before reading.
func Raw[T any](n int) []T {
	var z T
	if n == 0 {
		return nil
	}
	var b strings.Builder // the only allocation in Go that does not clear memory
	b.Grow(n * int(unsafe.Sizeof(z)))
	b.WriteByte(0)
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.StringData(b.String()))), n)[:0]
}

// doubled returns s with room for n more elements. append grows a large slice by only a quarter, which allocates five times its final size.
func doubled[T uint8 | uint32](s []T, n int) []T {
	if cap(s)-len(s) >= n {
		return s
	}
	return append(make([]T, 0, max(2*len(s), len(s)+n)), s...)
}

// castTo returns the first n elements of b's memory as T.
func castTo[T uint32 | uint64](b []byte, n int) []T {
	if n == 0 {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), n)
}

// aligned reports whether b's memory may be used as words of this size.
func aligned(b []byte, size uintptr) bool {
	return uintptr(unsafe.Pointer(unsafe.SliceData(b)))%size == 0
}

// copy16 copies 16 bytes. Both slices must have the capacity.
func copy16(dst []byte, at int, src []byte, from int) {
	d := dst[at : at+16 : cap(dst)]
	*(*[16]byte)(d) = *(*[16]byte)(src[from : from+16])
}

// shortValue is the longest value that copyShort copies.
const shortValue = 32

// copyShort copies short values from src[p:], where each follows its length as in PLAIN, to data[dp:], and stores their
// ends in offs. It stops at a long value, and when source or target lack room for copying more than is needed. It
// returns the number of values and the new positions. It may read past the end of a page into the slack; the caller
// detects that by p.
func copyShort(offs []int32, data []byte, dp int, src []byte, p int) (n, np, ndp int) {
	lastP, lastDP := len(src)-4-shortValue, len(data)-shortValue
	to := unsafe.Pointer(unsafe.SliceData(data))
	from := unsafe.Pointer(unsafe.SliceData(src))

	ends := unsafe.Pointer(unsafe.SliceData(offs))
	for n < len(offs) && uint(p) <= uint(lastP) && uint(dp) <= uint(lastDP) && lastP >= 0 && lastDP >= 0 {
		at := unsafe.Add(from, p)
		l := int(*(*uint32)(at))
		if l > shortValue {
			break
		}

		*(*[16]byte)(unsafe.Add(to, dp)) = *(*[16]byte)(unsafe.Add(at, 4))
		if l > 16 {
			*(*[16]byte)(unsafe.Add(to, dp+16)) = *(*[16]byte)(unsafe.Add(at, 20))
		}
		p += 4 + l
		dp += l
		*(*int32)(unsafe.Add(ends, 4*n)) = int32(dp)
		n++
	}

	return n, p, dp
}
