package audit

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/record"
)

const (
	// maxKeys limits the keys that one comparison examines, maxPairs the events of each, and maxFiles the files that it reads.
	maxKeys, maxPairs, maxFiles = 64, 16, 8
	// largeFile is the size from which each row is likely to be in other pages. One comparison reads only one such row.
	largeFile = 1 << 20
	// Comparisons may take burst at once, and one part in share of the time in the long run. Each counts as at least minCost, which
	// limits the requests to the lake.
	burst, share, minCost = 50 * time.Millisecond, 400, 5 * time.Millisecond
)

// budget limits the time that comparisons take. The zero value allows a burst.
type budget struct{ spentUntil time.Time }

func (b *budget) allows(now time.Time) bool { return b.spentUntil.Before(now.Add(burst * share)) }

func (b *budget) spend(from, to time.Time) {
	if b.spentUntil.Before(from) {
		b.spentUntil = from
	}
	b.spentUntil = b.spentUntil.Add(max(to.Sub(from), minCost) * share)
}

// manyEvents is the number of events from which the first one of a key is remembered. A history has a row for each of them, and listing
// them all for each row would take quadratic time.
const manyEvents = 8

// findUnknownRows looks for keys whose first event is an update.
func (x *check) findUnknownRows() {
	w := x.w
	if len(w.Events) == 0 || w.Events[0].Stamp.CommitOrdered() || !x.wants(unknownRow) {
		return
	}

	firstEvents := map[fold.Hash]int32{}
	for i := range w.Winners {
		row := &w.Winners[i]
		if row.Replaces || (row.Event >= 0 && w.Events[row.Event].Op != connectors.Update) {
			continue
		}

		first, isRemembered := firstEvents[row.Hash]
		if !isRemembered {
			events := w.EventsOf(row.Hash)
			if len(events) == 0 {
				continue
			}

			first = events[0]
			if len(events) >= manyEvents {
				firstEvents[row.Hash] = first
			}
		}

		e := &w.Events[first]
		if e.Op != connectors.Update || !fromDebezium(e.Prototype()) || !x.isNew(e) {
			continue
		}

		// A row that comes from another key or table is no sign of a loss, unless its update omits a value.
		if (x.mayHaveMoved(e.Prototype()) || routed.GetsSomeRows(x.table.Config)) && !slices.ContainsFunc(w.Peek(e).After.Values, isOmitted) {
			continue
		}
		if _, known, _ := x.table.Index.Get(e.Hash); !known {
			x.auditState.add(x.suspectOf(unknownRow, e))
		}
		if x.auditState.count(unknownRow) == maxSuspects {
			return
		}
	}
}

func isOmitted(v connectors.Value) bool { return v.State == connectors.Unavailable }

// isNew reports whether an event has a position, and its partition had not passed that before the merge. Others are late or sent again.
func (x *check) isNew(e *gather.Event) bool {
	c, lineages := e.Prototype(), x.table.State.Lineages
	key := fold.PartKey{Topic: c.Record.Topic, Partition: c.Record.Partition}
	if name := gather.LogName(c); name != lineages.First {
		key.Source = name
	}
	p := lineages.Parts[key]
	return e.Stamp.Pos != "" && (p == nil || comparePositions(e.Stamp, fold.Stamp{Epoch: p.Epoch, Pos: p.MaxPos}) >= 0)
}

// mayHaveMoved reports whether an update can change the columns of silver.keys without showing their old values.
func (x *check) mayHaveMoved(c *connectors.Change) bool {
	outside := func(name string) bool { return c.Key.Shape.Index(name) < 0 }
	return c.BeforeQuality != connectors.BeforeFull && slices.ContainsFunc(x.table.Keys, outside)
}

func comparePositions(a, b fold.Stamp) int {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), strings.Compare(a.Pos, b.Pos))
}

// compareRows compares some events with the rows that they replace.
func (x *check) compareRows(ctx context.Context) {
	x.compareWithin(ctx, &x.keyBudget, x.keysTakenTwice)
	x.compareWithin(ctx, &x.sampleBudget, x.sampleUpdates)
}

