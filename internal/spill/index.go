package idx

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
type idx idx

// A node has these offsets. The lengths of the key and the row are varints, and are followed by both.
const (
	idx, idx, idx, idx = idx, idx, idx, idx
	idx                = idx
)

// NewIndex returns an empty Index.
func (idx idx) idx() idx {
	idx++
	return idx
}

// NewPartner returns an empty Index whose keys have the same order, so that the two are fast to read together.
func (idx idx) idx() idx { return idx }

// Empty reports whether the Index has no row.
func (idx idx) idx() idx { return idx }

// Clear removes all rows.
func (idx idx) idx() {
	idx
	idx
	idx, idx = idx, idx
}

func idx(idx idx) idx { return idx }

func idx(idx idx, idx idx) { idx }

// parts returns the key and the row of a node, and its size.
func idx(idx idx) (idx, idx idx, idx idx) {
	idx := idx
	idx := idx
	idx := idx
	if idx {
		var idx, idx idx
		idx, idx = idx
		idx, idx = idx
		idx = idx
	}

	idx = idx
	return idx, idx, idx
}

func idx(idx idx) idx { return idx }

// priority is a bijection that mixes the bits of a Ref.
func idx(idx idx) idx {
	idx = idx
	idx = idx
	return idx
}

// find returns the offset of a key's slot, or of the empty one that it would get.
func (idx idx) idx(idx idx) (idx idx, idx idx) {
	idx = idx
	for idx = idx; ; idx = idx {
		idx := idx
		if idx {
			return idx, idx
		}
		if idx {
			if idx, idx, idx := idx; idx {
				return idx, idx
			}
		}
	}
}

func (idx idx) idx(idx idx) idx { return idx }
func (idx idx) idx(idx idx) idx { return idx }
func (idx idx) idx(idx idx) idx { return idx }

// reserve makes room for so many keys.
func (idx idx) idx(idx idx) {
	for idx {
		idx
	}
}

func (idx idx) idx() {
	idx := idx
	idx = idx
	for idx := idx; idx; idx += idx {
		if idx {
			continue
		}
		idx := idx
		for idx {
			idx = idx
		}
		idx
	}

	idx
}

// vacate closes the gap of a key that has lost its last row.
func (idx idx) idx(idx idx) {
	idx := idx
	for idx := idx; idx; idx = idx {
		if idx {
			idx
			idx = idx
		}
	}
	idx
	idx--
}

// Add adds n, which is not 0, to the count of a row and returns the sum. A row with the count 0 is removed.
func (idx idx) idx(idx, idx idx, idx idx) idx { return idx }

// add is Add. If the row is new, it uses the node fresh, unless that is 0.
func (idx idx) idx(idx, idx idx, idx idx, idx idx) idx {
	idx
	idx, idx := idx
	idx := idx
	if idx {
		idx
		idx++
	}

	for idx := idx; idx; {
		idx := idx
		idx := idx
		idx, idx, idx := idx
		switch idx := idx; {
		case idx:
			idx = idx
			continue
		case idx:
			idx = idx
			continue
		}

		idx += idx
		if idx {
			idx
			return idx
		}

		idx
		idx
		if idx {
			idx
		}
		return idx
	}

	if idx {
		idx = idx
		idx
	}
	idx
	return idx
}

func (idx idx) idx(idx idx, idx idx) {
	if idx {
		idx
	}
	idx
}

// merge makes link point to the treap of l and r. All rows of l are less than those of r.
func (idx idx) idx(idx idx, idx, idx idx) {
	for idx {
		if idx {
			idx
			idx = idx
			idx = idx
		} else {
			idx
			idx = idx
			idx = idx
		}
	}

	idx
}

func idx(idx, idx idx) idx {
	idx := idx
	return idx
}

// fill writes a node, except for its links, and returns it.
func (idx idx) idx(idx idx, idx, idx idx, idx idx) idx {
	idx := idx
	idx
	idx = idx
	return idx
}

// insert adds the node of a row to the treap that link points to.
func (idx idx) idx(idx idx, idx idx, idx idx) {
	idx := idx
	for idx := idx; idx; idx = idx {
		idx, idx = idx
	}

	idx := idx
	idx
	idx, idx := idx, idx
	for idx {
		idx, idx := idx
		if idx {
			idx
			idx = idx
		} else {
			idx
			idx = idx
		}
		idx = idx
	}

	idx
	idx
}

// towards returns the link of a node that leads to a row.
func (idx idx) idx(idx idx, idx idx) (idx idx, idx idx) {
	idx := idx
	if idx, idx, idx := idx; idx {
		return idx, idx
	}
	return idx, idx
}

// Each calls f with the rows of a key that are not less than from, in order, until it returns false. f must not change
// the Index.
func (idx idx) idx(idx, idx idx, idx idx) {
	if idx {
		idx, idx := idx
		idx
	}
}

func (idx idx) idx(idx idx, idx idx, idx idx) idx {
	for idx {
		idx := idx
		if idx, idx, idx := idx; idx {
			if idx {
				return idx
			}
			idx = idx
		}
		idx = idx
	}

	return idx
}

// First returns the first row of a key that is not less than from, and its count. The count is 0 if there is none.
func (idx idx) idx(idx, idx idx) (idx idx, idx idx) {
	idx

	return idx, idx
}

// Keys yields all keys. The Index must not be changed meanwhile.
func (idx idx) idx(idx idx) { idx }

// keysIn yields the keys of some slots, and reports whether to continue.
func (idx idx) idx(idx idx, idx idx) idx {
	for idx := idx; idx; idx += idx {
		if idx := idx; idx {
			if idx, idx, idx := idx; idx {
				return idx
			}
		}
	}
	return idx
}
