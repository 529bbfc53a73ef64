package keyindex

import (
	"iter"
	"slices"

	"sluice.io/sluice/worker/silver/fold"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/internal/runs"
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
	var stamp fold.Stamp
	hasRow, goOn := false, true
	see := func(e index.Entry) bool {
		if !e.Gone() {
			hasRow, goOn = true, f(e)
		} else if !hasRow {
			if g := l.rows.Grave(e); !newest.Gone() || fold.Compare(stamp, g.Stamp) < 0 {
				newest, stamp = e, g.Stamp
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

// visible returns a function that passes the ordered entries of one hash on to f, except hidden and repeated tombstones.
func (l *lake) visible(f func(index.Entry) bool) func(index.Entry) bool {
	var previous index.Entry
	var seen []fold.Seq // of the tombstones with the mark of previous
	var pending map[fold.Seq]bool
	return func(e index.Entry) bool {
		if !e.Gone() {
			return f(e)
		}
		if !e.SameMark(previous) {
			previous, seen = e, seen[:0]
		}
		seq := l.rows.Grave(e).Stamp.Seq()
		if slices.Contains(seen, seq) {
			return true
		}
		seen = append(seen, seq)
		if pending == nil {
			pending = l.pendingOf(e.Hash)
		}
		if e.File == index.Dead && pending[seq] || e.File == index.Waiting && !pending[seq] && l.matched(e, seq) {
			return true
		}
		return f(e)
	}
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

// matched reports whether a Waiting removal has a Dead tombstone too.
func (l *lake) matched(waiting index.Entry, seq fold.Seq) (found bool) {
	dead := waiting
	dead.File = index.Dead
	l.both(dead, false, func(e index.Entry) bool {
		found = e.SameMark(dead) && l.rows.Grave(e).Stamp.Seq() == seq
		return e.SameMark(dead) && !found
	})
	return found
}