func (x *check) compareWithin(ctx context.Context, b *budget, choose func() []fold.Hash) {
	if !b.allows(x.now()) {
		return
	}
	keys := choose()
	if len(keys) == 0 {
		return
	}

	start := x.now()
	if err := x.compareKeys(ctx, keys); err != nil {
		x.table.Log.Debug("cannot compare changes with stored rows", "error", err)
	}
	b.spend(start, x.now())
}

// sampleWindow is the number of events at the start of a merge among which updates are sampled.
const sampleWindow = 1024

// sampleUpdates returns the keys of some updates that can show a contradiction or a collision.
func (x *check) sampleUpdates() (keys []fold.Hash) {
	images, collisions := x.wantsBeforeImages(), x.checksKeys() && x.wants(collision)
	for i := 0; i < min(len(x.w.Events), sampleWindow) && len(keys) < maxKeys; i++ {
		e := &x.w.Events[i]
		if e.Op != connectors.Update || e.Drop {
			continue
		}
		if ((images && x.hasBeforeImage(e)) || (collisions && x.hasFinerKey(e.Prototype()))) && !slices.Contains(keys, e.Hash) {
			keys = append(keys, e.Hash)
		}
	}

	return keys
}

// compareKeys reads the stored rows of as many keys as is cheap, and examines their events.
func (x *check) compareKeys(ctx context.Context, keys []fold.Hash) error {
	m := x.table
	var entries []index.Entry
	files, hasLarge := map[uint32]bool{}, false

	truncated := slices.ContainsFunc(x.w.Truncates, func(t gather.Truncate) bool { return t.Change.Kind == connectors.TruncateTable })
	for _, h := range keys {
		entry, known, twice := m.Index.Get(h)
		switch {
		case twice:
		case !known:
			x.compareEvents(h, nil, fold.Stamp{})
		case entry.Gone():
			x.compareEvents(h, nil, m.Index.Tombstone(entry).Stamp)
		case !truncated && (len(files) < maxFiles || files[entry.File]):
			large := m.Index.File(entry.File).Size >= largeFile
			if large && hasLarge {
				continue
			}
			hasLarge = hasLarge || large
			files[entry.File] = true
			entries = append(entries, entry)
		}
	}

	locate := func(e index.Entry) (uint32, int64) { return e.File, e.Position() }
	return gather.ReadEach(ctx, m, nil, entries, locate, func(e index.Entry, from *record.ImageReader, i int) error {
		row, err := from.Image(i)
		if err == nil {
			x.compareEvents(e.Hash, row, row.Stamp)
		}
		return err
	})
}

// compareEvents compares each event of a key with the row before it. row is the stored one or nil, and merged the stamp of the key's
// newest event before this merge.
func (x *check) compareEvents(h fold.Hash, row *fold.Image, merged fold.Stamp) {
	events := x.w.EventsOf(h)
	if slices.ContainsFunc(events, func(i int32) bool { return x.w.Events[i].Stamp.Pos == "" }) {
		return // only a replay knows where such an event belongs
	}

	for _, i := range events[:min(len(events), maxPairs)] {
		e := &x.w.Events[i]
		if comparePositions(e.Stamp, merged) < 0 {
			continue
		}
		if e.Op == connectors.Delete {
			row = nil
			continue
		}

		c := x.w.Peek(e)
		next := x.w.Image(c, c.After, c.Key)
		next.Stamp = e.Stamp
		if row != nil && !row.Deleted && row.Table == next.Table && x.isNew(e) && !x.findCollision(e, row, next) {
			x.findContradiction(e, row, next)
		}
		row = next
	}
}

// suspectAfter returns an event that replaces a row as a suspect.
func (x *check) suspectAfter(of symptom, e *gather.Event, row *fold.Image, columns string) suspect {
	s := x.suspectOf(of, e)
	s.After = positionOf(row.Stamp)
	s.AfterUs = row.Meta.TsUs
	s.Columns = columns
	return s
}
