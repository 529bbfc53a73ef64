package replay

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// inherit fills the values that a new event omits from the previous row or, in a key change, from the row that left the old key. snapshot
// is the result of arrived and takes precedence.
func (p *player) inherit(l *Line, e *Event, img, snapshot *fold.Image, insert bool) {
	var from *fold.Image
	guess := false
	if insert && !e.From.IsZero() {
		if d := p.movedRow(l.Key, e); d != nil {
			from, guess = d.Row, d.guess
		}
	} else if !insert && l.Row != nil {
		from = l.Row.Image
	}

	for i := range img.Vals {
		v := &img.Vals[i]
		if !fold.Gaps(v) {
			continue
		}
		src, sure := from, !guess
		if snapshot != nil && snapshot.FromSnapshot(i) {
			src, sure, img.Unresolved = snapshot, true, true
		}

		switch {
		case !fold.Unknown(v): // a part of a nested value
			var old connectors.Value
			if src != nil {
				old = src.At(i)
			}
			*v = fold.FillGaps(*v, old)
		case src != nil && i < len(src.Vals) && !fold.Unknown(&src.Vals[i]):
			stamp := src.StampAt(i)
			if !sure {
				stamp = fold.Stamp{} // any event overrides a guess
			}
			img.Take(i, src, stamp)
		case !l.now.complete && e.From.IsZero(): // the base row may still supply it
		case p.Versions && e.From.IsZero() && l.fillFromLater(img, i):
		default:
			stamp := l.now.since
			if !e.From.IsZero() {
				stamp = fold.Stamp{}
			}
			img.Forget(i, stamp)
			if l.now.complete {
				l.Unfilled++
			}
		}
	}

	if len(img.From) == 0 {
		return
	}
	if insert && !e.From.IsZero() {
		img.Origin = e.Origin(e.From)
	} else if !insert && l.Row != nil {
		img.Origin = l.Row.Image.Origin
	}
}

// fillFromLater fills a column from a later version that carries the value from an event before img, and reports whether it did. The
// version of that event can be missing, because users may delete old versions.
func (l *Line) fillFromLater(img *fold.Image, col int) bool {
	for _, e := range l.Events[l.now.next:] {
		if e.Kind == New || e.Image == nil {
			continue
		}
		if stamp, carried := e.Image.From[col]; carried && fold.Compare(l.now.since, stamp) < 0 && fold.Compare(stamp, img.Stamp) < 0 {
			img.Take(col, e.Image, stamp)
			return true
		}
	}

	return false
}

// movedRow returns the row that e, the second half of a key change, moves, as it was at the old key. It returns nil if that is unknown.
func (p *player) movedRow(to fold.Hash, e *Event) *Departure {
	from := p.lines[e.From]
	if from == nil {
		return nil
	}
	if d := p.findDeparture(from, to, e.Origin(e.From), e.Stamp); d != nil {
		return d
	}
	if from.Row != nil {
		return &Departure{Row: from.Row.Image, guess: !p.All}
	}

	for _, d := range slices.Backward(from.loose) {
		if d.To.IsZero() && d.By.Stamp.Lifted {
			return d
		}
		if d.To == fold.Elsewhere && d.Row != nil {
			return &Departure{Row: d.Row, guess: !p.All}
		}
	}

	return nil
}

// findDeparture returns the first half of a key change, or nil. A delete without a position sorts directly after the row it removed, and
// thus before the second half.
func (p *player) findDeparture(from *Line, to fold.Hash, change string, before fold.Stamp) *Departure {
	if d := p.departures[keyChange{to, change}]; d != nil {
		return d
	}
	if d := p.departures[keyChange{change: change}]; d != nil {
		return d
	}

	for _, d := range slices.Backward(from.loose) {
		if d.To == to && d.By.Stamp.Lifted && fold.Compare(d.By.Stamp, before) < 0 {
			return d
		}
	}

	return nil
}

// depart records that a row moves to another key.
func (p *player) depart(l *Line, d *Departure) {
	l.Left, p.departures[keyChange{d.To, d.Change}] = append(l.Left, d), d
	if d.By.Stamp.Lifted || d.To == fold.Elsewhere {
		l.loose = append(l.loose, d)
	}
}

// arrived returns the key's row in the last snapshot, if it is the row that e moves there. stays reports whether it has
// not been deleted since.
func (p *player) arrived(l *Line, e *Event) (snapshot *fold.Image, stays bool) {
	if !p.Behind || e.From.IsZero() || !e.Image.HasGaps() {
		return nil, false
	}

	snapshot = l.now.snapshotRow
	stays = l.Row != nil
	if snapshot == nil && l.now.base != nil {
		snapshot, stays = l.now.base.Image, !l.now.since.Set()
	}
	if snapshot == nil || hasSnapshotValueAfter(snapshot, e.Stamp) {
		return nil, false
	}

	var moved *fold.Image
	if d := p.movedRow(l.Key, e); d != nil {
		moved = d.Row
	}
	if !fold.Arrived(e.Image, snapshot, moved, stays) {
		return nil, false
	}
	return snapshot, stays
}

// hasSnapshotValueAfter reports whether a snapshot newer than at supplied a value of img.
func hasSnapshotValueAfter(img *fold.Image, at fold.Stamp) bool {
	for i := range img.Vals {
		if img.FromSnapshot(i) && fold.Compare(img.StampAt(i), at) > 0 {
			return true
		}
	}
	return false
}

