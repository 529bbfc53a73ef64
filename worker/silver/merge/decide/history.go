package decide

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// A history (silver.scd.type=2) has a row for each version of a key, with the period in which it was current. A merge reads the versions
// that a change affects, nearly always just the newest, replays them with the change, and writes those that differ. The rows hold almost
// all that a later replay needs. The state adds only truncates and pending events: deletes that found no row, and key changes.

// lifetime holds the fields that a version has in addition to a current row.
type lifetime struct {
	FromUs, EndUs int64
	End           fold.Stamp
	Ended         bool
	storedRow     *rowRef // the row that has stored the version so far
}

// rowRef points to a row of a history.
type rowRef struct {
	h     fold.Hash
	ended bool
	entry index.Entry // of a version that has not ended
	spot  index.Spot
}

func (r rowRef) location() (file uint32, row int64) {
	if r.ended {
		return r.spot.File, r.spot.Position()
	}
	return r.entry.File, r.entry.Position()
}

// historyKey is a replayed key of a history.
type historyKey struct {
	replayedKey
	window
	mayChange bool // its versions may change; otherwise it only supplies values to other keys
	appends   bool // it needs no replay as far as is known, so its events are not converted (history_append.go)
	events    []fold.Event
	copied    []copiedRow
	txLen     int
	atMs      int64
	// left holds the key changes by which rows left the key, including those of this merge. hasLeft is the same as a set, or nil.
	left    []mergestate.Event
	hasLeft map[keyChange]bool
}

// window is the part of a key's history that is read from the table.
type window struct {
	// floor is the oldest stamp at which anything may change. The window begins with the version before it.
	floor  fold.Stamp
	valid  bool
	back   int // number of versions before floor to read, if more than one
	loaded bool
	all    bool // the window holds every version of the key
	refs   []rowRef
	rows   []fold.Version // parallel to refs
	base   *fold.Version  // the newest version before floor, or nil
	stored []fold.Version // the versions that follow base
}

// markHistory marks a key of a history for replay and returns it. The pointer is valid until another key is marked.
func (w *Work) markHistory(h fold.Hash) *historyKey {
	groupIndex := w.group(h)
	g := &w.Groups[groupIndex]
	if g.replayed < 0 {
		g.replayed = int32(len(w.historyKeys))
		w.historyKeys = append(w.historyKeys, historyKey{h: h, group: groupIndex, left: w.left(h)})
	}

	if key := &w.historyKeys[g.replayed]; key.appends { // Another key depends on it.
		key.appends = false
		w.addHistoryEvents(g.replayed)
	}
	return &w.historyKeys[g.replayed]
}

// markChanged marks a key of a history that has events.
func (w *Work) markChanged(group *Group, appends bool) {
	g := w.markHistory(group.hash)
	g.mayChange = true
	g.appends = appends

	if appends {
		first := &w.Events[group.head]
		g.txLen = fold.TxLen(first.Prototype().Source)
		g.include(first.Stamp)
	}
}

// include extends the window back to at.
func (x *window) include(at fold.Stamp) {
	if !x.valid || fold.Compare(x.floor, at) > 0 {
		x.floor, x.valid, x.loaded = at, true, false
	}
}

// changesFrom records that the key's versions may change from at onward.
func (g *historyKey) changesFrom(at fold.Stamp) {
	g.mayChange = true
	g.include(at)
}

