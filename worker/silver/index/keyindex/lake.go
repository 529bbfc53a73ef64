package keyindex

import (
	"context"
	"errors"
	"math"
	"sort"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// lake is the index.Lake of an Index: the entries of the cold files and segments.
type lake struct {
	rows  *index.Index
	ended *index.Past
	table Table
	keyed bool
	// progress is Options.Progress.
	progress func(share float64)
	// attached reports whether lookups go through the lake. That outlasts the last cold source, until the tombstones are loaded again,
	// because those in memory may be hidden.
	attached bool
	// files has the ordinals of the cold files. segments has the cold segments, including those that the state has combined into another
	// since the tombstones were loaded.
	files    map[uint32]bool
	segments map[runs.SourceID]bool
	// serving are the runs that have something cold.
	serving []serving

	ctx context.Context
	err error
	prefetched
	spare [][]runs.Cursor // for reuse; lookups may be nested
	last  tombstoneOf
}

// serving is a run with the ordinal of each source that is a cold file, and coldSegment or unused for the others.
type serving struct {
	run      *runs.Run
	ordinals []uint32
}

const (
	unused      = math.MaxUint32
	coldSegment = unused - 1
)

// tombstoneOf is a tombstone of a run, as it is stored.
type tombstoneOf struct {
	entry index.Entry
	tomb  string
}

func newLake(rows *index.Index, ended *index.Past) *lake {
	return &lake{rows: rows, ended: ended, files: map[uint32]bool{}, segments: map[runs.SourceID]bool{}, ctx: context.Background()}
}

// attach makes lookups go through the lake, or not.
func (l *lake) attach(on bool) {
	l.attached = on
	var to index.Lake
	if on {
		to = l
	}
	l.rows.WithLake(to)
	l.ended.WithLake(to)
}

// bind makes the lake read the cold sources from the runs that cover them. It returns false if some are not covered any more.
func (k *Index) bind() (complete bool) {
	l := k.lake
	l.serving = nil
	l.forgetLookups()
	at := map[*run]int{}
	complete = true
	serve := func(id runs.SourceID, ordinal uint32) {
		p := k.covered[id]
		if p.run == nil {
			complete = false
			return
		}

		if _, ok := at[p.run]; !ok {
			at[p.run] = len(l.serving)
			ordinals := make([]uint32, len(p.run.Sources))
			for i := range ordinals {
				ordinals[i] = unused
			}
			l.serving = append(l.serving, serving{p.run.Run, ordinals})
		}

		l.serving[at[p.run]].ordinals[p.source] = ordinal
	}

	for o := range l.files {
		serve(fileID(k.Rows.File(o)), o)
	}
	for id := range l.segments {
		serve(id, coldSegment)
	}

	sort.Slice(l.serving, func(a, b int) bool { return l.serving[a].run.Entries > l.serving[b].run.Entries })
	id := k.opt.Table.Identity()
	l.keyed = id.Keyed()
	l.attach(l.attached || len(l.files)+len(l.segments) > 0)
	return complete
}

// DropFile implements index.Lake.
func (l *lake) DropFile(ordinal uint32) {
	if !l.files[ordinal] {
		return
	}
	delete(l.files, ordinal)
	l.forgetLookups()

	for _, s := range l.serving {
		for i, o := range s.ordinals {
			if o == ordinal {
				s.ordinals[i] = unused
			}
		}
	}
}

// Count implements index.Lake.
func (l *lake) Count() (rows, tombstones int64) {
	for o := range l.files {
		rows += l.rows.File(o).Live()
	}
	for id := range l.segments {
		tombstones += id.Count
	}
	return rows, tombstones
}

// Bytes implements index.Lake.
func (l *lake) Bytes() (n int64) {
	for _, s := range l.serving {
		for i := range s.run.Parts {
			n += s.run.Parts[i].Size()
		}
	}
	return n
}

// Err implements index.Lake. Tend and Follow clear the error.
func (l *lake) Err() error { return l.err }

func (l *lake) fail(err error) {
	if l.err == nil {
		l.err = err
	}
}

// resolve replaces the Source of an entry of s by the ordinal of its file, and reports whether the entry counts (D8).
func (l *lake) resolve(s *serving, e *runs.Entry) bool {
	e.Source = s.ordinals[e.Source]
	return e.Source != unused && l.counts(e)
}

// counts reports whether the row of a resolved entry is live, or its tombstone has not expired.
func (l *lake) counts(e *runs.Entry) bool {
	if e.Class.Tombstone() {
		return tombstoneTime(e.Tombstone) >= l.rows.Expired()
	}
	return !l.rows.File(e.Source).Gone(int64(e.Row))
}

// scan calls f with the entries that count, resolved and in order, while within accepts their keys and f returns true. from and down are
// as for runs.Walk.
func (l *lake) scan(from *runs.Key, down bool, within func(*runs.Key) bool, f func(*runs.Entry) bool) {
	if l.err != nil { // Each further lookup could wait for the store as long as the first.
		return
	}
	var cursors []runs.Cursor
	if n := len(l.spare); n > 0 {
		cursors, l.spare = l.spare[n-1], l.spare[:n-1]
	} else {
		cursors = make([]runs.Cursor, len(l.serving))
	}

	for i := range cursors {
		cursors[i].Reset(l.ctx, l.serving[i].run)
		cursors[i].Dense = from.Hash.IsZero() // No key has this hash, so the scan is one of everything.
	}
	err := runs.Walk(cursors, from, down, func(i int, e *runs.Entry) bool {
		return within(&e.Key) && (!l.resolve(&l.serving[i], e) || f(e))
	})
	l.fail(err)
	l.spare = append(l.spare, cursors)
}

// walk calls f with the entries of from's hash, from there on or below it, until it meets a class beyond last or f returns false.
func (l *lake) walk(from runs.Key, down bool, last runs.Class, f func(index.Entry) bool) {
	hash := from.Hash
	within := func(key *runs.Key) bool {
		if down {
			return key.Hash == hash && key.Class >= last
		}
		return key.Hash == hash && key.Class <= last
	}

	found, ok := l.lookedUp(hash)
	if !ok {
		start := from // It escapes to the heap, which a lookup of a prefetched hash must not pay for.
		l.scan(&start, down, within, func(e *runs.Entry) bool { return f(l.convert(e)) })
		return
	}

	i, step := sort.Search(len(found), func(i int) bool { return found[i].Compare(&from) >= 0 }), 1
	if down {
		i, step = i-1, -1
	}
	for ; i >= 0 && i < len(found) && within(&found[i].Key); i += step {
		if l.counts(&found[i]) && !f(l.convert(&found[i])) {
			return
		}
	}
}

// convert returns the index.Entry of a resolved entry, and remembers its tombstone for lake.Tombstone.
func (l *lake) convert(e *runs.Entry) index.Entry {
	out := entryOf(e)
	if out.Gone() {
		l.last = tombstoneOf{out, e.Tombstone}
	}
	return out
}

var errNoTombstone = errors.New("the runs of the key index lack a tombstone that they have just returned")

// Tombstone implements index.Lake.
func (l *lake) Tombstone(e index.Entry) index.Tombstone {
	// An index.Entry has no room for its tombstone. Callers nearly always ask for that of the entry they have just got, which convert has
	// kept.
	if l.last.entry != e {
		l.walk(keyOf(e), false, runs.Dead, func(c index.Entry) bool { return c != e && c.SameMark(e) })
	}
	if l.last.entry != e {
		l.fail(errNoTombstone)
		return index.Tombstone{}
	}

	g, err := decodeTombstone(l.last.tomb)
	l.fail(err)
	return g
}

// EndedFrom implements index.Lake.
func (l *lake) EndedFrom(e index.Entry, f func(index.Entry) bool) {
	l.walk(endedKeyOf(e), false, runs.Ended, f)
}

// EndedBelow implements index.Lake.
func (l *lake) EndedBelow(e index.Entry, f func(index.Entry) bool) {
	l.walk(endedKeyOf(e), true, runs.BareEnded, f)
}

// All implements index.Lake.
func (l *lake) All(f func(*index.Entry) bool) {
	var out index.Entry
	l.everything(func(e *runs.Entry) bool {
		if e.Class > runs.Dead || (l.keyed && e.Class.Tombstone()) {
			return true
		}
		out = l.convert(e)
		return f(&out)
	})
}

// checkEvery is the number of entries after which a scan reports progress and looks at its context.
const checkEvery = 1 << 20

// everything calls f with all entries that count, resolved and in order, until it returns false.
func (l *lake) everything(f func(*runs.Entry) bool) {
	if l.err == nil {
		l.download(l.ctx, l.servingRuns(), runs.PartBytes)
	}

	passed := 0
	l.scan(&runs.Key{}, false, func(*runs.Key) bool {
		passed++
		if passed%checkEvery == 0 {
			l.progress(0)
			l.fail(l.ctx.Err())
		}
		return l.err == nil
	}, f)
}

// first returns the lowest key of a hash.
func first(h fold.Hash) runs.Key { return runs.Key{Hash: h} }