// playLeft replays a row that moved to another key in an earlier merge, so that late values follow it there.
func (p *player) playLeft(l *Line, e *Event) {
	if p.departures[keyChange{e.To, e.Change}] != nil {
		// The first release keeps the stamp of the second half if that arrives first. The first half has now come, and has the row.
		return
	}
	img := &fold.Image{Vals: make([]connectors.Value, p.width)}
	if e.Image != nil {
		img = e.Image.Clone()
	}

	d := &Departure{To: e.To, Change: e.Change, By: e, Row: img}
	if e.Born != UnknownOrigin {
		img.Origin = e.Born
		p.refresh(l, d, false)
	}
	p.depart(l, d)
}

// leave records the row that a delete moves to another key.
func (p *player) leave(l *Line, e *Event, img *fold.Image) {
	if e.To.IsZero() && !p.Versions {
		return
	}
	d := &Departure{To: e.To, Change: e.Origin(l.Key), By: e, Row: img, final: true}
	d.Partial = !l.now.complete
	if d.Partial || p.Versions || e.Kind == Stored {
		d.since = l.now.since
	}

	if n := len(l.Left); img == nil && n > 0 && l.Left[n-1].To == fold.Elsewhere && fold.Compare(l.Left[n-1].By.Stamp, l.Stamp) == 0 {
		d.Row = l.Left[n-1].Row
	} else if img == nil && l.now.complete {
		d.Row = e.Before
	}

	p.depart(l, d)
}

// refresh corrects the carried values of a stored row from the events that precede it: those of the key it came from and, unless it was
// inserted, those of its own key.
func (p *player) refresh(l *Line, d *Departure, insert bool) {
	img := d.Row
	if from := p.lines[fold.FromOf(img.Origin)]; from != nil && img.Origin != "" {
		if was := p.findDeparture(from, l.Key, img.Origin, img.Stamp); was != nil {
			d.since, d.final, d.Learned = was.since, was.final, was.correct(img)
		}
	}

	if !insert {
		since, learned := l.correct(img)
		d.Learned = d.Learned || learned
		if since.Set() {
			d.since = since
		}
	}
}

// valueStamp returns the stamp of the event that supplied a column's value. ok is false if no such event is known.
func valueStamp(img *fold.Image, col int) (at fold.Stamp, ok bool) {
	if img == nil || col >= len(img.Vals) || fold.Gaps(&img.Vals[col]) {
		return at, false
	}
	at = img.StampAt(col)
	return at, at.Set()
}

// hasValue reports whether img has a value for a column, even a guessed one.
func hasValue(img *fold.Image, col int) bool {
	return img != nil && col < len(img.Vals) && !fold.Unknown(&img.Vals[col])
}

// correct updates the values that img carries from its old key, and reports whether any changed.
func (d *Departure) correct(img *fold.Image) (learned bool) {
	for i := range img.Vals {
		stamp := img.StampAt(i)
		if stamp.Set() && fold.SinceOrigin(img.Origin, stamp) {
			continue // supplied after the key change
		}
		at, ok := valueStamp(d.Row, i)
		other := stamp.Set() && d.since.Set() && fold.Compare(stamp, d.since) < 0

		// If a snapshot has a row at both keys, the old key's is the one that moves (fold.Arrived).
		both := ok && img.FromSnapshot(i) && at.Pos == stamp.Pos && !img.Vals[i].Equal(d.Row.Vals[i])
		switch {
		case ok && (!stamp.Set() || other || both || fold.Compare(at, stamp) > 0):
			img.Take(i, d.Row, at)
		case ok || (stamp.Set() && !other):
			continue // the value in img is newer
		case hasValue(d.Row, i):
			if v := img.At(i); v.Equal(d.Row.Vals[i]) {
				continue
			}
			img.Take(i, d.Row, fold.Stamp{}) // another guess
		case img.At(i).State == connectors.Present && (d.final || (other && !img.FromSnapshot(i))):
			img.Forget(i, fold.Stamp{}) // the row left with an unknown value
			img.Unresolved = true
		default:
			continue
		}

		learned = true
	}

	return learned
}

// correct updates the values that img carries from earlier events of its key, and reports whether any changed. If img turns out to
// continue a different row than assumed, since is the stamp before which values are invalid.
func (l *Line) correct(img *fold.Image) (since fold.Stamp, learned bool) {
	s := &l.now
	var row *fold.Image
	if l.Row != nil {
		row = l.Row.Image
	}

	same := img.Origin != "" && img.Origin == s.origin
	other := s.since.Set() && !same && fold.SinceOrigin(img.Origin, s.since)
	for i := range img.Vals {
		stamp := img.StampAt(i)
		at, ok := valueStamp(row, i)
		ok = ok && (same || fold.SinceOrigin(img.Origin, at))
		switch {
		case other && fold.Compare(stamp, s.since) < 0:
			img.Unresolved = img.Unresolved || !ok
			if ok {
				img.Take(i, row, at)
			} else if s.origin == "" {
				img.Forget(i, s.since)
			} else if !img.FromSnapshot(i) {
				img.Forget(i, fold.Stamp{})
			}
		case ok && fold.Compare(at, stamp) > 0:
			img.Take(i, row, at)
		default:
			continue
		}

		learned = true
	}

	if other {
		since = s.since
		if s.origin != "" {
			img.Origin = s.origin
		}
	}
	return since, learned
}