// replayHistory decides the events of a keyed history.
func (w *Work) replayHistory(ctx context.Context) error {
	if err := w.limitHistory(ctx); err != nil {
		return err
	}

	tracked := w.trackedColumns()
	var changed []int32
	for groupIndex := range w.Groups {
		if groupIndex&4095 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		w.prefetchAhead(groupIndex)
		if g := &w.Groups[groupIndex]; g.head >= 0 && !w.isFirstVersion(g) {
			changed = append(changed, int32(groupIndex))
		}
	}

	w.historyKeys = slices.Grow(w.historyKeys, len(changed))
	for _, groupIndex := range changed {
		group := &w.Groups[groupIndex]
		w.markChanged(group, tracked == nil && w.mayAppend(group))
	}

	for i := 0; i < len(w.historyKeys); i++ { // w.hist grows during the loop
		if g := &w.historyKeys[i]; !g.appends && g.events == nil {
			w.addHistoryEvents(int32(i))
		}
	}

	for i := range w.historyKeys {
		// A version that changes may have passed its values on to other keys, whose versions must then be replayed too.
		// A key that appends has no pending events, so no row has left it.
		if g := &w.historyKeys[i]; g.mayChange && g.valid && !g.appends {
			w.followHistory(g.h, g.floor)
		}
	}

	if err := w.loadHistory(ctx); err != nil {
		return err
	}
	w.appendHistory()
	if err := w.loadHistory(ctx); err != nil { // A key that turns out to need a replay may need older versions.
		return err
	}
	w.playHistory(tracked)

	for groupIndex := range w.Groups {
		if g := &w.Groups[groupIndex]; g.head >= 0 && g.replayed < 0 { // a first version
			w.Winners = append(w.Winners, Winner{Hash: g.hash, Event: g.head, Stamp: w.Events[g.head].Stamp})
		}
	}

	return nil
}

// playHistory replays the marked keys whose versions were not appended.
func (w *Work) playHistory(tracked []int) {
	var lines []*replay.Line
	for i := range w.historyKeys {
		if g := &w.historyKeys[i]; !g.appends {
			g.line = w.historyLine(g, tracked)
			lines = append(lines, g.line)
		}
	}

	// A history has all rows that have shared a key, unless a filter has left some out. Only then can a delete be that of an unknown row.
	rules := replay.Rules{Columns: w.Table.Sequenced(), Behind: w.lateSnapshots, Versions: true, DeletesWinTies: w.Table.DeletesWinTies()}
	if w.Table.Config.SilverFilter != "" {
		rules.TxLen = w.txLenAny()
	}

	replay.Play(lines, rules)
	w.Counts.Complex = len(lines)
	for i := range w.historyKeys {
		if g := &w.historyKeys[i]; !g.appends {
			w.settleHistory(g, tracked)
		}
	}
}

// isFirstVersion reports whether a group is a single whole row for a new key, which can be written as it is.
func (w *Work) isFirstVersion(g *Group) bool {
	tbl := w.Table
	e := &w.Events[g.head]
	ends := func(t mergestate.Truncate) bool { return e.Stamp.Pos == "" || fold.Compare(e.Stamp, t.Stamp) < 0 }
	if g.count != 1 || slices.ContainsFunc(w.State.Truncates, ends) || w.isPending(g.hash) {
		return false
	}
	if _, found, _ := tbl.Index.Get(g.hash); found {
		return false
	}
	if ended, _ := tbl.Ended.Has(g.hash); ended {
		return false
	}
	return e.Op != connectors.Delete && w.HasAllColumns(e)
}

// addHistoryEvents converts the events of w.hist[i], and marks the old keys from which they need values.
func (w *Work) addHistoryEvents(i int32) {
	h, head := w.historyKeys[i].h, w.Groups[w.historyKeys[i].group].head
	for k := head; k >= 0; k = w.Events[k].Next {
		e := &w.Events[k]
		fe := w.FoldEvent(e)
		if !fe.From.IsZero() && fe.Image.HasGaps() {
			old := w.markHistory(fe.From)
			old.include(e.Stamp)
			w.noteLeft(old, h, &fe, e.TimestampMs())
		} else {
			fe.From = fold.Hash{}
		}

		g := &w.historyKeys[i] // markHistory may have reallocated w.hist
		g.txLen = max(g.txLen, fold.TxLen(e.Prototype().Source))
		g.atMs = max(g.atMs, e.TimestampMs())
		g.events = append(g.events, fe)
		if e.Op == connectors.Read && e.Stamp.CommitOrdered() {
			g.copied = append(g.copied, w.copiedRowOf(w.Peek(e), e.Stamp))
		}
		g.changesFrom(e.Stamp)
	}

	if g := &w.historyKeys[i]; g.atMs == 0 {
		g.atMs = w.NowMs
	}
}

