package keyindex

import (
	"iter"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// A tombstone in a run cannot be replaced, so it is hidden instead. The rules are those by which stored tombstones are loaded into memory:
//
//   - With a key, a row hides all tombstones, and the newest tombstone hides the others.
//   - Without a key, a removal is Dead once a record names its row, and Waiting until then or while it has a pending event.

// Each implements index.Lake.
func (l *lake) Each(h fold.Hash, f func(index.Entry) bool) {
	if !l.keyed {
		l.From(index.Entry{Hash: h}.WithFlags(true, false), f)
		return
	}

	var newest index.Entry
	var tombstone index.Tombstone
	hasRow, goOn := false, true
	see := func(e index.Entry) bool {
		if !e.Gone() {
			hasRow, goOn = true, f(e)
		} else if !hasRow {
			if g := l.rows.Tombstone(e); !newest.Gone() || g.Supersedes(&tombstone, l.table.Sequenced()) {
				newest, tombstone = e, *g
			}
		}
		return goOn
	}

	l.rows.Table.Each(h, see)
	if goOn {
		l.walk(first(h), false, runs.Dead, see)
	}
	if !hasRow && newest.Gone() {
		f(newest)
	}
}

// From implements index.Lake.
func (l *lake) From(e index.Entry, f func(index.Entry) bool) { l.both(e, false, l.visible(f)) }

// Below implements index.Lake.
func (l *lake) Below(e index.Entry, f func(index.Entry) bool) { l.both(e, true, l.visible(f)) }

// both calls f with the entries in memory and in runs, from e on or below it, until it returns false.
func (l *lake) both(e index.Entry, down bool, f func(index.Entry) bool) {
	memory, last, sign := l.rows.Table.From, runs.Dead, 1
	if down {
		memory, last, sign = l.rows.Table.Below, runs.BareRow, -1
	}
	if _, ok, _ := l.rows.Table.Get(e.Hash); !ok {
		l.walk(keyOf(e), down, last, f)
		return
	}

	next, stop := iter.Pull(func(yield func(index.Entry) bool) { memory(e, yield) })
	defer stop()

	m, ok := next()
	goOn := true
	l.walk(keyOf(e), down, last, func(c index.Entry) bool {
		for goOn && ok && index.Order(m, c)*sign <= 0 {
			goOn = f(m)
			m, ok = next()
		}
		goOn = goOn && f(c)
		return goOn
	})

	for goOn && ok {
		goOn = f(m)
		m, ok = next()
	}
}

// visible returns a function that passes the ordered entries of one hash on to f, except hidden tombstones.
func (l *lake) visible(f func(index.Entry) bool) func(index.Entry) bool {
	v := &removals{lake: l}
	return func(e index.Entry) bool { return v.hidden(e) || f(e) }
}

// removals decides which removals of one hash are hidden. It must see them in order.
type removals struct {
	*lake
	pending  map[fold.Seq]bool // nil until it is needed
	previous index.Entry
	seen     []fold.Seq // of the tombstones in runs that have the mark of previous
}

// hidden reports whether an entry is an outdated record of a removal. Entries in memory never hide each other, since merges keep them up
// to date, and since the equal rows of one message have equal sequences. For that reason each Undone entry counts, too.
func (v *removals) hidden(e index.Entry) bool {
	deadInRun := e.File == index.Dead && e.InLake()
	if e.File != index.Waiting && !deadInRun {
		return false
	}
	if v.pending == nil {
		v.pending = v.pendingOf(e.Hash)
	}

	seq, dead := v.rows.Tombstone(e).Stamp.Seq(), e
	dead.File = index.Dead
	switch {
	case !e.InLake(): // It waits in memory, but a run knows that it has found its row.
		return !v.pending[seq] && v.inRuns(dead, seq)
	case v.repeated(e, seq) || v.inMemory(e, seq): // A combined segment repeats those that it was made of.
		return true
	case e.File == index.Dead: // A pending event means that it has lost its row again, as by a truncate.
		return v.pending[seq]
	}

	return !v.pending[seq] && (v.inMemory(dead, seq) || v.inRuns(dead, seq))
}

// repeated reports whether a run has had a tombstone of the same kind and sequence before.
func (v *removals) repeated(e index.Entry, seq fold.Seq) bool {
	if !e.SameMark(v.previous) {
		v.previous, v.seen = e, v.seen[:0]
	}
	if slices.Contains(v.seen, seq) {
		return true
	}
	v.seen = append(v.seen, seq)
	return false
}

// pendingOf returns the sequences of the pending events of a hash.
func (l *lake) pendingOf(h fold.Hash) map[fold.Seq]bool {
	st, _ := l.table.MergeState()
	pending := map[fold.Seq]bool{}
	for _, e := range st.Pending.Of(h) {
		pending[e.Stamp.Seq()] = true
	}
	return pending
}

// inMemory reports whether memory has a tombstone with a sequence, and with the kind and the mark of like.
func (l *lake) inMemory(like index.Entry, seq fold.Seq) (found bool) {
	l.rows.Table.From(like, l.seek(like, seq, &found))
	return found
}

// inRuns is like inMemory for the runs.
func (l *lake) inRuns(like index.Entry, seq fold.Seq) (found bool) {
	l.walk(keyOf(like), false, runs.Dead, l.seek(like, seq, &found))
	return found
}

// seek returns a function that looks through the tombstones with the kind and the mark of like, and sets found if one has a sequence.
func (l *lake) seek(like index.Entry, seq fold.Seq, found *bool) func(index.Entry) bool {
	return func(e index.Entry) bool {
		*found = e.SameMark(like) && l.rows.Tombstone(e).Stamp.Seq() == seq
		return e.SameMark(like) && !*found
	}
}
