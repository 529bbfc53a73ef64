package spill

import "runtime"

const (
	// The keys of a cluster share some bits of their hashes, so their slots fill whole pages of the table.
	clusters, pageSlots = 1024, 512
	// cachedRows is about the number of rows up to which an Index is in the processor's cache.
	cachedRows = 1 << 16
	// extentBytes is the room that a cluster takes from the Arena at a time.
	extentBytes = 4 << 10
)

// Loader fills an empty Index with many rows. Index.Add would miss the processor's cache at each level of a treap. A Loader instead stores
// the nodes of each cluster of keys together, and later links them into their treaps one cluster at a time.
//
// The Index must not be used until Flush has returned.
type Loader struct {
	index    *Index
	check    func() error
	clusters [clusters]cluster

	waiting, distinct, repeated int // numbers of rows
}

type cluster struct {
	waiting Ref // a list of nodes through their left links
	extents []Ref
	free    Ref // the rest of the last extent
	room    int
}

// NewLoader returns a Loader that calls check regularly while it links rows, and stops at its first error.
func (idx *Index) NewLoader(check func() error) *Loader { return &Loader{index: idx, check: check} }

// Add adds one copy of a row.
func (l *Loader) Add(key, row []byte) error {
	idx := l.index
	if l.distinct < cachedRows || l.repeated > l.distinct/4 { // A repeated row would take room while it waits.
		l.count(idx.Add(key, row, 1))
		return nil
	}

	c := &l.clusters[idx.hash(key)/pageSlots%clusters]
	fresh := c.allocate(&idx.nodes, nodeSize(key, row))
	setRef(idx.fill(fresh, key, row, 1)[leftAt:], c.waiting)
	c.waiting = fresh

	l.waiting++
	if l.waiting < 4*l.distinct {
		return nil
	}
	return l.Flush()
}

func (l *Loader) count(copies int64) {
	if copies == 1 {
		l.distinct++
	} else {
		l.repeated++
	}
}

func (c *cluster) allocate(nodes *Arena, size int) Ref {
	size = rounded(size)
	if size > extentBytes/8 {
		return nodes.New(size)
	}
	if size > c.room {
		c.free, c.room = nodes.New(extentBytes), extentBytes
		c.extents = append(c.extents, c.free)
	}

	r := c.free
	c.free += Ref(size / unit)
	c.room -= size
	return r
}

// prefetch reads the nodes of a cluster in the order of their addresses, which fills the cache much faster than following their links.
func (l *Loader) prefetch(c *cluster) {
	const lineBytes, maxExtents = 64, 2048
	var sum byte
	for _, r := range c.extents[:min(len(c.extents), maxExtents)] {
		extent := l.index.nodes.At(r)[:extentBytes]
		for at := 0; at < len(extent); at += lineBytes {
			sum += extent[at]
		}
	}
	runtime.KeepAlive(sum)
}

// Flush links the waiting rows into the Index.
func (l *Loader) Flush() error {
	idx, oldKeys := l.index, l.index.keys
	for i := range l.clusters {
		c, keysBefore := &l.clusters[i], idx.keys
		l.prefetch(c)

		for c.waiting != 0 {
			// The pages of this cluster are already as full as all will be in the end.
			idx.reserve(oldKeys + (idx.keys-keysBefore)*clusters)

			fresh := c.waiting
			node := idx.nodes.At(fresh)
			c.waiting = refAt(node[leftAt:])

			key, row, size := parts(node)
			copies := idx.add(key, row, 1, fresh)
			l.count(copies)
			if copies > 1 {
				idx.nodes.Free(fresh, size)
			}

			l.waiting--
			if l.waiting%cachedRows != 0 {
				continue
			}
			if err := l.check(); err != nil {
				return err
			}
		}
	}

	return nil
}

// Keys is like Index.Keys, in the order in which the loaded rows are fastest to read.
func (l *Loader) Keys(yield func(key []byte) bool) {
	const pageBytes = pageSlots * slotBytes
	idx := l.index
	for c := range clusters {
		l.prefetch(&l.clusters[c])
		for at := c * pageBytes; at < len(idx.slots); at += clusters * pageBytes {
			if !idx.keysIn(idx.slots[at:min(at+pageBytes, len(idx.slots))], yield) {
				return
			}
		}
	}
}
