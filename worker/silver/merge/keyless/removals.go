package keyless

import (
	"fmt"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// AddTombstone returns the tombstone of a removal for the caller to insert. It also adds one for the insert that the removal undid, so that
// neither is merged again.
func AddTombstone(x *index.Index, h fold.Hash, g index.Tombstone) index.Entry {
	if !g.Add.Set() {
		return x.AddTombstoneAs(index.Waiting, h, g)
	}
	x.Insert(x.AddTombstoneAs(index.Undone, h, index.Tombstone{Stamp: g.Add, AtMs: g.AtMs}))
	return x.AddTombstone(h, index.Tombstone{Stamp: g.Stamp, AtMs: g.AtMs})
}

// Knows reports whether the index has a removal.
func Knows(x *index.Index, h fold.Hash, seq fold.Seq) bool {
	_, took := find(x, h, index.Dead, seq)
	if took {
		return true
	}
	_, waits := find(x, h, index.Waiting, seq)
	return waits
}

// find returns the tombstone entry with the given kind and sequence.
func find(x *index.Index, h fold.Hash, kind uint32, seq fold.Seq) (found index.Entry, ok bool) {
	at, err := fold.Parse(string(seq))
	if err != nil {
		return found, false
	}

	mark := index.Marked(h, kind, at)
	x.From(mark, func(e index.Entry) bool {
		ok = e.SameMark(mark) && x.Tombstone(e).Stamp.Seq() == seq
		if ok {
			found = e
		}
		return e.SameMark(mark) && !ok
	})
	return found, ok
}

type removalKey struct {
	h   fold.Hash
	seq fold.Seq
}

// Loader loads removals from the state into the index. The state has a record from each merge that touched a removal, in no particular
// order: a removal that was stored as waiting may appear again with the insert it has since undone.
type Loader struct {
	index *index.Index
	// waiting maps unmatched removals to their times. Beyond most entries they move to the index, which can spill to disk, and are taken
	// out again when their insert appears.
	waiting map[removalKey]int64
	most    int
	entered bool // some have moved to the index
	// released holds removals that wait again, although a record names a row that they once matched.
	released map[removalKey]bool
}

// maxWaiting limits Loader.waiting to about 10 MB. The two records of a removal are usually closer together than that.
const maxWaiting = 1 << 16

// NewLoader returns a Loader for the removals in st.
func NewLoader(x *index.Index, st *mergestate.State) *Loader {
	l := &Loader{index: x, waiting: map[removalKey]int64{}, most: maxWaiting, released: map[removalKey]bool{}}
	for h, events := range st.Pending.All() {
		for i := range events {
			l.released[removalKey{h, events[i].Stamp.Seq()}] = true
		}
	}
	return l
}

// Load adds one record of a removal. g is its parsed form.
func (l *Loader) Load(t *mergestate.Tomb, g index.Tombstone) error {
	k := removalKey{t.Hash, t.Seq}
	released := l.released[k]
	if t.Add != "" && !released {
		if _, ok := find(l.index, t.Hash, index.Dead, t.Seq); !ok {
			l.took(k, g)
			return nil
		}
	}

	if t.Add != "" { // the record names a row that the removal matched at another time
		l.index.Insert(l.index.AddTombstoneAs(index.Undone, t.Hash, index.Tombstone{Stamp: g.Add, AtMs: g.AtMs}))
		if !released {
			return nil
		}
	}

	l.waiting[k] = t.AtMs
	if len(l.waiting) > l.most {
		return l.Done()
	}
	return nil
}

// took adds a matched removal to the index.
func (l *Loader) took(k removalKey, g index.Tombstone) {
	delete(l.waiting, k)
	if l.entered {
		if e, ok := find(l.index, k.h, index.Waiting, k.seq); ok {
			l.index.FreeTombstone(e)
			l.index.Remove(e)
		}
	}
	l.index.Insert(AddTombstone(l.index, k.h, g))
}

// Done adds the removals that still wait to the index.
func (l *Loader) Done() error {
	for k, ms := range l.waiting {
		at, err := fold.Parse(string(k.seq))
		if err != nil {
			return fmt.Errorf("tombstone: %w", err)
		}
		if _, ok := find(l.index, k.h, index.Dead, k.seq); ok {
			continue
		}

		g := index.Tombstone{Stamp: at, AtMs: ms}
		if e, ok := find(l.index, k.h, index.Waiting, k.seq); ok {
			l.index.ReplaceTombstone(e, g)
		} else {
			l.index.Insert(AddTombstone(l.index, k.h, g))
		}
	}

	l.entered = l.entered || len(l.waiting) > 0
	clear(l.waiting)
	return nil
}
