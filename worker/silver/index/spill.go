package index

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"sluice.io/sluice/worker/silver/fold"
)

// WithSpill configures spilling. s.Whole must not change once entries are on disk.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) WithSpill(s Spill) { x.spill = s }

// Whole returns Spill.Whole.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) Whole() bool { return x.spill.Whole }

// Spilled returns the number of bytes that the index has on disk or in a Lake.
func (x *Index) Spilled() int64 {
	if x.lake != nil {
		return x.lake.Bytes()
	}
	return x.disk.size()
}

// Err returns the first error of the disk or the Lake. After an error, lookups cannot be trusted (D8).
func (x *Index) Err() error {
	if x.lake != nil {
		return x.lake.Err()
	}
	return x.disk.err
}

// Over reports whether the index exceeds its memory limit or wastes disk space. If so, call Shrink.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) Over() bool {
	return x.Table.n > 0 && x.spill.over(x.held()) || x.disk.wasteful(x.inMemory) != nil
}

func (x *Index) inMemory(s int) int { return x.shards[s].len() }

// minRoom is the minimum number of entries buffered before spilling, however low the memory limit is.
const minRoom = 1 << 10

// Room returns how many of n entries fit in memory.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) Room(n int) int {
	if x.spill.Dir == "" || x.spill.Limit == nil {
		return n
	}
	return min(n, max(int(x.spill.Limit()/40), minRoom))
}

// Shrink spills or rewrites one range of shards at a time until Over is false. It returns the hashes that turned out to have
// several entries on disk.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) Shrink() (twice []fold.Hash, err error) {
	m := mover{x: x}
	for err == nil && x.Over() {
		if r := x.disk.wasteful(x.inMemory); r != nil {
			err = m.part(r.begin, r.end)
		} else {
			err = m.part(x.disk.fullest(x.heldBy))
		}
	}
	return m.twice, err
}

// Compact moves all that is in memory to disk.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) Compact() (twice []fold.Hash, err error) {
	m := mover{x: x}
	err = m.parts(0, shards)
	return m.twice, err
}

// mover moves entries from memory to disk.
type mover struct {
	x      *Index
	sorted []Entry
	graves []Grave // of the shard that is moved
	last   Entry
	known  bool // last comes from disk
	twice  []fold.Hash
}

// parts spills the shards [begin, end), one part at a time.
func (m *mover) parts(begin, end int) (err error) {
	for s := begin; err == nil && s < end; {
		next := min(m.x.disk.part(s), end)
		err = m.part(s, next)
		s = next
	}
	return err
}

// part spills the shards of one part (see disk.part).
func (m *mover) part(begin, end int) error {
	x := m.x
	if len(x.files) > maxRunFile {
		return fmt.Errorf("spill the key index: %d files exceed its capacity", len(x.files))
	}
	n := x.disk.runs[begin].len()
	for s := begin; s < end; s++ {
		n += x.shards[s].len()
	}
	return x.disk.rewrite(x.spill, begin, end, n, m)
}

// fresh removes and returns the in-memory entries of a shard. It releases the shard's memory at once, so that the old and new
// copies are not both retained.
func (m *mover) fresh(s int, order func(a, b Entry) int) []Entry {
	x := m.x
	if x.graves != nil {
		m.graves = x.graves[s].graves
		x.graves[s] = graveyard{}
	}
	m.sorted = x.Table.take(s, m.sorted[:0], order)
	return m.sorted
}

// take removes the entries of shard s and returns them sorted. l is an empty buffer to reuse.
func (t *Table) take(s int, l []Entry, order func(a, b Entry) int) []Entry {
	t.shards[s].each(func(e *Entry) bool {
		l = append(l, *e)
		return true
	})
	t.n -= len(l)
	t.shards[s] = shard{}
	slices.SortFunc(l, func(a, b Entry) int {
		return cmp.Or(order(a, b), cmp.Compare(a.File, b.File), cmp.Compare(a.Row, b.Row))
	})
	return l
}

