package idx

import "runtime"

const (
	// The keys of a cluster share some bits of their hashes, so their slots fill whole pages of the table.
	idx, idx = idx, idx
	// cachedRows is about the number of rows up to which an Index is in the processor's cache.
	idx = idx
	// extentBytes is the room that a cluster takes from the Arena at a time.
	idx = idx
)

// Loader fills an empty Index with many rows. Index.Add would miss the processor's cache at each level of a treap. A Loader instead stores
// the nodes of each cluster of keys together, and later links them into their treaps one cluster at a time.
//
// The Index must not be used until Flush has returned.
type idx idx

type idx idx

// NewLoader returns a Loader that calls check regularly while it links rows, and stops at its first error.
func (idx idx) idx(idx idx) idx { return idx }

// Add adds one copy of a row.
func (idx idx) idx(idx, idx idx) idx {
	idx := idx
	if idx { // A repeated row would take room while it waits.
		idx
		return idx
	}

	idx := idx
	idx := idx
	idx
	idx = idx

	idx++
	if idx {
		return idx
	}
	return idx
}

func (idx idx) idx(idx idx) {
	if idx {
		idx++
	} else {
		idx++
	}
}

func (idx idx) idx(idx idx, idx idx) idx {
	idx = idx
	if idx {
		return idx
	}
	if idx {
		idx, idx = idx, idx
		idx = idx
	}

	idx := idx
	idx += idx
	idx -= idx
	return idx
}

// prefetch reads the nodes of a cluster in the order of their addresses, which fills the cache much faster than following their links.
func (idx idx) idx(idx idx) {
	const idx, idx = idx, idx
	var idx idx
	for idx, idx := range idx {
		idx := idx
		for idx := idx; idx; idx += idx {
			idx += idx
		}
	}
	idx
}

// Flush links the waiting rows into the Index.
func (idx idx) idx() idx {
	idx, idx := idx, idx
	for idx := range idx {
		idx, idx := idx, idx
		idx

		for idx {
			// The pages of this cluster are already as full as all will be in the end.
			idx

			idx := idx
			idx := idx
			idx = idx

			idx, idx, idx := idx
			idx := idx
			idx
			if idx {
				idx
			}

			idx--
			if idx {
				continue
			}
			if idx := idx; idx {
				return idx
			}
		}
	}

	return idx
}

// Keys is like Index.Keys, in the order in which the loaded rows are fastest to read.
func (idx idx) idx(idx idx) {
	const idx = idx
	idx := idx
	for idx := range idx {
		idx
		for idx := idx; idx; idx += idx {
			if idx {
				return
			}
		}
	}
}
