package replay

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// order sorts the events of a key by stamp (D5) and drops repeats.
func (l *Line) order(columns, versions bool) {
	stamps := make([]*fold.Stamp, 0, len(l.Events))
	var base fold.Stamp
	for _, e := range l.Events {
		switch e.Kind {
		case Left:
			continue
		case Base:
			if !versions {
				base = e.Stamp
			}
		}
		stamps = append(stamps, &e.Stamp)
	}

	fold.LiftAll(stamps, base, columns)
	ev := l.Events
	if !columns {
		ev = dropResentDeletes(ev)
	}

	ev = dropSnapshotEnds(ev)
	slices.SortStableFunc(ev, func(a, b *Event) int {
		if c := fold.Compare(a.Stamp, b.Stamp); c != 0 || a.Stamp.Off != b.Stamp.Off {
			return c
		}
		return int(a.Sub) - int(b.Sub)
	})

	ev = l.dropResentRuns(ev)
	l.Events = make([]*Event, 0, len(ev))
	for _, e := range ev {
		n := len(l.Events)
		if n == 0 || !repeats(l.Events[n-1], e) {
			l.Events = append(l.Events, e)
			if versions && e.Kind == New {
				l.dropCompletedRun()
			}
			continue
		}

		was := l.Events[n-1]
		if was.Kind == New && e.Kind != New {
			was, e, l.Events[n-1] = e, was, e
		}
		l.markRepeat(was, e)
	}
}

// markRepeat records that e repeats was, and copies to was what only e knows.
func (l *Line) markRepeat(was, e *Event) {
	if was.Kind == Stored && was.Op == connectors.Delete && e.Before != nil && !was.Sure {
		was.Before = e.Before
	}
	if was.Kind != Base && was.To.IsZero() {
		was.To = e.To
	}
	e.Again = was
	l.Duplicates++
}

// maxTies limits how far back a repeat is searched for among changes with the same position.
const maxTies = 256

// dropResentRuns drops runs of events that a restarted source sent twice, among changes that share a position. A resent run extends to
// the last known event. A change that merely equals an earlier one, with another in between, is not a repeat.
func (l *Line) dropResentRuns(events []*Event) []*Event {
	out := make([]*Event, 0, len(events))
	for from := 0; from < len(events); {
		to := from + 1
		for to < len(events) && events[to].Stamp.Pos == events[from].Stamp.Pos && events[to].Stamp.Epoch == events[from].Stamp.Epoch {
			to++
		}

		first, run := len(out), events[from:to]
		from = to
		if len(run) == 1 || run[0].Stamp.Pos == "" {
			out = append(out, run...)
			continue
		}

	next:
		for i := 0; i < len(run); {
			for j := max(first, len(out)-maxTies); j < len(out); j++ {
				if n := len(out) - j; n > 1 && n <= len(run)-i && repeatsAll(out[j:], run[i:i+n]) {
					for k := range n {
						l.markRepeat(out[j+k], run[i+k])
					}
					i += n
					continue next
				}
			}

			out = append(out, run[i])
			i++
		}
	}

	return out
}

// dropCompletedRun drops the run that ends with the last event of a history, if it repeats the run before it. Unlike dropResentRuns, it
// also drops stored events (D7). If "a b c" is sent twice and a merge ends after "a b c a b", those are five versions. Only the second c
// shows that two of them were repeats.
func (l *Line) dropCompletedRun() {
	end := len(l.Events)
	last := l.Events[end-1]

	for n := 2; n <= min(maxTies, end/2) && tied(l.Events[end-2*n], last); n++ {
		first, second := l.Events[end-2*n:end-n], l.Events[end-n:]
		if !repeats(first[n-1], last) || !slices.EqualFunc(first, second, repeatsAsSent) {
			continue
		}

		for i := range first {
			l.markRepeat(first[i], asSent(second[i]))
		}
		l.Events = l.Events[:end-n]
		return
	}
}

// tied reports whether two events share a position.
func tied(a, b *Event) bool {
	return a.Stamp.Pos != "" && a.Stamp.Pos == b.Stamp.Pos && a.Stamp.Epoch == b.Stamp.Epoch
}

func repeatsAsSent(a, b *Event) bool { return repeats(a, asSent(b)) }