// put writes an entry and, for a tombstone, its Grave. It drops expired tombstones.
func (m *mover) put(w *runWriter, e Entry, old *run) (err error) {
	if n := len(m.twice); w.r.masked(m.last.Hash) == w.r.masked(e.Hash) && !m.last.Hash.IsZero() && (n == 0 || m.twice[n-1] != e.Hash) {
		switch { // if both were on disk, the duplicate has already been reported
		case old == nil:
			m.twice = append(m.twice, e.Hash)
		case !m.known:
			m.twice = append(m.twice, m.last.Hash)
		}
	}
	m.last, m.known = e, old != nil
	if !e.Gone() {
		return w.add(e)
	}
	var g Grave
	if old == nil {
		g = m.graves[e.Row]
	} else {
		g, err = old.yard.grave(e.Row, true)
		if err != nil {
			return err
		}
	}
	if g.AtMs < m.x.expired {
		m.x.dead--
		return nil
	}
	e.Row, err = w.bury(&g)
	if err != nil {
		return err
	}
	return w.add(e)
}

// bound sets the Prefix of an entry without a stored sequence to that of the newest row in its file.
func (x *Index) bound(e Entry) Entry {
	if e.Bound() {
		e.Prefix, e.SeqHash = x.files[e.File].newest, 0
	}
	return e
}

// Len returns the number of entries, including Dead ones.
func (x *Index) Len() int {
	if x.lake != nil {
		rows, tombstones := x.lake.Count()
		return x.Table.n + int(rows+tombstones)
	}
	return x.Table.n + x.disk.len()
}

// Get returns the entry of a key. If there are several, it returns one of them and sets more.
func (x *Index) Get(h fold.Hash) (e Entry, ok, more bool) {
	if x.lake != nil {
		return x.getWithLake(h)
	}
	e, ok, more = x.Table.Get(h)
	if ok {
		e = x.bound(e)
	}
	if !more {
		x.disk.find(h, func(c Entry) bool {
			if ok {
				more = true
				return false
			}
			e, ok = x.bound(c), true
			return true
		})
	}
	return e, ok, more
}

func (x *Index) getWithLake(h fold.Hash) (e Entry, ok, more bool) {
	x.lake.Each(h, func(c Entry) bool {
		more = ok
		if !ok {
			e, ok = c, true
		}
		return !more
	})
	return e, ok, more
}

// Each calls f for each entry of the hash until f returns false.
func (x *Index) Each(h fold.Hash, f func(Entry) bool) {
	if x.lake != nil {
		x.lake.Each(h, f)
		return
	}
	goOn := true
	x.Table.Each(h, func(e Entry) bool {
		goOn = f(x.bound(e))
		return goOn
	})
	if goOn {
		x.disk.find(h, func(e Entry) bool { return f(x.bound(e)) })
	}
}

// From calls f for each entry of e's hash that is not below e, in order (Entry.cmp), until f returns false. It requires
// Spill.Whole, and f must not use the index.
func (x *Index) From(e Entry, f func(Entry) bool) {
	if x.lake != nil {
		x.lake.From(e, f)
		return
	}
	both(e, f, 1, x.Table.From, x.disk.from, x.disk.len() > 0)
}

// Below calls f for each entry of e's hash that is below e, the highest first, until f returns false. See From.
func (x *Index) Below(e Entry, f func(Entry) bool) {
	if x.lake != nil {
		x.lake.Below(e, f)
		return
	}
	both(e, f, -1, x.Table.Below, x.disk.below, x.disk.len() > 0)
}

// both calls f for the entries in memory and on disk, merged in ascending (order 1) or descending (-1) order.
func both(e Entry, f func(Entry) bool, order int, memory, disk func(Entry, func(Entry) bool), onDisk bool) {
	if !onDisk {
		memory(e, f)
		return
	}
	next, stop := iter.Pull(func(yield func(Entry) bool) { memory(e, yield) })
	defer stop()
	m, ok := next()
	goOn := true
	disk(e, func(d Entry) bool {
		for goOn && ok && m.cmp(d)*order <= 0 {
			goOn = f(m)
			m, ok = next()
		}
		goOn = goOn && f(d)
		return goOn
	})
	for goOn && ok {
		goOn = f(m)
		m, ok = next()
	}
}

// Insert adds e, keeping any other entries of its hash.
func (x *Index) Insert(e Entry) {
	x.see(e)
	x.Table.Insert(e)
}

