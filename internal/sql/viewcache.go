package sql

import (
	"encoding/binary"
	"math/bits"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sys/spill"
)

const (
	// pageRows is the number of positions whose rows are stored together. A page has a bit for each of them, and then the rows of the bits
	// that are set, each after its length.
	pageRows  = 32
	maskBytes = pageRows / 8
	// blockRows is the number of positions that are read together when one is missing. It is a multiple of pageRows.
	blockRows = 16 << 10
	// scatteredBlocks is the number of blocks from which updates may count as scattered over a file.
	scatteredBlocks = 4
)

// rowCache has the rows that a scan returns from some parts of a file. The zero value is empty.
type rowCache struct {
	// covered has the positions that were read. If one of them has no row, that was deleted already or fails the scan's conditions.
	covered roaring64.Bitmap
	pages   []spill.Ref // 0 stands for a page without rows
	arena   *spill.Arena
}

// span returns the positions from from up to to.
func span(from, to uint64) *roaring64.Bitmap {
	set := roaring64.New()
	set.AddRange(from, to)
	return set
}

func (c *rowCache) missing(positions *roaring64.Bitmap) *roaring64.Bitmap {
	return roaring64.AndNot(positions, &c.covered)
}

// blocksFor returns the positions to read for some missing ones in a file of size rows. If updates have reached several blocks that are far
// apart, the others are likely to follow, and reading them at once saves requests.
func (c *rowCache) blocksFor(missing *roaring64.Bitmap, size uint64) *roaring64.Bitmap {
	blocks := roaring64.New()
	for it := missing.Iterator(); it.HasNext(); {
		first := it.PeekNext() / blockRows * blockRows
		blocks.AddRange(first, min(first+blockRows, size))
		it.AdvanceIfNeeded(first + blockRows)
	}

	reached := roaring64.Or(blocks, &c.covered)
	if reached.GetCardinality() >= scatteredBlocks*blockRows && reached.Maximum()-reached.Minimum() > size/2 {
		return c.missing(span(0, size))
	}
	return blocks
}

// cover prepares for the rows of some blocks, which a pageWriter must then add.
func (c *rowCache) cover(space *spill.Space, blocks *roaring64.Bitmap) {
	if c.arena == nil {
		c.arena = space.NewArena()
	}
	c.covered.Or(blocks)
}

func (c *rowCache) clear() {
	if c.arena != nil {
		c.arena.Clear()
	}
	*c = rowCache{}
}

// rowsAt returns the rows that the cache has at some positions.
func (c *rowCache) rowsAt(positions *roaring64.Bitmap) heldRows {
	return func(yield func([]byte, int64) bool) {
		for it := positions.Iterator(); c.pages != nil && it.HasNext(); {
			if row, ok := c.rowAt(it.Next()); ok && !yield(row, 1) {
				return
			}
		}
	}
}

func (c *rowCache) rowAt(position uint64) (row []byte, ok bool) {
	number, bit := position/pageRows, uint32(1)<<(position%pageRows)
	if number >= uint64(len(c.pages)) || c.pages[number] == 0 {
		return nil, false
	}

	page := rowReader(c.arena.At(c.pages[number]))
	mask := binary.LittleEndian.Uint32(page.take(maskBytes))
	if mask&bit == 0 {
		return nil, false
	}
	for range 1 + bits.OnesCount32(mask&(bit-1)) {
		row = page.take(int(page.number()))
	}
	return row, true
}

// pageWriter adds rows to caches. It needs them file by file, and in the order of their positions.
type pageWriter struct {
	cache     *rowCache
	number    int
	mask      uint32
	page, row []byte
}

func (w *pageWriter) add(cache *rowCache, b *expr.Batch, cols []int, positions []int64) {
	for i, position := range positions[:b.N] {
		if number := int(position / pageRows); cache != w.cache || number != w.number {
			w.flush()
			w.cache, w.number = cache, number
		}

		w.mask |= 1 << (position % pageRows)
		w.row = appendRow(w.row[:0], b, cols, i)
		w.page = append(binary.AppendVarint(w.page, int64(len(w.row))), w.row...)
	}
}

// flush stores the current page.
func (w *pageWriter) flush() {
	if w.mask == 0 {
		return
	}

	c := w.cache
	c.pages = append(c.pages, make([]spill.Ref, max(0, w.number+1-len(c.pages)))...)
	c.pages[w.number] = c.arena.New(maskBytes + len(w.page))
	stored := c.arena.At(c.pages[w.number])
	binary.LittleEndian.PutUint32(stored, w.mask)
	copy(stored[maskBytes:], w.page)

	w.mask = 0
	w.page = w.page[:0]
}