// chooseWindow selects the versions of a key that must be read.
func (w *Work) chooseWindow(g *historyKey) {
	tbl := w.Table
	g.refs, g.all = g.refs[:0], true
	live, found := index.Entry{}, false
	tbl.Index.Each(g.h, func(e index.Entry) bool {
		if e.File != index.Dead {
			g.refs = append(g.refs, rowRef{h: g.h, entry: e})
			live, found = e, true
		}
		return true
	})

	// The usual case: only the current version can end, so no ended one is read. Only a replay needs to know whether there are any.
	endsCurrent := found && len(g.refs) == 1 && g.valid && w.allNewer(g, live)
	if endsCurrent && g.appends {
		g.all = false
		return
	}

	ended, bare := tbl.Ended.Has(g.h)
	switch {
	case !ended:
	case endsCurrent:
		g.all = false
	// Versions are found by their positions. Without those, or with duplicated rows, all are read.
	case len(g.refs) > 1 || !g.valid || g.floor.Pos == "" || bare || (found && live.Unpositioned()):
		g.addSpots(tbl.Ended.Of(g.h))
	default:
		floor := w.txFloor(g)
		l, all := tbl.Ended.Since(g.h, fold.Mark(floor.Epoch, floor.Pos), max(1, g.back))
		g.all = all
		g.addSpots(l)
	}
}

// allNewer reports whether everything that may change is newer than the current version.
func (w *Work) allNewer(g *historyKey, live index.Entry) bool {
	for i := range g.events {
		if index.Judge(live, g.events[i].Stamp) != index.Newer {
			return false
		}
	}
	return index.Judge(live, w.txFloor(g)) == index.Newer
}

// txFloor returns the floor lowered to the start of its transaction, or else of its position. Rows that share a key within a transaction
// must be replayed together, and so must possible repeats.
func (w *Work) txFloor(g *historyKey) fold.Stamp {
	s := g.floor
	if n := w.txLen(g); n > 0 && len(s.Pos) > n {
		s.Pos = s.Pos[:n]
	}
	s.Exact = s.Exact || s.Pos != ""
	return s
}

func (w *Work) txLen(g *historyKey) int {
	if g.txLen > 0 {
		return g.txLen
	}
	return w.txLenAny()
}

// txLenAny returns the fold.TxLen of the merge's first source. Keys without events have the same source as the keys that need them.
func (w *Work) txLenAny() int {
	for i := range w.Events {
		if s := w.Events[i].Prototype().Source; s != nil {
			return fold.TxLen(s)
		}
	}

	for i := range w.Truncates {
		if s := w.Truncates[i].Change.Source; s != nil {
			return fold.TxLen(s)
		}
	}
	return 0
}

func (g *historyKey) addSpots(l []index.Spot) {
	for _, x := range l {
		g.refs = append(g.refs, rowRef{h: g.h, ended: true, spot: x})
	}
}

