package keyless

import (
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// content holds the events, rows and removals of one set of equal rows.
type content struct {
	hash     fold.Hash
	events   []event // from this merge, in order
	rows     []row
	removals []removal
	// added and removed hold the merged inserts, including undone ones, and removals. past holds the ended versions of a history whose
	// inserts this merge may repeat.
	added, removed seen
	past           []row
	// all is set if the content needs a full replay. undone then holds the inserts whose rows were removed from a table of current rows.
	all    bool
	undone []fold.Stamp
}

type event struct {
	*gather.Event
	image  *fold.Image
	layout *layout // nil if it is not known
}

// removes reports whether the event removes a row. An update is two events: a removal and an insert.
func (e event) removes() bool { return e.Op == connectors.Delete }

type row struct {
	at    fold.Stamp
	image *fold.Image // nil if not read
	// layout is nil unless the row is from this merge.
	layout *layout
	// old marks a stored row, located by entry. truncated is set if a truncate in this merge ends it.
	old, truncated bool
	entry          index.Entry
	// In a history, the row's start time and its stored end.
	fromUs int64
	was    *ending
	end    *ending // nil if the row is current
}

// ending is the stamp and time of the event that ended a row.
type ending struct {
	at fold.Stamp
	us int64
}

// removal is a removal from this merge or from the index.
type removal struct {
	at   fold.Stamp
	us   int64 // source commit time, in a history
	atMs int64
	// matched reports whether it removed a row, the one inserted at add. changed reports whether it must be stored.
	matched, changed bool
	add              fold.Stamp
	old              bool // it is in the index
	entry            index.Entry
	// event is nil unless the removal is from this merge.
	event *event
	// tookOlderRow is set if it has removed a row that lacks some of its columns. It is not matched by that.
	tookOlderRow bool
}

// settle matches the removal with an insert, or with none if add is nil.
func (g *removal) settle(add *step) {
	took := add != nil
	g.changed = g.changed || g.matched != took
	g.matched = took
	if took {
		g.add = add.at
	}
}

// admit turns this merge's events into rows and removals, dropping repeats.
func (c *content) admit(m *merge) {
	for _, rows := range [][]row{c.rows, c.past} {
		for i := range rows {
			c.added.put(seenEvent{rows[i].at, earlier})
		}
	}

	c.past = nil
	fresh := c.events[:0]
	for _, e := range c.events {
		was := &c.added
		if e.removes() {
			was = &c.removed
		}
		if was.has(e.Event) {
			m.Counts.Duplicates++
			continue
		}

		was.put(seenEvent{e.Stamp, e.Unpack().Sub})
		fresh = append(fresh, e)
		if e.removes() {
			g := removal{at: e.Stamp, us: gather.Micros(e.Unpack()), atMs: e.TimestampMs(), changed: true, event: &fresh[len(fresh)-1]}
			c.removals = append(c.removals, g)
		} else {
			c.rows = append(c.rows, row{at: e.Stamp, image: e.image, layout: e.layout, fromUs: e.image.Meta.TsUs})
		}
	}

	c.events = fresh
}

// late reports whether an event of this merge is older than an earlier matched removal, so that playing only nearby rows may be wrong. In
// a table of current rows only the number of rows matters, and that is right unless a removal waits.
func (c *content) late(m *merge) bool {
	if len(c.events) == 0 {
		return false
	}

	newest, found := c.newestRemoval(m.Table.Index)
	older := false
	for _, e := range c.events {
		if e.Stamp.Pos == "" {
			continue // its offset is not comparable with other partitions
		}
		if e.removes() && m.truncatedSince(e.Event) {
			return true // the truncate has ended the row that it should remove
		}
		older = older || (found && fold.Compare(e.Stamp, newest) < 0)
	}

	return older && (m.Table.History() || c.waits(m.Table.Index))
}

// newestRemoval returns the stamp of the newest matched removal in the index.
func (c *content) newestRemoval(x *index.Index) (newest fold.Stamp, found bool) {
	first := index.Entry{Hash: c.hash, File: index.Dead, Prefix: math.MaxUint64, SeqHash: math.MaxUint32}
	prefix := uint64(0)
	x.Below(first, func(e index.Entry) bool {
		if index.Kind(e) != index.Dead || (found && e.Prefix != prefix) {
			return false // older by its mark
		}
		if at := x.Tombstone(e).Stamp; !found || fold.Compare(newest, at) < 0 {
			newest = at
		}
		prefix, found = e.Prefix, true
		return true
	})
	return newest, found
}

// waits reports whether a removal waits for its row, or did before this merge.
func (c *content) waits(x *index.Index) (found bool) {
	if slices.ContainsFunc(c.removals, func(g removal) bool { return !g.matched }) {
		return true
	}
	x.From(index.Entry{Hash: c.hash, File: index.Waiting}, func(e index.Entry) bool {
		found = index.Kind(e) == index.Waiting
		return false
	})
	return found
}
