package rowsort

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// item is a header with the item's size and the end of its key, followed by the key and the row.
type item []byte

const headerBytes = 8

func (it item) size() int   { return int(binary.LittleEndian.Uint32(it)) }
func (it item) keyEnd() int { return int(binary.LittleEndian.Uint32(it[4:])) }
func (it item) key() []byte { return it[headerBytes:it.keyEnd()] }
func (it item) row() []byte { return it[it.keyEnd():] }

// items returns the next item, which is valid until the next call, or nil at the end.
type items func() (item, error)

// buffer holds items in memory.
type buffer struct {
	limit          int
	data           []byte
	entries, spare []entry
}

// entry stands for an item while it is sorted. word has eight bytes of its key, so that most comparisons need not visit the item.
type entry struct {
	word   uint64
	offset int
}

// entryBytes is what an item takes in entries and spare.
const entryBytes = 32

// fits reports whether there is room for a key and a row of a size. An empty buffer takes any.
func (b *buffer) fits(size int) bool {
	return len(b.entries) == 0 || len(b.data)+headerBytes+size+entryBytes*len(b.entries) <= b.limit
}

func (b *buffer) add(key, row []byte) {
	size := headerBytes + len(key) + len(row)
	if needed := len(b.data) + size; needed > cap(b.data) { // append would copy a large buffer many times, and exceed the limit.
		b.data = append(make([]byte, 0, max(needed, min(8*needed, b.limit))), b.data...)
	}

	b.entries = append(b.entries, entry{offset: len(b.data)})
	b.data = binary.LittleEndian.AppendUint32(b.data, uint32(size))
	b.data = binary.LittleEndian.AppendUint32(b.data, uint32(headerBytes+len(key)))
	b.data = append(append(b.data, key...), row...)
}

func (b *buffer) reset() {
	b.data = b.data[:0]
	b.entries = b.entries[:0]
}

func (b *buffer) item(e entry) item {
	rest := item(b.data[e.offset:])
	return rest[:rest.size()]
}

// sorted returns the items in the order of their keys.
func (b *buffer) sorted() items {
	b.spare = slices.Grow(b.spare[:0], len(b.entries))
	b.sortFrom(b.entries, 0)

	rest := b.entries
	return func() (item, error) {
		if len(rest) == 0 {
			return nil, nil
		}

		it := b.item(rest[0])
		rest = rest[1:]
		return it, nil
	}
}

// Comparing whole keys is faster for at most fewEntries, and for keys that agree in their first longPrefix bytes.
const fewEntries, longPrefix = 24, 128

// sortFrom sorts entries whose keys agree in their first depth bytes. It sorts them by the next eight bytes, and then does the same for
// each group in which those are equal too.
func (b *buffer) sortFrom(entries []entry, depth int) {
	if len(entries) < 2 || len(b.item(entries[0]).key()) <= depth { // No key is the beginning of another, so all of them end here.
		return
	}
	if len(entries) <= fewEntries || depth >= longPrefix {
		slices.SortStableFunc(entries, func(e, f entry) int { return bytes.Compare(b.item(e).key(), b.item(f).key()) })
		return
	}

	for i := range entries {
		var word [8]byte
		copy(word[:], b.item(entries[i]).key()[depth:])
		entries[i].word = binary.BigEndian.Uint64(word[:])
	}
	radixSort(entries, b.spare[:len(entries)])

	for len(entries) > 0 {
		n := 1
		for n < len(entries) && entries[n].word == entries[0].word {
			n++
		}
		b.sortFrom(entries[:n], depth+8)
		entries = entries[n:]
	}
}

// radixSort sorts entries by their words, with one stable pass for each byte in which they differ.
func radixSort(entries, spare []entry) {
	var differing uint64
	for _, e := range entries {
		differing |= e.word ^ entries[0].word
	}

	from, to := entries, spare
	for shift := 0; shift < 64; shift += 8 {
		if byte(differing>>shift) == 0 {
			continue
		}

		var places [256]int
		for _, e := range from {
			places[byte(e.word>>shift)]++
		}
		sum := 0
		for digit, count := range &places {
			places[digit] = sum
			sum += count
		}

		for _, e := range from {
			digit := byte(e.word >> shift)
			to[places[digit]] = e
			places[digit]++
		}
		from, to = to, from
	}

	copy(entries, from)
}
