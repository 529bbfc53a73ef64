package replay

import (
	"container/heap"
	"encoding/binary"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Replay plays the complete events of some keys and returns all versions of their rows. Truncates apply to every key.
func Replay(events []*Event, r Rules) []*Row {
	byKey := map[fold.Hash]*Line{}
	var lines []*Line
	var cuts []*Event
	for _, e := range events {
		if e.Op == connectors.Truncate {
			cuts = append(cuts, e)
			continue
		}

		l := byKey[e.Key]
		if l == nil {
			l = &Line{Key: e.Key}
			byKey[e.Key], lines = l, append(lines, l)
		}
		l.Events = append(l.Events, e)
	}

	for _, l := range lines {
		l.Events = append(l.Events, cuts...)
	}

	r.All = true
	Play(lines, r)
	var rows []*Row
	for _, l := range lines {
		rows = append(rows, l.Rows...)
	}
	return rows
}

// Play applies the events of all lines in one stamp order and records the result in each Line.
func Play(lines []*Line, r Rules) {
	p := &player{Rules: r, lines: make(map[fold.Hash]*Line, len(lines)), departures: map[keyChange]*Departure{}}
	for _, l := range lines {
		l.order(r.Columns, r.Versions)
		if r.DeletesWinTies {
			l.letDeletesWinTies()
		}

		p.lines[l.Key] = l
		l.now.complete = true
		for _, e := range l.Events {
			if e.Kind == Base {
				l.now.base, l.now.complete = e, false
			}
			if e.Image != nil {
				p.width = max(p.width, len(e.Image.Vals))
			}
		}
	}

	mark := marker(lines)
	next := heads{}
	for _, l := range lines {
		if len(l.Events) > 0 {
			next = append(next, head{mark(l.Events[0]), l})
		}
	}

	heap.Init(&next)
	for len(next) > 0 {
		l := next[0].l
		e := l.Events[l.now.next]
		l.now.next++
		if l.now.next == len(l.Events) {
			heap.Pop(&next)
		} else {
			next[0].mark = mark(l.Events[l.now.next])
			heap.Fix(&next, 0)
		}

		p.step(l, e)
	}

	for _, l := range lines {
		l.tidy(r.All || r.Versions)
	}
}

type player struct {
	Rules
	lines      map[fold.Hash]*Line
	departures map[keyChange]*Departure // the newest for each key change
	width      int                      // number of columns
}

// keyChange identifies a key change and its new key, which is zero if unknown.
type keyChange struct {
	to     fold.Hash
	change string
}

// heads is a heap of the keys with events left, ordered by their next event.
type heads []head

type head struct {
	mark uint64 // of the next event
	l    *Line
}

func (h heads) Len() int      { return len(h) }
func (h heads) Swap(i, k int) { h[i], h[k] = h[k], h[i] }
func (h *heads) Push(x any)   { *h = append(*h, x.(head)) }
func (h *heads) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}

func (h heads) Less(i, k int) bool {
	if h[i].mark != h[k].mark {
		return h[i].mark < h[k].mark
	}

	x, y := h[i].l, h[k].l
	a, b := x.Events[x.now.next], y.Events[y.now.next]
	if predates(a, b) || predates(b, a) {
		return predates(a, b)
	}
	if c := fold.Compare(a.Stamp, b.Stamp); c != 0 {
		return c < 0
	}
	if a.removes() != b.removes() { // a row leaves its old key first
		return a.removes()
	}
	return fold.ByHash(x.Key, y.Key) < 0
}

// predates reports whether a row was stored before its source sent positions, and an event of another key has one. Their stamps have no
// order if their partitions differ, but the event may take values from that row in a key change.
func predates(row, event *Event) bool {
	return row.Kind == Base && row.Stamp.Pos == "" && event.Stamp.Pos != ""
}

// marker returns a function that maps an event to the eight bytes of its position after the prefix common to all events. Marks that
// differ are ordered like the stamps.
func marker(lines []*Line) func(*Event) uint64 {
	var first *fold.Stamp
	same := 0
	for _, l := range lines {
		for _, e := range l.Events {
			s := &e.Stamp
			if first == nil {
				first, same = s, len(s.Pos)
			}
			if s.Pos == "" || s.Epoch != first.Epoch {
				return func(*Event) uint64 { return 0 }
			}

			same = min(same, len(s.Pos))
			for s.Pos[:same] != first.Pos[:same] {
				same--
			}
		}
	}

	return func(e *Event) uint64 {
		var b [8]byte
		copy(b[:], e.Stamp.Pos[same:])
		return binary.BigEndian.Uint64(b[:])
	}
}

