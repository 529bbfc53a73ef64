package decide

import (
	"context"
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/record"
)

// replayedKey is a key whose events go through package replay.
type replayedKey struct {
	h        fold.Hash
	group    int32 // index into Work.Groups
	line     *replay.Line
	followed followed
}

// currentKey is a replayed key of a table of current rows.
type currentKey struct {
	replayedKey
	entry index.Entry // valid if has is set
	has   bool
	More  []index.Entry   // further entries, if the table has the key more than once
	extra []*replay.Event // truncates, and deletes implied by complete snapshots
	base  *fold.Base      // the stored row or tombstone
	keep  bool            // keep the events pending even if no rows have shared the key yet
}

// markReplayed marks a key for replay and returns it. The pointer is valid until another key is marked.
func (w *Work) markReplayed(h fold.Hash) *currentKey {
	groupIndex := w.group(h)
	g := &w.Groups[groupIndex]
	if g.replayed < 0 {
		g.replayed = int32(len(w.Replayed))
		w.Replayed = append(w.Replayed, currentKey{h: h, group: groupIndex})
	}
	return &w.Replayed[g.replayed]
}

// replayCurrent decides the keys that the rule could not. It reads all their rows at once and replays their events.
func (w *Work) replayCurrent(ctx context.Context) error {
	if w.Partial { // this commit has read its share of rows
		w.deferEvents()
		w.Replayed, w.Healed = nil, 0
		return nil
	}

	for i := range w.Replayed {
		w.locate(&w.Replayed[i])
	}
	if err := w.limitCurrent(ctx); err != nil {
		return err
	}
	if err := w.loadBases(ctx); err != nil {
		return err
	}

	lines := make([]*replay.Line, len(w.Replayed))
	for i := range w.Replayed {
		c := &w.Replayed[i]
		c.line = w.line(c)
		lines[i] = c.line
	}

	// All keys are played in one call, because a key change passes values from one key to another.
	replay.Play(lines, w.rules())
	w.Counts.Complex = len(w.Replayed)
	came := w.secondHalves()
	for i := range w.Replayed {
		w.settle(&w.Replayed[i], came)
	}
	w.NoteUnresolved()
	return nil
}

func (w *Work) rules() replay.Rules {
	return replay.Rules{
		Soft:     w.Table.Soft(),
		Filtered: w.Table.Config.SilverFilter != "",
		Columns:  w.Table.Sequenced(),
		Behind:   w.lateSnapshots,
		TxLen:    w.txLenAny(),

		DeletesWinTies: w.Table.DeletesWinTies(),
	}
}

// locate looks up the index entries of a key.
func (w *Work) locate(c *currentKey) {
	more := false
	c.entry, c.has, more = w.lookUp(c.h)
	if more {
		w.Table.Index.Each(c.h, func(e index.Entry) bool {
			if e != c.entry {
				c.More = append(c.More, e)
			}
			return true
		})
	}
}

// loadBases reads the stored row or tombstone of each replayed key. If a key has several rows, the newest becomes its base.
func (w *Work) loadBases(ctx context.Context) error {
	type request struct {
		key   *currentKey
		entry index.Entry
	}

	var requests []request
	for i := range w.Replayed {
		c := &w.Replayed[i]
		if w.Groups[c.group].flags&isReused != 0 {
			continue
		}

		if c.has && c.entry.File == index.Dead {
			tombstone := w.Table.Index.Tombstone(c.entry)
			c.base = &fold.Base{Stamp: tombstone.Stamp}
			if first := w.Groups[c.group].head; first >= 0 {
				c.base.Stamp = w.TombstoneStamp(tombstone, &w.Events[first])
			}
			continue
		}

		if c.has {
			requests = append(requests, request{c, c.entry})
		}
		for _, e := range c.More {
			if e.File != index.Dead {
				requests = append(requests, request{c, e})
			}
		}
	}

	locate := func(r request) (uint32, int64) { return r.entry.File, r.entry.Position() }
	return gather.ReadEach(ctx, w.Table, nil, requests, locate, func(r request, from *record.ImageReader, row int) error {
		c := r.key
		img, err := from.Image(row)
		if err != nil {
			return err
		}
		w.Restamp(img)
		if c.base != nil && fold.Compare(c.base.Stamp, img.Stamp) >= 0 {
			return nil
		}

		// The newest row must end up in c.entry, since settle removes those in c.More.
		if i := slices.Index(c.More, r.entry); i >= 0 && c.base != nil {
			c.More[i], c.entry = c.entry, r.entry
		}
		c.base = &fold.Base{Stamp: img.Stamp, Image: img}
		return nil
	})
}