// loadHistory reads the windows that are not loaded yet.
func (w *Work) loadHistory(ctx context.Context) error {
	type request struct {
		key *historyKey
		ref int
	}

	requests := make([]request, 0, len(w.historyKeys))
	fresh := make([]*historyKey, 0, len(w.historyKeys))
	for i := range w.historyKeys {
		g := &w.historyKeys[i]
		if g.loaded {
			continue
		}

		g.loaded = true
		w.chooseWindow(g)
		g.rows = make([]fold.Version, len(g.refs))
		for n := range g.refs {
			requests = append(requests, request{g, n})
		}
		fresh = append(fresh, g)
	}

	locate := func(r request) (uint32, int64) { return r.key.refs[r.ref].location() }
	if err := gather.ReadEach(ctx, w.Table, nil, requests, locate, func(r request, from *record.ImageReader, row int) error {
		v, err := from.Version(row)
		v.Row = r.ref
		r.key.rows[r.ref] = v
		return err
	}); err != nil {
		return err
	}

	// Whether a window is long enough shows only in the times of its rows, so it may have to be extended and read again.
	again := false
	for _, g := range fresh {
		for g.arrange(w); g.reachesBack(w); {
			g.floor = g.base.Image.Stamp // one version further back
			g.arrange(w)
			if g.base == nil && !g.all {
				g.loaded, g.back = false, max(2, 2*g.back) // doubling keeps rereads few
				again = true
			}
		}
	}

	if again {
		return w.loadHistory(ctx)
	}
	return nil
}

// reachesBack reports whether a change was committed before the base version began, so that older versions may have to end earlier.
func (g *historyKey) reachesBack(w *Work) bool {
	deletesMoveStarts := w.Table.Sequenced() && w.Table.TimeColumn() < 0 // See boundTimes.
	return g.base != nil && slices.ContainsFunc(g.events, func(e fold.Event) bool {
		return (e.Op != connectors.Delete || deletesMoveStarts) && e.TsUs < g.base.FromUs
	})
}

// arrange splits the loaded rows into the base, where the replay begins, and the versions after it.
func (g *historyKey) arrange(w *Work) {
	g.base, g.stored = nil, g.stored[:0]
	if !g.valid {
		g.stored = append(g.stored, g.rows...)
		return
	}

	floor := w.txFloor(g)
	bare := g.floor.Pos == ""
	for i := range g.rows {
		bare = bare || g.rows[i].Image.Stamp.Pos == ""
	}

	for i := range g.rows {
		// If some stamps have no position, they do not determine a starting point, and all versions are replayed.
		v := &g.rows[i]
		if (bare && g.all) || fold.Compare(v.Image.Stamp, floor) >= 0 {
			continue
		}
		if g.base == nil || fold.Compare(g.base.Image.Stamp, v.Image.Stamp) < 0 {
			g.base = v
		}
	}

	for i := range g.rows {
		v := &g.rows[i]
		if v != g.base && (g.base == nil || fold.Compare(v.Image.Stamp, g.base.Image.Stamp) >= 0) {
			g.stored = append(g.stored, *v)
		}
	}
}