func (p *player) step(l *Line, e *Event) {
	if e.Kind == New && !l.now.complete {
		l.Stale++
		if p.Columns && e.Stamp.Exact {
			return // a repeat, and there is no way to know whether it concerned this row
		}
	}

	switch {
	case e.Kind == Left:
		p.playLeft(l, e)
	case e.Op == connectors.Truncate && !l.truncatedBy(e): // of another table
	case e.removes():
		p.remove(l, e)
	default:
		p.upsert(l, e)
	}

	if e.Kind == Base {
		l.now.base, l.now.complete = nil, true
	}
}

// truncatedBy reports whether the truncate e applies to the current row or, if there is none, to the upcoming base row,
// which may carry older values.
func (l *Line) truncatedBy(e *Event) bool {
	switch base := l.now.base; {
	case l.Row != nil:
		return e.Takes == nil || e.Takes(l.Row.Image) || (e.Before != nil && e.Before.Stamp == l.Row.Image.Stamp) // as in an earlier merge
	case base != nil && base.Image != nil:
		return e.Takes == nil || e.Takes(base.Image)
	}
	return false
}

func (p *player) upsert(l *Line, e *Event) {
	s := &l.now
	img := e.Image.Clone()
	img.Stamp = e.Stamp
	insert := e.Op == connectors.Insert

	if e.Kind == New {
		snapshot, stays := p.arrived(l, e)
		if stays {
			insert, img.Meta.Op = false, 'u'
		}
		p.inherit(l, e, img, snapshot, insert)
	} else {
		img.BlankSince(fold.Stamp{})
		if img.Origin == "" && len(img.From) > 0 && !e.From.IsZero() {
			img.Origin = e.Origin(e.From)
		}
		if e.Kind != Base || !p.Versions {
			p.refresh(l, &Departure{Row: img}, insert)
		}
	}

	img.RaiseFloors(&fold.Image{Stamp: s.since})
	if l.Row != nil {
		img.RaiseFloors(l.Row.Image)
	}

	if img.Deleted {
		l.keepDeleted(img)
		return
	}

	switch {
	case e.Kind == Base:
		s.shadowed, s.tx, s.origin = nil, "", img.Origin
	case insert:
		isBackfilled := p.DeletesWinTies && l.Row != nil && l.Row.By.Op == connectors.Read && tied(l.Row.By, e)
		if l.Row != nil && s.complete && !isBackfilled { // the old row is shadowed until its delete arrives
			if s.tx != e.Tx || e.Tx == "" {
				s.tx, s.shadowed = e.Tx, nil
			}
			s.shadowed = append(s.shadowed, l.Row)
			l.Shared = true
		}

		s.origin = img.Origin
		if s.origin != "" {
			s.since = e.Stamp
		}
	}

	l.begin(&Row{Key: l.Key, Image: img, By: e, Upto: e.Stamp}, e)
	if e.Op == connectors.Read || e.Kind == Base {
		s.snapshotRow = img
	}
}

// keepDeleted leaves the line without a current row, and keeps the image of a deleted row as its last one.
func (l *Line) keepDeleted(img *fold.Image) {
	l.Row = nil
	l.Last = img
	l.Took = img.Took
	l.Stamp = img.Stamp
	l.Seen = true

	l.now.snapshotRow = nil
	l.now.since = img.Stamp
	l.now.origin = ""
	l.now.shadowed = nil
	l.now.tx = ""
}

// begin replaces the current row with r.
func (l *Line) begin(r *Row, e *Event) {
	r.FromUs = e.TsUs
	if l.Row != nil {
		l.Row.end(e)
		if n := len(l.Rows) - 1; l.Rows[n] == l.Row && l.Row.Image.Stamp == r.Image.Stamp {
			l.Rows = l.Rows[:n] // two changes in one record have the same stamp; the later wins
		}
	}
	l.Rows, l.Row, l.Last = append(l.Rows, r), r, nil
	l.Stamp, l.Seen = e.Stamp, true
}

func (p *player) remove(l *Line, e *Event) {
	s := &l.now
	if l.Row != nil && s.isSharedIn(e.Tx) {
		p.removeShared(l, e)
		return
	}

	if l.Row != nil && p.deletesOtherRow(l.Row, e) {
		l.Row.Upto = e.Stamp
		l.Stamp = e.Stamp
		l.Shared = true
		l.Unmatched = append(l.Unmatched, e)
		return
	}

	l.Took = fold.Stamp{}
	var img *fold.Image
	if l.Row != nil {
		l.Took, img = l.Row.Upto, l.Row.Image
	}
	if e.Op == connectors.Delete && (img == nil || (e.Before != nil && !fold.Agrees(e.Before, img))) {
		l.Unmatched = append(l.Unmatched, e)
	}

	p.leave(l, e, img)
	last := l.Last
	if l.Row != nil {
		l.Row.end(e)
		last = l.Row.Image
	}

	l.Last = nil
	if p.Soft && s.complete && e.Kind != Base {
		l.Last = p.softDelete(l, e, last)
	}
	l.Row, s.shadowed, s.tx = nil, nil, ""
	s.since, s.origin = e.Stamp, ""
	l.Stamp, l.Seen = e.Stamp, true
}