// line collects the stored and new events of a key.
func (w *Work) line(c *currentKey) *replay.Line {
	l := &replay.Line{Key: c.h}
	l.Events = make([]*replay.Event, 0, int(w.Groups[c.group].count)+1)
	add := func(kind replay.Kind, e fold.Event) {
		l.Events = append(l.Events, &replay.Event{Event: e, Key: c.h, Kind: kind})
	}
	pending := w.pending(c.h)
	if c.base != nil && c.base.Image != nil && !reaches(pending, c.base.Stamp) {
		pending = w.left(c.h) // the first release has changed the row without seeing the others
	}
	if w.Groups[c.group].flags&isReused != 0 {
		pending = w.left(c.h)
	}

	for i := range pending {
		l.Events = append(l.Events, w.restore(c.h, i))
	}

	// The events of a shared key stand for its stored row or tombstone. They begin earlier, so truncates may lie among them.
	if slices.ContainsFunc(pending, isShared) || w.beforeDelete(c, add) {
		for k := range w.State.Truncates {
			cut := w.TruncateEvent(&w.State.Truncates[k])
			cut.Kind = replay.Stored // it does not count as an event of this merge
			l.Events = append(l.Events, cut)
		}
	} else if c.base != nil {
		add(replay.Base, baseEvent(c.base))
	}

	for k := w.Groups[c.group].head; k >= 0; k = w.Events[k].Next {
		add(replay.New, w.FoldEvent(&w.Events[k]))
	}
	l.Events = append(l.Events, c.extra...)
	return l
}

// baseEvent returns the event that would produce a stored row or tombstone.
func baseEvent(b *fold.Base) fold.Event {
	if b.Image == nil {
		return fold.Event{Stamp: b.Stamp, Op: connectors.Delete}
	}
	return fold.Event{Stamp: b.Stamp, Op: gather.LetterOp(b.Image.Meta.Op), TsUs: b.Image.Meta.TsUs, Image: b.Image}
}

// settle turns the result of a key's replay into rows, deletions and state.
func (w *Work) settle(c *currentKey, came halves) {
	l := c.line
	w.Counts.Duplicates += l.Duplicates
	w.Counts.Stale += l.Stale
	w.Counts.Unfilled += l.Unfilled
	atMs := int64(math.MinInt64)
	for k := w.Groups[c.group].head; k >= 0; k = w.Events[k].Next {
		atMs = max(atMs, w.Events[k].TimestampMs())
	}

	if atMs == math.MinInt64 {
		atMs = w.NowMs
	}
	since := w.RetentionStart(atMs)
	w.SetPending(c.h, append(w.leftEvents(c, came, since), w.sharedEvents(c, since)...))

	for _, e := range c.More {
		// Another writer duplicated the key. Only the newest row stays.
		if e.File != index.Dead {
			w.removeRow(e)
		}
	}

	// Only a result that differs from what is stored is written, so that repeated events rewrite nothing (D5).
	switch img := outcome(l); {
	case img != nil:
		if c.base == nil || c.base.Image == nil || len(c.More) > 0 || !fold.SameRow(img, c.base.Image) {
			w.UpsertImage(c.h, img, c.entry, c.has)
		}
	case l.Seen && (c.base == nil || c.base.Image != nil || fold.Compare(l.Stamp, c.base.Stamp) != 0):
		w.delete(Deletion{
			Hash:      c.h,
			Tombstone: index.Tombstone{Stamp: l.Stamp, Add: w.replayedRemovedStamp(c), AtMs: atMs},
			old:       c.entry,
			hasOld:    c.has,
		})
	}
}

// outcome returns the final row of a key, or nil. The row has the stamp of the key's newest event, so that a repeat of
// that event changes nothing.
func outcome(l *replay.Line) *fold.Image {
	if l.Row == nil {
		return l.Last
	}
	img := l.Row.Image
	if fold.Compare(l.Row.Upto, img.Stamp) > 0 {
		img = img.Clone()
		img.Stamp = l.Row.Upto
	}
	return img
}
