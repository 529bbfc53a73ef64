package spill

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/bits"

	"github.com/zeebo/xxh3"
)

// Index counts rows under keys, and keeps the rows of each key in the order of their bytes. Changing a count, and finding
// the first row of a key from some bytes on, cost the logarithm of the number of the key's rows.
//
// It is a hash table of keys with linear probing, and a treap for each key. The slices that it returns are valid until
// their row is removed.
type Index struct {
	nodes Arena
	slots []byte // the Ref of a treap's root, and 32 bits of its key's hash
	keys  int
	seed  uint64 // differs between Indexes, since keys are copied from one to another in the order of their slots
}

// A node has these offsets. The lengths of the key and the row are varints, and are followed by both.
const (
	leftAt, rightAt, countAt, lengthsAt = 0, 4, 8, 12
	slotBytes                           = 8
)

// NewIndex returns an empty Index.
func (s *Space) NewIndex() *Index {
	s.seed++
	return &Index{nodes: Arena{space: s}, seed: s.seed}
}

// NewPartner returns an empty Index whose keys have the same order, so that the two are fast to read together.
func (idx *Index) NewPartner() *Index {
	return &Index{nodes: Arena{space: idx.nodes.space}, seed: idx.seed}
}

// Empty reports whether the Index has no row.
func (idx *Index) Empty() bool { return idx.keys == 0 }

// Clear removes all rows.
func (idx *Index) Clear() {
	idx.nodes.Clear()
	idx.nodes.space.release(idx.slots)
	idx.slots, idx.keys = nil, 0
}

func refAt(link []byte) Ref { return Ref(le.Uint32(link)) }

func setRef(link []byte, r Ref) { le.PutUint32(link, uint32(r)) }

// parts returns the key and the row of a node, and its size.
func parts(node []byte) (key, row []byte, size int) {
	k := uint64(node[lengthsAt])
	r := uint64(node[lengthsAt+1])
	at := lengthsAt + 2
	if k|r >= 0x80 {
		var n, m int
		k, n = binary.Uvarint(node[lengthsAt:])
		r, m = binary.Uvarint(node[lengthsAt+n:])
		at = lengthsAt + n + m
	}

	size = at + int(k+r)
	return node[at : at+int(k) : at+int(k)], node[at+int(k) : size : size], size
}

func count(node []byte) int64 { return int64(int32(le.Uint32(node[countAt:]))) }

// priority is a bijection that mixes the bits of a Ref.
func priority(r Ref) Ref {
	r = (r ^ r>>16) * 0x7feb352d
	r = (r ^ r>>15) * 0x846ca68b
	return r ^ r>>16
}

// find returns the offset of a key's slot, or of the empty one that it would get.
func (idx *Index) find(key []byte) (at int, hash uint32) {
	hash = idx.hash(key)
	for at = idx.home(hash); ; at = idx.next(at) {
		root := refAt(idx.slots[at:])
		if root == 0 {
			return at, hash
		}
		if le.Uint32(idx.slots[at+4:]) == hash {
			if k, _, _ := parts(idx.nodes.At(root)); bytes.Equal(k, key) {
				return at, hash
			}
		}
	}
}

func (idx *Index) hash(key []byte) uint32 { return uint32(xxh3.HashSeed(key, idx.seed)) }
func (idx *Index) home(hash uint32) int   { return int(hash) * slotBytes & (len(idx.slots) - 1) }
func (idx *Index) next(at int) int        { return (at + slotBytes) & (len(idx.slots) - 1) }

// reserve makes room for so many keys.
func (idx *Index) reserve(keys int) {
	for 4*slotBytes*keys > 3*len(idx.slots) {
		idx.grow()
	}
}

func (idx *Index) grow() {
	old := idx.slots
	idx.slots = idx.nodes.space.block(max(2*len(old), 16*slotBytes))
	for from := 0; from < len(old); from += slotBytes {
		if refAt(old[from:]) == 0 {
			continue
		}
		at := idx.home(le.Uint32(old[from+4:]))
		for refAt(idx.slots[at:]) != 0 {
			at = idx.next(at)
		}
		copy(idx.slots[at:], old[from:from+slotBytes])
	}

	idx.nodes.space.release(old)
}

// vacate closes the gap of a key that has lost its last row.
func (idx *Index) vacate(gap int) {
	mask := len(idx.slots) - 1
	for at := idx.next(gap); refAt(idx.slots[at:]) != 0; at = idx.next(at) {
		if (at-idx.home(le.Uint32(idx.slots[at+4:])))&mask >= (at-gap)&mask {
			copy(idx.slots[gap:], idx.slots[at:at+slotBytes])
			gap = at
		}
	}
	clear(idx.slots[gap : gap+slotBytes])
	idx.keys--
}

// Add adds n, which is not 0, to the count of a row and returns the sum. A row with the count 0 is removed.
func (idx *Index) Add(key, row []byte, n int64) int64 { return idx.add(key, row, n, 0) }

