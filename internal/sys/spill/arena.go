package spill

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// Ref identifies a record of an Arena by its block and its offset. 0 is none.
type Ref uint32

const (
	unit       = 8 // records begin at multiples of it
	offsetBits = 17
	firstBlock = 1 << 10
	maxBlock   = unit << offsetBits
	// maxBlocks leaves room for the rest of a batch, after which the owner sees the error.
	maxBlocks = 1<<(32-offsetBits) - 1<<10
)

var le = binary.LittleEndian

// Arena holds records of bytes. The room of freed records is used for new ones of about their size.
type Arena struct {
	space  *Space
	blocks [][]byte
	used   int         // of the last block
	unused map[int]Ref // lists of freed records, by size
}

// NewArena returns an empty Arena.
func (s *Space) NewArena() *Arena { return &Arena{space: s} }

// rounded returns the room for a record of n bytes. There are few different sizes.
func rounded(n int) int {
	step := max(unit, 1<<bits.Len(uint(n))>>4)
	return max(unit, (n+step-1)&-step)
}

// New returns a record of n zero bytes.
func (a *Arena) New(n int) Ref {
	n = rounded(n)
	if r := a.unused[n]; r != 0 {
		b := a.At(r)
		a.unused[n] = Ref(le.Uint32(b))
		clear(b[:4])
		return r
	}

	last := len(a.blocks) - 1
	if last < 0 || a.used+n > min(len(a.blocks[last]), maxBlock) {
		last++
		if last >= maxBlocks {
			a.space.fail(errors.New("a part of the query has more than 30 GiB of rows"))
		}
		size := max(min(firstBlock<<min(last, offsetBits), maxBlock), 1<<bits.Len(uint(n+unit-1)))
		a.blocks, a.used = append(a.blocks, a.space.block(size)), unit
	}

	r := Ref(last<<offsetBits | a.used/unit)
	a.used += n
	return r
}

// At returns the bytes that begin with a record.
func (a *Arena) At(r Ref) []byte { return a.blocks[r>>offsetBits][r&(1<<offsetBits-1)*unit:] }

// Free erases a record of n bytes.
func (a *Arena) Free(r Ref, n int) {
	n = rounded(n)
	if a.unused == nil {
		a.unused = map[int]Ref{}
	}
	b := a.At(r)[:n]
	clear(b)
	le.PutUint32(b, uint32(a.unused[n]))
	a.unused[n] = r
}

// Clear frees all records.
func (a *Arena) Clear() {
	for _, b := range a.blocks {
		a.space.release(b)
	}
	*a = Arena{space: a.space}
}
