package decide

import (
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Nearly all changes of a history are whole rows that arrive in order. Each of them ends the version before it, and begins the next one
// unless it is a delete. Such versions are *appended*: they are written straight from their events, with the result that a replay has.

// mayAppend reports whether the events of a key allow appendVersions, whatever its stored versions are.
func (w *Work) mayAppend(group *Group) bool {
	if group.replayed >= 0 || group.flags&(needsSorting|insertsOverRow|hasKeyChange|hasUnpositioned) != 0 || w.isPending(group.hash) {
		return false
	}

	for i := group.head; i >= 0; i = w.Events[i].Next {
		e := &w.Events[i]
		mayJoin := e.Op == connectors.Read && e.Stamp.CommitOrdered() // See history_copies.go.
		if mayJoin || e.Stamp.Lifted || (e.Op != connectors.Delete && !w.HasAllColumns(e)) {
			return false
		}
	}
	return true
}

// followsStored reports whether the first event of a key is newer than all that the table knows of it, and finds no row if it is an insert.
func (w *Work) followsStored(g *historyKey, first *gather.Event) bool {
	if len(g.stored) > 0 {
		return false
	}

	oldest := &first.Stamp
	if base := g.base; base != nil {
		oldest = &base.Image.Stamp
		newest := oldest
		if base.Ended {
			newest = &base.End
		}

		if !hasLowerPosition(newest, &first.Stamp) || (!base.Ended && first.Op == connectors.Insert) {
			return false
		}
	}

	return !slices.ContainsFunc(w.State.Truncates, func(t mergestate.Truncate) bool { return !hasLowerPosition(&t.Stamp, oldest) })
}

// appendVersions decides a key that has passed mayAppend, and whose window is loaded. If it needs a replay after all, appendVersions does
// nothing and returns false.
func (w *Work) appendVersions(g *historyKey) bool {
	group := &w.Groups[g.group]
	if !w.followsStored(g, &w.Events[group.head]) {
		return false
	}

	winners := w.Winners
	latestUs := int64(math.MinInt64)
	if g.base != nil {
		latestUs = max(g.base.FromUs, g.base.EndUs)
	}

	endsStored := g.base != nil && !g.base.Ended
	if endsStored {
		image := g.base.Image
		life := &lifetime{FromUs: g.base.FromUs, storedRow: &g.refs[g.base.Row]}
		winners = append(winners, Winner{Hash: g.h, Event: -1, Image: image, Stamp: image.Stamp, Life: life})
	}

	hasRow := endsStored // If so, the last winner is the current version.
	for i := group.head; i >= 0; i = w.Events[i].Next {
		e := &w.Events[i]
		us := w.StartOf(w.Peek(e))
		isUnmatched := e.Op == connectors.Delete && (!hasRow || !w.describes(e, &winners[len(winners)-1]))
		if us < latestUs || isUnmatched {
			clear(winners[len(w.Winners):])
			return false
		}

		if hasRow {
			winners[len(winners)-1].end(latestUs, us, e.Stamp)
		}
		latestUs = us
		hasRow = e.Op != connectors.Delete
		if hasRow {
			winners = append(winners, Winner{Hash: g.h, Event: i, Stamp: e.Stamp})
		}
	}

	if endsStored {
		w.removeVersion(g.refs[g.base.Row])
	}
	w.Winners = winners
	return true
}

// end records that a version was current between two times, until the event with a stamp.
func (winner *Winner) end(fromUs, endUs int64, by fold.Stamp) {
	if winner.Life == nil {
		winner.Life = &lifetime{FromUs: fromUs}
	}
	winner.Life.Ended = true
	winner.Life.EndUs = endUs
	winner.Life.End = by
}

// describes reports whether the before image of a delete, if it has one, agrees with a version.
func (w *Work) describes(deletion *gather.Event, version *Winner) bool {
	if !w.CarriesOldRow(deletion) {
		return true
	}

	row := version.Image
	if row == nil {
		row = w.FoldEvent(&w.Events[version.Event]).Image
	}
	before := w.FoldEvent(deletion).Before
	return before == nil || fold.Agrees(before, row)
}

// appendHistory appends the versions of the keys that allow it, and prepares the other candidates for the replay.
func (w *Work) appendHistory() {
	w.Winners = slices.Grow(w.Winners, len(w.Events)+len(w.historyKeys))
	for i := range w.historyKeys {
		g := &w.historyKeys[i]
		if !g.appends {
			continue
		}

		g.appends = w.appendVersions(g)
		if !g.appends {
			w.addHistoryEvents(int32(i))
			g.loaded = g.loaded && !g.reachesBack(w)
		}
	}
}
