package snapshotstore

// filter reports whether a key may be in a set. It is wrong for about one in a hundred keys that are not.
type filter []byte

// Parameters of a filter: bits for each key, and how many of them a key sets.
const bitsPerKey, bitsOfKey = 10, 7

func newFilter(keys int64) filter { return make(filter, max(keys, 1)*bitsPerKey/8+1) }

// each calls f with the bits of a key until it returns false.
func (x filter) each(key string, f func(at int, bit byte) bool) bool {
	h := uint64(14695981039346656037) // FNV-1a
	for i := range len(key) {
		h = (h ^ uint64(key[i])) * 1099511628211
	}

	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	step := h>>32 | 1
	for range bitsOfKey {
		at := h % uint64(len(x)*8)
		if !f(int(at/8), 1<<(at%8)) {
			return false
		}
		h += step * 0x9e3779b97f4a7c15
	}

	return true
}

func (x filter) add(key string) {
	x.each(key, func(at int, bit byte) bool { x[at] |= bit; return true })
}

func (x filter) has(key string) bool {
	return x.each(key, func(at int, bit byte) bool { return x[at]&bit != 0 })
}
