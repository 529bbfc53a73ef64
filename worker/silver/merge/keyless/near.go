package keyless

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// findNear finds what the merge's events can match: events they repeat, rows they may remove, and removals that wait for them.
func (m *merge) findNear(ctx context.Context) error {
	t := m.truncated
	for _, e := range t.rows {
		c := m.content(e.Hash)
		c.rows = append(c.rows, row{old: true, truncated: true, entry: e})
	}

	m.markAll(t.contents)
	var places, versions []*row
	for _, c := range m.order {
		c.near(m)
		for i := range c.rows {
			if c.rows[i].truncated {
				versions = append(versions, &c.rows[i])
			} else {
				places = append(places, &c.rows[i])
			}
		}

		for i := range c.past {
			places = append(places, &c.past[i])
		}
	}

	if err := m.readStamps(ctx, places); err != nil {
		return err
	}
	return m.readVersions(ctx, versions)
}

// markAll marks contents for a full replay.
func (m *merge) markAll(contents []fold.Hash) {
	slices.SortFunc(contents, fold.ByHash)
	for _, h := range contents {
		m.content(h).all = true
	}
}

// near looks up the index entries that the content's events can match.
func (c *content) near(m *merge) {
	if len(c.events) == 0 {
		return
	}

	var adds, removals []*gather.Event
	for _, e := range c.events {
		if e.removes() {
			removals = append(removals, e.Event)
		} else {
			adds = append(adds, e.Event)
		}
	}

	if m.Table.History() {
		for _, e := range adds {
			for stamp := range possibleStamps(e) {
				for _, x := range m.Table.Ended.Marked(c.hash, stamp, e.Again > 0) {
					c.past = append(c.past, endedRow(c.hash, x))
				}
			}
		}
		c.past = distinct(c.past)
	}

	x := m.Table.Index
	if _, found, _ := x.Get(c.hash); !found {
		return
	}
	live := func(e index.Entry) {
		if !m.truncated.Row(e) {
			c.rows = append(c.rows, row{old: true, entry: e})
		}
	}

	tombstone := func(s *seen) func(index.Entry) {
		return func(e index.Entry) { s.put(seenEvent{x.Tombstone(e).Stamp, earlier}) }
	}
	c.marked(x, 0, adds, live)
	c.marked(x, index.Undone, adds, tombstone(&c.added))
	c.marked(x, index.Dead, removals, tombstone(&c.removed))
	c.marked(x, index.Waiting, removals, tombstone(&c.removed))
	c.nearest(0, removals, -1, x.Below, live)
	c.rows = distinct(c.rows)
	us := c.waitingUs(m)
	c.nearest(index.Waiting, adds, 1, x.From, func(e index.Entry) {
		// Without a position, nothing shows that an insert precedes an old removal.
		if g := indexedRemoval(x, e, us); g.at.Pos != "" || g.atMs >= m.Table.Expiry() {
			c.removals = append(c.removals, g)
		}
	})
}

// possibleStamps yields the stamps that an event has if it was merged before. Without a position, that stamp has the generation of the
// topic at that time, which rises whenever the table sees a higher partition.
func possibleStamps(e *gather.Event) iter.Seq[fold.Stamp] {
	return func(yield func(fold.Stamp) bool) {
		stamp := e.Stamp
		for yield(stamp) && stamp.Pos == "" && stamp.Part>>fold.PartitionBits > 1 {
			stamp.Part -= 1 << fold.PartitionBits
		}
	}
}

// endedRow returns the row for an ended version of a history.
func endedRow(h fold.Hash, x index.Spot) row {
	return row{old: true, entry: index.Entry{Hash: h, File: x.File, Row: uint32(x.Position())}}
}

// distinct sorts rows by location and keeps the first at each.
func distinct(rows []row) []row {
	order := func(a, b row) int {
		return cmp.Or(cmp.Compare(a.entry.File, b.entry.File), cmp.Compare(a.entry.Position(), b.entry.Position()))
	}
	if len(rows) < 2 {
		return rows
	}
	slices.SortStableFunc(rows, order)
	return slices.CompactFunc(rows, func(a, b row) bool { return order(a, b) == 0 })
}

// indexedRemoval returns the removal for an index entry.
func indexedRemoval(x *index.Index, e index.Entry, us map[fold.Seq]int64) removal {
	g := x.Tombstone(e)
	commitUs := cmp.Or(us[g.Stamp.Seq()], g.AtMs*1000) // The pending event may have expired.
	return removal{at: g.Stamp, us: commitUs, atMs: g.AtMs, matched: index.Kind(e) == index.Dead, old: true, entry: e}
}

// waitingUs returns the source commit times of the waiting removals of a history.
func (c *content) waitingUs(m *merge) map[fold.Seq]int64 {
	if !m.Table.History() || !m.State.Pending.Has(c.hash) {
		return nil
	}
	us := map[fold.Seq]int64{}
	for _, e := range m.State.Pending.Of(c.hash) {
		us[e.Stamp.Seq()] = e.TsUs
	}
	return us
}

// marked calls f, possibly more than once, for each entry of a kind that may stem from one of the events.
func (c *content) marked(x *index.Index, kind uint32, events []*gather.Event, f func(index.Entry)) {
	type span struct {
		from index.Entry
		wide bool // match every entry with the prefix
	}

	spans := make([]span, 0, len(events))
	for _, e := range events {
		for stamp := range possibleStamps(e) {
			s := span{index.Marked(c.hash, kind, stamp), e.Again > 0}
			if s.wide {
				s.from.SeqHash = 0
			}
			spans = append(spans, s)
		}
	}

	slices.SortFunc(spans, func(a, b span) int { return index.Order(a.from, b.from) })
	var next index.Entry // the first entry after those visited
	more := false
	for i, s := range spans {
		within := func(e index.Entry) bool {
			return e.SameMark(s.from) || (s.wide && e.Prefix == s.from.Prefix && e.Unpositioned() == s.from.Unpositioned())
		}
		if i > 0 && index.Order(s.from, next) <= 0 && !within(next) {
			continue
		}

		more = false
		x.From(s.from, func(e index.Entry) bool {
			switch {
			case index.Kind(e) != kind:
				return false
			case within(e):
				f(e)
				return true
			}
			next, more = e, true
			return false
		})

		if !more {
			return
		}
	}
}

// nearest calls f for the entries of a kind that the events can match: for each event, the nearest older (order -1) or newer (order 1)
// one. It includes all entries that share the prefix of an event's mark, because only their full stamps can order them.
func (c *content) nearest(kind uint32, events []*gather.Event, order int,
	walk func(index.Entry, func(index.Entry) bool), f func(index.Entry)) {
	marks := make([]index.Entry, len(events))
	for i, e := range events {
		marks[i] = index.Marked(c.hash, kind, e.Stamp)
		marks[i].SeqHash = 0
		if order < 0 {
			marks[i].SeqHash = ^uint32(0)
		}
	}

	slices.SortFunc(marks, func(a, b index.Entry) int { return index.Order(a, b) * order })
	for len(marks) > 0 {
		need, last, enough := 0, index.Entry{}, false
		walk(marks[0], func(e index.Entry) bool {
			if index.Kind(e) != kind {
				return false
			}
			for len(marks) > 0 && index.Order(marks[0], e)*order <= 0 {
				last, marks = marks[0], marks[1:]
				need++
			}

			same := e.Prefix == last.Prefix && e.Unpositioned() == last.Unpositioned()
			enough = need <= 0 && !same
			if enough {
				return false
			}

			f(e)
			if !same {
				need--
			}
			return true
		})

		if !enough {
			return // there are no more
		}
	}
}