// asSent returns a stored change as it was when it was new, without the values that it has got from the row before it.
func asSent(e *Event) *Event {
	if e.Kind != Stored || e.Op == connectors.Truncate {
		return e
	}

	sent := *e
	sent.Kind = New
	if !e.Sure {
		sent.Before = nil
	}

	if e.Image != nil {
		sent.Image = e.Image.Clone()
		for col := range e.Image.From {
			sent.Image.Vals[col] = connectors.UnavailableValue()
		}
	}
	return &sent
}

// repeatsAll reports whether each event in b is new and repeats its counterpart in a.
func repeatsAll(a, b []*Event) bool {
	for i := range a {
		if b[i].Kind != New || !repeats(a[i], b[i]) {
			return false
		}
	}
	return true
}

// repeats reports whether b repeats the earlier event a.
func repeats(a, b *Event) bool {
	if (a.Kind == Left && (b.Kind != New || b.Op != connectors.Delete)) || b.Kind == Left || (a.Kind != New && b.Kind != New) {
		return false
	}
	if a.Stamp.Off == b.Stamp.Off && a.Stamp.Part == b.Stamp.Part && a.Sub != b.Sub && a.Kind == b.Kind {
		return false // changes of one record
	}
	if fold.Compare(a.Stamp, b.Stamp) == 0 {
		return true
	}

	if !tied(a, b) || a.removes() != b.removes() {
		return false
	}
	if a.removes() {
		return a.Before == nil || b.Before == nil || fold.Agrees(a.Before, b.Before)
	}
	if !fold.OmitAlike(a.Image, b.Image) {
		return false
	}
	return a.Image.Meta.Op == b.Image.Meta.Op && fold.Agrees(b.Image, a.Image) && (a.Kind != New || fold.Agrees(a.Image, b.Image))
}

// dropResentDeletes drops deletes that really precede the change whose position they borrowed.
func dropResentDeletes(events []*Event) []*Event {
	lifted := func(e *Event) bool { return e.Stamp.Lifted && e.Kind != Left && e.deletes() }
	if !slices.ContainsFunc(events, lifted) {
		return events
	}

	place := func(s fold.Stamp) fold.Stamp {
		return fold.Stamp{Pos: s.Pos, Epoch: s.Epoch, Part: s.Part & fold.PartitionMask}
	}
	newest := map[fold.Stamp]fold.Stamp{}
	for _, e := range events {
		if at := place(e.Stamp); e.Kind == New && !e.removes() && !e.Stamp.Lifted && e.Stamp.Off >= newest[at].Off {
			newest[at] = e.Stamp
		}
	}

	return slices.DeleteFunc(slices.Clone(events), func(d *Event) bool {
		if !lifted(d) || !fold.ResentDelete(d.Stamp, newest[place(d.Stamp)]) {
			return false
		}
		if d.Kind == Base { // keep it, but below the change that follows
			d.Stamp = d.Stamp.SnapshotEnd()
		}
		return d.Kind != Base
	})
}

// dropSnapshotEnds drops the ends of snapshots that contain the key, no matter when its row arrives (D7).
func dropSnapshotEnds(events []*Event) []*Event {
	if !slices.ContainsFunc(events, func(e *Event) bool { return e.Snapshot }) {
		return events
	}
	ends := map[string]bool{}
	for _, e := range events {
		if e.Op == connectors.Read && e.Stamp.Pos != "" && !e.Stamp.Lifted {
			ends[e.Stamp.SnapshotEnd().Pos] = true
		}
	}

	return slices.DeleteFunc(slices.Clone(events), func(e *Event) bool { return e.Snapshot && (ends[e.Stamp.Pos] || outlives(events, e)) })
}

// outlives reports whether the key had a row at the first cut of the snapshot with the given end. The first event among the cuts shows
// that: only an insert needs no row. A row that changes may be in no cut at all.
func outlives(events []*Event, end *Event) bool {
	var first *Event
	for _, e := range events {
		if end.Stamp.Spans(e.Stamp) && (first == nil || fold.Compare(e.Stamp, first.Stamp) < 0) {
			first = e
		}
	}
	return first != nil && first.Op != connectors.Insert
}
