package decide

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A replay starts from the stored rows of a key and from its pending events, which are those that the rows do not show. Afterwards
// the events that the new rows do not show become the key's pending events.

// pending returns the pending events of a key, as they were before this merge.
func (w *Work) pending(h fold.Hash) []mergestate.Event {
	events, ok := w.decoded[h]
	if !ok && w.isPending(h) {
		if w.decoded == nil {
			w.decoded = map[fold.Hash][]mergestate.Event{}
		}
		events = w.Table.State.Pending.Of(h)
		w.decoded[h] = events
	}
	return events
}

func (w *Work) isPending(h fold.Hash) bool { return w.Table.State.Pending.Has(h) }

func isShared(e mergestate.Event) bool { return e.Kind == mergestate.Shared }

// reaches reports whether a Shared event is at least as new as at.
func reaches(events []mergestate.Event, at fold.Stamp) bool {
	return slices.ContainsFunc(events, func(e mergestate.Event) bool { return isShared(e) && fold.Compare(e.Stamp, at) >= 0 })
}

// sharedKeys returns the keys that have pending events of the kind Shared.
func (w *Work) sharedKeys() (keys []fold.Hash) {
	for h, events := range w.Table.State.Pending.All() {
		if slices.ContainsFunc(events, isShared) {
			keys = append(keys, h)
		}
	}
	slices.SortFunc(keys, fold.ByHash)
	return keys
}

// restore returns the ith pending event of a key as an event of its replay.
func (w *Work) restore(h fold.Hash, i int) *replay.Event {
	p := &w.pending(h)[i]
	e := &replay.Event{
		Key:    h,
		Kind:   replay.Stored,
		Ref:    i,
		Change: p.Change,
		Born:   p.Born,
		Stamp:  p.Stamp,
		Sub:    p.Sub,
		Op:     p.Op,
		TsUs:   p.TsUs,
		Tx:     p.Tx,
		From:   p.From,
		To:     p.To,
		Image:  w.FromRow(p.Image),
		Before: w.FromRow(p.Before),
	}

	switch p.Kind {
	case mergestate.Left:
		e.Kind = replay.Left
	case mergestate.Base:
		if e.Image != nil {
			e.Image.Stamp = p.Stamp
		}
		e.Kind, e.Event = replay.Base, baseEvent(&fold.Base{Stamp: p.Stamp, Image: e.Image})
	case mergestate.Unmatched:
		e.Sure = e.Before != nil
	}

	return e
}

// maxShared limits the pending events of a key that was inserted while it had a row.
const maxShared = 64

// sharedEvents returns all events of a key from its base on if rows have shared it, because a delete may yet choose between them.
func (w *Work) sharedEvents(c *currentKey, atMs int64) (events []mergestate.Event) {
	// Late events may have shown that the rows never met. A tombstone cannot record that, so a repeated insert would seem to share the key.
	endsDeleted := c.line.Row == nil && slices.ContainsFunc(w.pending(c.h), isShared)
	isNeeded := c.keep || c.line.Shared || endsDeleted
	if !isNeeded || len(c.line.Events) > maxShared {
		return nil
	}
	made := map[*replay.Event]*fold.Image{}
	for _, r := range slices.Backward(c.line.Rows) {
		made[r.By] = r.Image // the first wins, since a row may have been restored
	}

	for _, e := range c.line.Events {
		if e.Kind == replay.Left || e.Op == connectors.Truncate {
			continue
		}

		x := mergestate.Event{
			Kind:   mergestate.Shared,
			Stamp:  e.Stamp,
			Sub:    e.Sub,
			Op:     e.Op,
			Tx:     e.Tx,
			From:   e.From,
			To:     e.To,
			Before: w.ToRow(e.Before, false),
			AtMs:   atMs,
		}

		img := made[e]
		if img == nil {
			img = e.Image
		} else if img.Meta.Op == 'u' {
			x.Op = connectors.Update
		}

		x.Image = w.ToRow(img, false)
		if e.Kind == replay.Base {
			x.Kind, events = mergestate.Base, nil
		}
		events = append(events, x)
	}

	return events
}

// unmatchedEvents returns the deletes of a history that no version shows. They are kept as long as tombstones.
func (w *Work) unmatchedEvents(g *historyKey) (events []mergestate.Event) {
	since := map[fold.Seq]int64{}
	for _, p := range w.pending(g.h) {
		switch {
		case p.Kind != mergestate.Unmatched:
		case w.beforeWindow(g, p.Stamp):
			events = append(events, p)
		default:
			since[p.Stamp.Seq()] = p.AtMs
		}
	}

	for _, e := range g.line.Unmatched {
		atMs, ok := since[e.Stamp.Seq()]
		if !ok {
			atMs = g.atMs
		}

		events = append(events, mergestate.Event{
			Kind:   mergestate.Unmatched,
			Stamp:  e.Stamp,
			TsUs:   e.TsUs,
			Before: w.ToRow(e.Before, false),
			AtMs:   atMs,
		})
	}

	return events
}
