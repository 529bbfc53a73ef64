package index

import "sluice.io/sluice/worker/silver/merge/fold"

// Lake supplies the entries that an Index or a Past does not have in memory. They never change: the entry of a row counts as long as its
// file is registered and does not list the row in Deleted. So Remove, Replace and Move do not find them, and need not.
type Lake interface {
	// Each, From and Below replace the methods of Index. They include the entries in memory, since those may hide tombstones.
	Each(h fold.Hash, f func(Entry) bool)
	From(e Entry, f func(Entry) bool)
	Below(e Entry, f func(Entry) bool)
	// EndedFrom and EndedBelow are like From and Below for the ended versions that are not in memory.
	EndedFrom(e Entry, f func(Entry) bool)
	EndedBelow(e Entry, f func(Entry) bool)
	// All calls f for the current rows that are not in memory and, if the table has no key, for the tombstones.
	All(f func(*Entry) bool)
	// Tombstone returns the tombstone of an entry that LakeTombstone has made.
	Tombstone(e Entry) Tombstone
	// DropFile is called before the ordinal of a file is freed.
	DropFile(ordinal uint32)
	// Count returns the number of live rows, including ended versions, and of stored tombstones that are not in memory.
	Count() (rows, tombstones int64)
	// Bytes returns the size of the entries.
	Bytes() int64
	// Err returns the error that has made a result incomplete, if there was one.
	Err() error
}

// WithLake makes idx look up entries in l too. l may be nil.
func (idx *Index) WithLake(l Lake) { idx.lake = l }

// WithLake makes p look up versions in l too. l may be nil.
func (p *Past) WithLake(l Lake) { p.lake = l }

// WithFlags returns the entry of a row with the flags that Unpositioned and Carried report.
func (e Entry) WithFlags(unpositioned, carried bool) Entry {
	if unpositioned {
		e.Row |= flagUnsequence
	}
	if carried {
		e.Row |= flagCarried
	}
	return e
}

// flagInLake is set in the Row of a tombstone that a Lake has.
const flagInLake = 1 << 31

// LakeTombstone returns the entry of a tombstone that a Lake has. digest tells it from others with the same mark.
func (e Entry) LakeTombstone(digest uint32) Entry {
	e.Row = digest | flagInLake
	return e
}

// InLake reports whether a tombstone is from a Lake.
func (e Entry) InLake() bool { return e.Row&flagInLake != 0 }

// Expired returns the time, in ms, before which tombstones have expired.
func (idx *Index) Expired() int64 { return idx.expired }

// Retain removes the entries in memory that keep rejects, with their tombstones, and frees their memory.
func (idx *Index) Retain(keep func(*Entry) bool) {
	idx.Table.retain(keep, func(e Entry) {
		if e.Gone() {
			idx.FreeTombstone(e)
		}
	})
	if idx.dead == 0 {
		idx.tombstones = nil
	}
}

// SwapEntries exchanges the entries in memory, with their tombstones, for those of another index. Both keep their files.
func (idx *Index) SwapEntries(other *Index) {
	idx.Table, other.Table = other.Table, idx.Table
	idx.tombstones, other.tombstones = other.tombstones, idx.tombstones
	idx.dead, other.dead = other.dead, idx.dead
}

// Retain removes the versions in memory that keep rejects, and frees their memory.
func (p *Past) Retain(keep func(*Entry) bool) { p.mem.retain(keep, func(Entry) {}) }

// Reserve makes room in memory for n further versions.
func (p *Past) Reserve(n int) { p.mem.Reserve(p.mem.Len() + n) }

// retain removes the entries that keep rejects, and passes them to removed.
func (t *Table) retain(keep func(*Entry) bool, removed func(Entry)) {
	var kept, lost []Entry
	for i := range t.shards {
		s := &t.shards[i]
		kept, lost = kept[:0], lost[:0]
		s.each(func(e *Entry) bool {
			if keep(e) {
				kept = append(kept, *e)
			} else {
				lost = append(lost, *e)
			}
			return true
		})

		if len(lost) < len(kept) {
			for _, e := range lost {
				t.Remove(e)
			}
		} else {
			t.n -= len(lost)
			s.refill(kept)
		}

		for _, e := range lost {
			removed(e)
		}
	}
}

// refill replaces the content of a shard.
func (s *shard) refill(entries []Entry) {
	*s = shard{}
	if len(entries) > 0 {
		s.resize(len(entries)*10/9 + 2)
	}
	for _, e := range entries {
		s.add(e)
	}
}