// see records the sequence of e in its file's upper bound.
func (x *Index) see(e Entry) {
	if e.Gone() || int(e.File) >= len(x.files) {
		return
	}
	x.files[e.File].See(e)
}

// Join raises f's upper bound on sequences to cover those of o.
func (f *File) Join(o *File) { f.newest = max(f.newest, o.newest) }

// See raises f's upper bound on sequences to cover the row e.
func (f *File) See(e Entry) {
	if e.Unpositioned() {
		f.newest = 1<<64 - 1 // no change is certain to be newer
	}
	f.newest = max(f.newest, e.Prefix)
}

// Replace replaces the entry that points to old's file and row with e, which has the same hash. It reports whether it was found.
func (x *Index) Replace(old, e Entry) bool {
	x.see(e)
	if x.Table.Replace(old, e) {
		return true
	}
	ok := x.disk.take(old)
	if ok {
		x.Table.Insert(e)
	}
	return ok
}

// Overwrite is like Replace, but an entry that is on disk stays there, so that it need not be spilled again. Neither entry may be a
// tombstone. It returns false, and keeps old, if that is on disk with a sequence other than e's.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) Overwrite(old, e Entry) bool {
	x.see(e)
	return x.Table.Replace(old, e) || x.disk.overwrite(old, e)
}

// Move redirects the entry that points to e's file and row, and reports whether it was found. If e has no mark, all entries of
// its hash are searched.
func (x *Index) Move(e Entry, toFile, toRow uint32) bool {
	x.joinBounds(e.File, toFile)
	return x.Table.Move(e, toFile, toRow) || x.disk.move(e, toFile, toRow)
}

// joinBounds raises the upper bound on the sequences of a file to cover the rows of another one.
func (x *Index) joinBounds(from, to uint32) {
	if int(from) < len(x.files) && int(to) < len(x.files) {
		x.files[to].Join(&x.files[from])
	}
}

// Remove removes the entry of e's hash that points to e's file and row, and reports whether it was found.
func (x *Index) Remove(e Entry) bool { return x.Table.Remove(e) || x.disk.take(e) }

// RemoveIf removes the entries that lost accepts, with their tombstones. It scans the whole index.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) RemoveIf(lost func(*Entry) bool) {
	var all []Entry
	x.Removable(func(e *Entry) bool {
		if lost(e) {
			all = append(all, *e)
		}
		return true
	})
	for _, e := range all {
		if x.Remove(e) && e.Gone() {
			x.Raise(e)
		}
	}
}

// Knows reports whether there is an entry that points to e's file and row, with its mark.
//
// Deprecated: The product keeps a large index as runs in the lake (see Lake).
func (x *Index) Knows(e Entry) bool {
	return x.Table.Knows(e) || x.disk.locate(e, func(*run, uint32, Entry) {})
}

// All calls f for each entry until f returns false. The index must not be modified meanwhile. Spilled entries have truncated
// hashes, which are only good for passing to Remove.
func (x *Index) All(f func(*Entry) bool) {
	if x.lake == nil {
		x.Removable(f)
		return
	}
	goOn := true
	x.Removable(func(e *Entry) bool {
		goOn = f(e)
		return goOn
	})
	if goOn {
		x.lake.All(f)
	}
}

// Removable is like All, but leaves out the entries of a Lake.
func (x *Index) Removable(f func(*Entry) bool) {
	goOn := true
	x.Table.All(func(e *Entry) bool {
		if e.Bound() {
			*e = x.bound(*e)
		}
		goOn = f(e)
		return goOn
	})
	if goOn {
		x.disk.scan(func(e Entry) bool {
			e = x.bound(e)
			return f(&e)
		})
	}
}

// Sample calls f for about n random entries, or for all if there are at most n, until f returns false. In a spilled index it
// samples groups of adjacent entries.
func (x *Index) Sample(n int, f func(Entry) bool) {
	if x.disk.len() == 0 {
		x.Table.Sample(n, f)
		return
	}
	if n >= x.Len() {
		x.All(func(e *Entry) bool { return f(*e) })
		return
	}
	x.disk.sample(n, func(e Entry) bool { return f(x.bound(e)) })
}