// historyLine collects the stored and new events of a key.
func (w *Work) historyLine(g *historyKey, tracked []int) *replay.Line {
	l := &replay.Line{Key: g.h}
	n := w.txLen(g)
	add := func(kind replay.Kind, e fold.Event) *replay.Event {
		if n > 0 && len(e.Stamp.Pos) >= n && !e.Stamp.Lifted && e.Op != connectors.Read {
			e.Tx = e.Stamp.Pos[:n]
		}
		x := &replay.Event{Event: e, Key: g.h, Kind: kind}
		l.Events = append(l.Events, x)
		return x
	}

	// The table stores versions and not events, so the events are reconstructed. One delete may show in several places: as a pending event,
	// as the end of a version, and as the start of a restored one. It must be played only once.
	gone := map[fold.Seq]*replay.Event{}
	remove := func(at fold.Stamp, us int64, before *fold.Image) *replay.Event {
		x := gone[at.Seq()]
		if x == nil {
			x = add(replay.Stored, fold.Event{Stamp: at, Op: connectors.Delete, TsUs: us})
			gone[at.Seq()] = x
		}
		if x.Before == nil {
			x.Before = before
		}
		return x
	}

	for i, p := range w.pending(g.h) {
		if p.Kind == mergestate.Unmatched && !w.beforeWindow(g, p.Stamp) {
			e := w.restore(g.h, i)
			pending := remove(e.Stamp, e.TsUs, e.Before)
			pending.Sure = e.Sure
			pending.EndedNone = true
		}
	}

	rows := g.storedVersions()
	for i := range rows {
		v := &rows[i]
		if restored(v.Image) && (g.base == nil || i > 0) {
			remove(v.Image.Stamp, v.FromUs, nil)
		} else {
			kind := replay.Stored
			if g.base != nil && i == 0 {
				kind = replay.Base
			}
			add(kind, fold.Event{Stamp: v.Image.Stamp, Op: gather.LetterOp(v.Image.Meta.Op), Image: v.Image, TsUs: v.FromUs}).Ref = v.Row
		}

		// A version that did not end with the start of the next one was deleted.
		if v.Ended && !(i+1 < len(rows) && fold.Compare(v.End, rows[i+1].Image.Stamp) == 0) {
			remove(v.End, v.EndUs, v.Image).EndedNone = false
		}
	}

	for k := range w.State.Truncates {
		t := &w.State.Truncates[k]
		if !w.truncateApplies(t, g) { // positions in another table's log may coincide with those of this key
			continue
		}
		e := w.TruncateEvent(t)
		e.Kind = replay.Stored
		if t.Loose {
			e.To = fold.Elsewhere
		}

		// An end that was taken for a delete above came from this truncate, which replaces it.
		if x := gone[t.Stamp.Seq()]; x != nil && !x.Sure {
			e.Before = x.Before
			l.Events = slices.DeleteFunc(l.Events, func(o *replay.Event) bool { return o == x })
		}
		l.Events = append(l.Events, e)
	}

	for i := range g.events {
		if absorbs(rows, &g.events[i], tracked) {
			w.Counts.Duplicates++
		} else {
			add(replay.New, g.events[i])
		}
	}
	return l
}

// storedVersions returns the base and the versions after it, in order. If another writer duplicated a version, it keeps one copy,
// preferably one that has ended.
func (g *historyKey) storedVersions() []fold.Version {
	rows := slices.Clone(g.stored)
	slices.SortStableFunc(rows, func(a, b fold.Version) int {
		c := fold.Compare(a.Image.Stamp, b.Image.Stamp)
		if c == 0 && a.Ended != b.Ended {
			if a.Ended {
				return -1
			}
			return 1
		}
		return c
	})

	if g.base != nil {
		rows = slices.Insert(rows, 0, *g.base)
	}
	return slices.CompactFunc(rows, func(a, b fold.Version) bool { return fold.Compare(a.Image.Stamp, b.Image.Stamp) == 0 })
}

// restored reports whether a version became current again when a row that shared its key left. Such a version has the stamp of that
// delete, not of its own event.
func restored(m *fold.Image) bool {
	// The ID of the row's own event ends with its partition and offset, which can be compared with those of the stamp.
	id := m.Meta.EventID
	var n [2]int64
	for k := range n {
		i := strings.LastIndexByte(id, '-')
		if i < 0 {
			return false
		}
		v, err := strconv.ParseInt(id[i+1:], 10, 64)
		if err != nil {
			return false
		}
		n[k], id = v, id[:i]
	}

	return n[0] != m.Stamp.Off || n[1] != int64(m.Stamp.Partition())
}

// truncateApplies reports whether t applies to the source table of any stored or new row of a key.
func (w *Work) truncateApplies(t *mergestate.Truncate, g *historyKey) bool {
	if g.base != nil && w.OfRow(t, g.base.Image) {
		return true
	}
	for i := range g.stored {
		if w.OfRow(t, g.stored[i].Image) {
			return true
		}
	}

	for i := range g.events {
		if e := &g.events[i]; e.Image != nil && w.OfRow(t, e.Image) {
			return true
		}
	}
	return false
}

// beforeWindow reports whether a pending delete is older than everything that may change, so that it still ends nothing.
func (w *Work) beforeWindow(g *historyKey, at fold.Stamp) bool {
	return g.base != nil && fold.Compare(at, w.txFloor(g)) < 0
}
