// Package recordbuf reuses the memory of batches of records.
package recordbuf

import (
	"math/bits"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/poison"
	"sluice.io/sluice/internal/sys/reuse"
)

// Buffer holds records, and the bytes and headers that they refer to. It is owned by one goroutine at a time.
type Buffer struct {
	Records []connectors.Record
	Headers []connectors.Header
	// Bytes must not grow beyond its capacity.
	Bytes []byte
}

const minShift, maxShift = 10, 24

// MaxReused is the capacity of the largest Buffer that is reused. The bytes of a larger one stay valid after Release.
const MaxReused = 1 << maxShift

// pools has the unused buffers for each capacity, which is a power of two.
var pools [maxShift + 1]reuse.Pool[Buffer]

func shiftOf(n int) int { return bits.Len(uint(max(n, 1<<minShift) - 1)) }

// Capacity returns the capacity of the Buffer that Get returns for n bytes.
func Capacity(n int) int {
	if n > MaxReused {
		return n
	}
	return 1 << shiftOf(n)
}

// Get returns an empty Buffer with room for at least n bytes.
func Get(n int) *Buffer {
	if n <= MaxReused {
		if b := pools[shiftOf(n)].Get(); b != nil {
			return b
		}
	}
	return &Buffer{Bytes: make([]byte, 0, Capacity(n))}
}

// Free returns the bytes that are not taken yet.
func (b *Buffer) Free() []byte { return b.Bytes[len(b.Bytes):cap(b.Bytes)] }

// Take returns the first n free bytes, and marks them as taken.
func (b *Buffer) Take(n int) []byte {
	taken := b.Free()[:n:n]
	b.Bytes = b.Bytes[:len(b.Bytes)+n]
	return taken
}

// Copy returns a copy of src, which must fit into the free bytes. The copy of nil is nil.
func (b *Buffer) Copy(src []byte) []byte {
	if src == nil {
		return nil
	}
	return b.Take(copy(b.Free()[:len(src)], src))
}

// Release passes the Buffer on to a later Get. Nothing may refer to its contents afterwards. It does nothing for a nil Buffer.
func (b *Buffer) Release() {
	if b == nil || cap(b.Bytes) > MaxReused {
		return
	}
	clear(b.Records)
	clear(b.Headers)
	poison.Bytes(b.Bytes)
	poison.Fill(b.Records, connectors.Record{Topic: "released", Partition: -1, Offset: -1})
	*b = Buffer{Records: b.Records[:0], Headers: b.Headers[:0], Bytes: b.Bytes[:0]}
	pools[shiftOf(cap(b.Bytes))].Put(b)
}