// isSharedIn reports whether rows share the key in a transaction. A delete that was restored from a tombstone knows its transaction only by
// the prefix of its position, even if the source names transactions.
func (s *cursor) isSharedIn(tx string) bool {
	if len(s.shadowed) == 0 || tx == "" {
		return false
	}

	insert := s.shadowed[0].EndBy
	return s.tx == tx || strings.HasPrefix(insert.Stamp.Pos, tx)
}

// deletesOtherRow reports whether e moves away a row that is late or filtered out: one that differs from r, and shared the key with it
// after r was inserted in the same transaction.
func (p *player) deletesOtherRow(r *Row, e *Event) bool {
	n, came := p.TxLen, r.By.Stamp
	knownKeyChange := e.Before != nil && (!e.To.IsZero() || e.EndedNone)
	knownTransactions := n != 0 && !e.Stamp.Lifted && len(e.Stamp.Pos) >= n && len(came.Pos) >= n
	if !knownKeyChange || r.By.Op != connectors.Insert || !knownTransactions {
		return false
	}
	return e.Stamp.Epoch == came.Epoch && e.Stamp.Pos[:n] == came.Pos[:n] && fold.Differ(e.Before, r.Image)
}

// removeShared removes one of several rows that share a key within a transaction. The key keeps a row.
func (p *player) removeShared(l *Line, e *Event) {
	s := &l.now
	l.Unmatched = append(l.Unmatched, e)
	top, drop := false, 0
	if e.Before != nil {
		drop = slices.IndexFunc(s.shadowed, func(u *Row) bool { return fold.Agrees(e.Before, u.Image) })
		top = drop < 0 && fold.Agrees(e.Before, l.Row.Image)
		drop = max(0, drop)
	}

	if top {
		n := len(s.shadowed) - 1
		back := s.shadowed[n]
		s.shadowed = s.shadowed[:n]
		p.leave(l, e, l.Row.Image)
		img := back.Image.Clone()
		img.Stamp = e.Stamp
		l.begin(&Row{Key: l.Key, Image: img, By: back.By, Upto: e.Stamp}, e)
	} else {
		p.leave(l, e, s.shadowed[drop].Image)
		s.shadowed = slices.Delete(s.shadowed, drop, drop+1)
		l.Row.Upto = e.Stamp
	}

	l.Stamp = e.Stamp
	if len(s.shadowed) == 0 {
		s.tx = ""
	}
}

// softDelete returns the last image of a deleted row, or nil.
func (p *player) softDelete(l *Line, e *Event, last *fold.Image) *fold.Image {
	img := last
	if e.Before != nil && (last != nil || !p.Filtered) {
		img = e.Before
	}
	if img == nil {
		return nil
	}

	img = img.Clone()
	if e.Before != nil && last != nil {
		fillFromLast(img, last)
	}

	// If the delete describes another row than it has found, a late truncate may show that this one was gone by then.
	mismatch := e.Before != nil && last != nil && fold.Differ(e.Before, last)

	img.Took = l.Took
	if n := p.TxLen; n == 0 || len(e.Stamp.Pos) < n {
		img.Took = fold.Stamp{}
	} else if !img.Took.Set() {
		img.Took = e.Stamp
	} else if t := &img.Took; !mismatch && (len(t.Pos) <= n || t.Pos[:n] != e.Stamp.Pos[:n] || t.Epoch != e.Stamp.Epoch) {
		img.Took = fold.Stamp{}
	}

	img.Stamp, img.Deleted, img.Meta.Op = e.Stamp, true, 'd'
	if e.Image != nil {
		img.Meta = e.Image.Meta
	}
	return img
}

// fillFromLast fills the gaps in the old row of a delete from the row that it removes, including what that row has rescued.
func fillFromLast(img, last *fold.Image) {
	for i := range img.Vals {
		if fold.Unknown(&img.Vals[i]) {
			if raw, ok := last.Rescue[i]; ok {
				img.SetRescue(i, raw)
			}
			if img.Surplus == nil {
				img.Surplus = last.Surplus
			}
		}

		if fold.Gaps(&img.Vals[i]) {
			img.Vals[i] = fold.FillGaps(img.Vals[i], last.At(i))
		}
	}
}

// tidy drops the notes that the rows no longer need. If sure is set, no more events could be read, and no value is unresolved.
func (l *Line) tidy(sure bool) {
	for _, r := range l.Rows {
		r.Image.Unresolved = r.Image.Unresolved && !sure
		r.Image.Tidy()
	}
	if l.Last != nil {
		l.Last.Tidy()
	}
}