// add is Add. If the row is new, it uses the node fresh, unless that is 0.
func (idx *Index) add(key, row []byte, n int64, fresh Ref) int64 {
	idx.reserve(idx.keys + 1)
	at, hash := idx.find(key)
	root := idx.slots[at:]
	if refAt(root) == 0 {
		le.PutUint32(root[4:], hash)
		idx.keys++
	}

	for link := root; refAt(link) != 0; {
		r := refAt(link)
		node := idx.nodes.At(r)
		_, has, size := parts(node)
		switch d := bytes.Compare(row, has); {
		case d < 0:
			link = node[leftAt:]
			continue
		case d > 0:
			link = node[rightAt:]
			continue
		}

		n += count(node)
		if n != 0 {
			idx.setCount(node, n)
			return n
		}

		idx.merge(link, refAt(node[leftAt:]), refAt(node[rightAt:]))
		idx.nodes.Free(r, size)
		if refAt(root) == 0 {
			idx.vacate(at)
		}
		return 0
	}

	if fresh == 0 {
		fresh = idx.nodes.New(nodeSize(key, row))
		idx.fill(fresh, key, row, n)
	}
	idx.insert(root, fresh, row)
	return n
}

func (idx *Index) setCount(node []byte, n int64) {
	if n != int64(int32(n)) {
		idx.nodes.space.fail(errors.New("a part of the query has more than 2^31 equal rows"))
	}
	le.PutUint32(node[countAt:], uint32(n))
}

// merge makes link point to the treap of l and r. All rows of l are less than those of r.
func (idx *Index) merge(link []byte, l, r Ref) {
	for l != 0 && r != 0 {
		if priority(l) > priority(r) {
			setRef(link, l)
			link = idx.nodes.At(l)[rightAt:]
			l = refAt(link)
		} else {
			setRef(link, r)
			link = idx.nodes.At(r)[leftAt:]
			r = refAt(link)
		}
	}

	setRef(link, l|r)
}

func nodeSize(key, row []byte) int {
	withLength := func(b []byte) int { return (bits.Len(uint(len(b))|1)+6)/7 + len(b) }
	return lengthsAt + withLength(key) + withLength(row)
}

// fill writes a node, except for its links, and returns it.
func (idx *Index) fill(r Ref, key, row []byte, n int64) []byte {
	node := idx.nodes.At(r)
	idx.setCount(node, n)
	node = binary.AppendUvarint(binary.AppendUvarint(node[:lengthsAt], uint64(len(key))), uint64(len(row)))
	return append(append(node, key...), row...)
}

// insert adds the node of a row to the treap that link points to.
func (idx *Index) insert(link []byte, fresh Ref, row []byte) {
	node := idx.nodes.At(fresh)
	for r := refAt(link); r != 0 && priority(r) > priority(fresh); r = refAt(link) {
		link, _ = idx.towards(r, row)
	}

	below := refAt(link)
	setRef(link, fresh)
	less, greater := node[leftAt:], node[rightAt:]
	for below != 0 {
		next, left := idx.towards(below, row)
		if left {
			setRef(greater, below)
			greater = next
		} else {
			setRef(less, below)
			less = next
		}
		below = refAt(next)
	}

	setRef(less, 0)
	setRef(greater, 0)
}

// towards returns the link of a node that leads to a row.
func (idx *Index) towards(r Ref, row []byte) (link []byte, left bool) {
	node := idx.nodes.At(r)
	if _, has, _ := parts(node); bytes.Compare(row, has) < 0 {
		return node[leftAt:], true
	}
	return node[rightAt:], false
}

// Each calls f with the rows of a key that are not less than from, in order, until it returns false. f must not change
// the Index.
func (idx *Index) Each(key, from []byte, f func(row []byte, n int64) bool) {
	if idx.keys > 0 {
		at, _ := idx.find(key)
		idx.walk(refAt(idx.slots[at:]), from, f)
	}
}

func (idx *Index) walk(r Ref, from []byte, f func(row []byte, n int64) bool) bool {
	for r != 0 {
		node := idx.nodes.At(r)
		if _, row, _ := parts(node); bytes.Compare(row, from) >= 0 {
			if !idx.walk(refAt(node[leftAt:]), from, f) || !f(row, count(node)) {
				return false
			}
			from = nil
		}
		r = refAt(node[rightAt:])
	}

	return true
}

// First returns the first row of a key that is not less than from, and its count. The count is 0 if there is none.
func (idx *Index) First(key, from []byte) (row []byte, n int64) {
	idx.Each(key, from, func(r []byte, c int64) bool {
		row, n = r, c
		return false
	})
	return row, n
}

// Keys yields all keys. The Index must not be changed meanwhile.
func (idx *Index) Keys(yield func(key []byte) bool) { idx.keysIn(idx.slots, yield) }

// keysIn yields the keys of some slots, and reports whether to continue.
func (idx *Index) keysIn(slots []byte, yield func(key []byte) bool) bool {
	for at := 0; at < len(slots); at += slotBytes {
		if r := refAt(slots[at:]); r != 0 {
			if key, _, _ := parts(idx.nodes.At(r)); !yield(key) {
				return false
			}
		}
	}
	return true
}
