package decide

import (
	"slices"
	"sort"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A row that changes its key takes omitted values along. The two halves may arrive in either order, and a late event of the old key may
// change those values. So the old key keeps a pending event of the kind Left, and keys that exchanged rows are replayed together.

// keyChange identifies a key change.
type keyChange struct {
	from, to fold.Hash
	change   string
}

// left returns the pending key changes by which rows left a key.
func (w *Work) left(h fold.Hash) []mergestate.Event {
	events := w.pending(h)
	n := sort.Search(len(events), func(i int) bool { return events[i].Kind != mergestate.Left })
	return events[:n:n]
}

// followed records the stamp after which the rows that left a key have been followed.
type followed struct {
	after fold.Stamp
	valid bool
}

// extend lowers the stamp to after, and reports whether that covers more than before.
func (a *followed) extend(after fold.Stamp) bool {
	if a.valid && (a.after.Pos == "" || (after.Pos != "" && fold.Compare(a.after, after) <= 0)) {
		return false
	}
	a.after, a.valid = after, true
	return true
}

// walkLeft visits the keys to which rows moved from h after the given stamp, and from those keys onward. open returns the key changes
// that left a key, or nil if they were followed already. reach reports whether to go on from the new key of one.
//
// It does not recurse, because shifting all keys of a table makes a chain as long as the table. The oldest visits come first, since
// they cover the later ones.
func walkLeft(h fold.Hash, after fold.Stamp, open func(fold.Hash, fold.Stamp) []mergestate.Event, reach func(*mergestate.Event) bool) {
	type visit struct {
		key   fold.Hash
		after fold.Stamp
	}

	todo := []visit{{h, after}}
	for n := 0; n < len(todo); n++ {
		x := todo[n]
		left := open(x.key, x.after)
		for i := range left {
			if e := &left[i]; (x.after.Pos == "" || fold.Compare(x.after, e.Stamp) < 0) && reach(e) {
				todo = append(todo, visit{e.To, e.Stamp})
			}
		}
	}
}

// markRelated marks for replay the other keys involved in key changes: the old keys of rows that arrive with omitted values or are
// awaited, and the new keys of rows that have left an event's key.
func (w *Work) markRelated() {
	// Marking a key may add a group. The range is evaluated once, which skips those groups: they have no events.
	for groupIndex := range len(w.Groups) {
		h := w.Groups[groupIndex].hash
		if w.Groups[groupIndex].flags&hasKeyChange == 0 && !w.isPending(h) {
			continue
		}

		for i := w.Groups[groupIndex].head; i >= 0; i = w.Events[i].Next {
			e := &w.Events[i]
			// A second half needs the old key for omitted values. It also lets that key drop the image that it has kept for this half.
			if from := w.OldKey(e); !from.IsZero() && (!w.HasAllColumns(e) || len(w.left(from)) > 0) {
				w.markReplayed(from)
			}
			if to := w.NewKey(e); !to.IsZero() && w.markIfCarrying(to) {
				w.follow(to, e.Stamp)
			}
			// A late event of this key may supply values to rows that have left it since.
			w.follow(h, e.Stamp)
		}
	}
}

// follow marks for replay the keys to which rows moved from h after the given stamp.
func (w *Work) follow(h fold.Hash, after fold.Stamp) {
	open := func(key fold.Hash, after fold.Stamp) []mergestate.Event {
		left := w.left(key)
		if len(left) == 0 || !w.markReplayed(key).followed.extend(after) {
			return nil
		}
		return left
	}
	walkLeft(h, after, open, func(e *mergestate.Event) bool { return w.markIfCarrying(e.To) })
}

// markIfCarrying marks a key for replay if its row, or one that has left it, may carry values from an old key. It reports whether it did.
func (w *Work) markIfCarrying(to fold.Hash) bool {
	if e, ok, _ := w.lookUp(to); (!ok || !e.Carried()) && len(w.left(to)) == 0 {
		return false
	}
	w.markReplayed(to)
	return true
}

// followHistory is like follow for a history, in which the carried values of any version at the new keys may change.
func (w *Work) followHistory(h fold.Hash, after fold.Stamp) {
	open := func(key fold.Hash, after fold.Stamp) []mergestate.Event {
		if g := w.markHistory(key); g.followed.extend(after) {
			return g.left
		}
		return nil
	}

	walkLeft(h, after, open, func(e *mergestate.Event) bool {
		w.markHistory(e.To).changesFrom(e.Stamp)
		return true
	})
}

// noteLeft records, once, that e carries values from the key of g to the key to. A history needs no image: its versions have the values.
func (w *Work) noteLeft(g *historyKey, to fold.Hash, e *fold.Event, atMs int64) {
	if g.hasLeft == nil {
		g.hasLeft = map[keyChange]bool{}
		for i := range g.left {
			g.hasLeft[keyChange{g.h, g.left[i].To, g.left[i].Change}] = true
		}
	}

	if x := (keyChange{g.h, to, e.Origin(g.h)}); !g.hasLeft[x] {
		g.hasLeft[x] = true
		g.left = append(g.left, mergestate.Event{Kind: mergestate.Left, Stamp: e.Stamp, To: to, Change: x.change, AtMs: w.RetentionStart(atMs)})
	}
}

// halves holds the second halves of a merge's key changes. An entry with an empty change is the newest between its two keys.
type halves map[keyChange]*gather.Event

func (w *Work) secondHalves() halves {
	came := halves{}
	for groupIndex := range w.Groups {
		if w.Groups[groupIndex].flags&hasKeyChange == 0 {
			continue
		}

		for i := w.Groups[groupIndex].head; i >= 0; i = w.Events[i].Next {
			e := &w.Events[i]
			if from := w.OldKey(e); !from.IsZero() {
				came[keyChange{from, e.Hash, gather.OriginOf(e, from)}] = e
				if x := (keyChange{from: from, to: e.Hash}); came[x] == nil || fold.Compare(came[x].Stamp, e.Stamp) < 0 {
					came[x] = e
				}
			}
		}
	}

	return came
}

// of returns the second half of a key change, or nil. A delete without a position sorts directly after the row it removed, and thus
// before the second half.
func (h halves) of(x keyChange, leftAt fold.Stamp) *gather.Event {
	if e := h[x]; e != nil || !leftAt.Lifted {
		return e
	}
	x.change = ""
	if e := h[x]; e != nil && fold.Compare(leftAt, e.Stamp) < 0 {
		return e
	}
	return nil
}

// leftEvents returns the key changes out of a key whose new keys may still need the row's values or those of late events.
func (w *Work) leftEvents(c *currentKey, came halves, atMs int64) []mergestate.Event {
	if len(c.line.Left) == 0 {
		return nil
	}

	var events []mergestate.Event
	known := map[keyChange]int{} // index into events
	for _, d := range c.line.Left {
		name := keyChange{c.h, d.To, d.Change}
		second := came.of(name, d.By.Stamp)
		x, keep := mergestate.Event{}, false
		switch d.By.Kind {
		case replay.Left:
			x, keep = w.stillLeft(w.pending(c.h)[d.By.Ref], d, second)
		case replay.New:
			x, keep = w.newlyLeft(d, second, atMs)
		}

		if k, ok := known[name]; ok && keep && d.By.Kind == replay.New {
			events[k] = x
		} else if keep {
			known[name], events = len(events), append(events, x)
		}
	}

	return events
}

// stillLeft returns a pending key change as it is after the replay, and reports whether it must be kept. second is its second half, if
// this merge has it.
func (w *Work) stillLeft(x mergestate.Event, d *replay.Departure, second *gather.Event) (_ mergestate.Event, keep bool) {
	if d.Learned {
		x.Born = d.Row.Origin
	}

	switch {
	case x.Image == nil:
	case second != nil:
		x.Image = nil
		return x, w.RowGaps(second)
	case d.Learned:
		x.Image = w.ToRow(d.Row, true)
	}

	return x, true
}

// newlyLeft is like stillLeft for a first half in this merge.
func (w *Work) newlyLeft(d *replay.Departure, second *gather.Event, atMs int64) (x mergestate.Event, keep bool) {
	at := d.By.Stamp
	x = mergestate.Event{Kind: mergestate.Left, Stamp: at, To: d.To, Change: d.Change, Born: replay.UnknownOrigin, AtMs: atMs}
	if d.Row != nil && !d.Partial {
		x.Born = d.Row.Origin
	}
	if second != nil {
		return x, w.RowGaps(second)
	}

	if e, ok, _ := w.Table.Index.Get(d.To); ok {
		if v := w.compareWithStored(e, at); v != index.Newer && v != index.Unsure {
			// The new key is decided up to a later event: the second half was merged, or will be stale.
			return x, e.Carried() || slices.ContainsFunc(w.left(d.To), func(l mergestate.Event) bool { return fold.Compare(at, l.Stamp) < 0 })
		}
	}

	x.Image = w.ToRow(d.Row, true) // the second half has yet to arrive
	return x, true
}

// hasKeyChangeDelete reports whether a group has the first half of a key change, whose row the new key may need.
func (w *Work) hasKeyChangeDelete(g *Group) bool {
	for i := g.head; i >= 0; i = w.Events[i].Next {
		if e := &w.Events[i]; e.Op == connectors.Delete && e.Prototype().NewKey().Shape != nil {
			return true
		}
	}
	return false
}
