package mergestate

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Pending events have a section for each kind. A state object has these sections for all its recent keys, and a record has
// them for one key.

// keyEvents holds the pending events of a key.
type keyEvents struct {
	key    fold.Hash
	events []Event
}

func encodeRecord(h fold.Hash, events []Event) string {
	if len(events) == 0 {
		return ""
	}

	keys := []keyEvents{{h, events}}
	e := enc{sources: &rowSources{}}
	e.section(sectionShared, func(e *enc) { encodeShared(e, keys) })
	e.section(sectionLeft, func(e *enc) { encodeLeft(e, keys) })
	e.section(sectionUnmatched, func(e *enc) { encodeUnmatched(e, keys) })
	e.section(sectionRowTables, encodeRowTables)
	return string(e.b)
}

func decodeRecord(record string) (events []Event, err error) {
	d := &dec{b: record}
	d.sections(func(in *dec, id uint64) {
		_, more := in.pending(id)
		events = append(events, more...)
	})
	slices.SortStableFunc(events, byKind)
	return events, d.err
}

// pending decodes the next item of a section of pending events. It skips sections that it does not know.
func (d *dec) pending(id uint64) (key fold.Hash, events []Event) {
	switch id {
	case sectionShared:
		return d.hash(), decodeShared(d)
	case sectionLeft:
		return d.hash(), []Event{{
			Kind:   Left,
			Op:     connectors.Delete,
			To:     d.hash(),
			Stamp:  d.stamp(),
			Change: d.str(),
			Born:   d.str(),
			AtMs:   d.i(),
			Image:  d.row(),
		}}
	case sectionUnmatched:
		return d.hash(), []Event{{Kind: Unmatched, Op: connectors.Delete, Stamp: d.stamp(), TsUs: d.i(), AtMs: d.i(), Before: d.row()}}
	case sectionRowTables:
		if i, table := d.u(), d.str(); i < uint64(len(*d.rows)) {
			(*d.rows)[i].Table = table
		}
	default:
		d.b = "" // written by a newer release
	}

	return key, nil
}

// encodeShared writes one item for each key that has Shared events: its Base, if any, and these events.
func encodeShared(e *enc, keys []keyEvents) {
	for _, k := range keys {
		var base Event
		var shared []*Event
		for i := range k.events {
			switch v := &k.events[i]; v.Kind {
			case Base:
				base = *v
			case Shared:
				shared = append(shared, v)
			}
		}

		if len(shared) == 0 {
			continue
		}
		e.hash(k.key)
		e.i(shared[0].AtMs)
		e.row(base.Image)
		e.flag(base.Op == connectors.Delete)
		e.stamp(base.Stamp)
		e.u(uint64(len(shared)))

		for _, v := range shared {
			e.stamp(v.Stamp)
			e.i(int64(v.Sub))
			e.u(uint64(v.Op))
			e.str(v.Tx)
			e.hash(v.From)
			e.hash(v.To)
			e.row(v.Image)
			e.row(v.Before)
		}
	}
}

func decodeShared(d *dec) (events []Event) {
	base := Event{Kind: Base, AtMs: d.i(), Image: d.row()}
	if d.u() == 1 {
		base.Op = connectors.Delete
	}
	base.Stamp = d.stamp()
	if base.Image != nil || base.Op == connectors.Delete {
		events = append(events, base)
	}

	for n := d.n(); n > 0 && d.err == nil; n-- {
		v := Event{
			Kind:   Shared,
			AtMs:   base.AtMs,
			Stamp:  d.stamp(),
			Sub:    int32(d.i()),
			Op:     connectors.Op(d.u()),
			Tx:     d.str(),
			From:   d.hash(),
			To:     d.hash(),
			Image:  d.row(),
			Before: d.row(),
		}
		if v.Op != connectors.Truncate { // older releases list those here as well as in State.Truncates
			events = append(events, v)
		}
	}

	return events
}

func encodeLeft(e *enc, keys []keyEvents) {
	eachOfKind(keys, Left, func(key fold.Hash, v *Event) {
		e.hash(key)
		e.hash(v.To)
		e.stamp(v.Stamp)
		e.str(v.Change)
		e.str(v.Born)
		e.i(v.AtMs)
		e.row(v.Image)
	})
}

func encodeUnmatched(e *enc, keys []keyEvents) {
	eachOfKind(keys, Unmatched, func(key fold.Hash, v *Event) {
		e.hash(key)
		e.stamp(v.Stamp)
		e.i(v.TsUs)
		e.i(v.AtMs)
		e.row(v.Before)
	})
}

func eachOfKind(keys []keyEvents, kind Kind, f func(fold.Hash, *Event)) {
	for _, k := range keys {
		for i := range k.events {
			if k.events[i].Kind == kind {
				f(k.key, &k.events[i])
			}
		}
	}
}

// encodeRowTables writes the source tables of the rows in all preceding sections.
func encodeRowTables(e *enc) {
	for i, row := range e.sources.at {
		e.u(row)
		e.str(e.sources.tables[i])
	}
}

// encodePending returns the bytes of a segment of pending events: each key with its record.
func encodePending(all records) []byte {
	e := begin(magicPending, 0)
	for _, h := range all.keys() {
		e.hash(h)
		e.str(all[h])
	}
	return e.end()
}

// decodePending reads what encodePending wrote.
func decodePending(name string, data []byte) (pendingSegment, error) {
	g := pendingSegment{Segment{Name: name, Size: int64(len(data))}, records{}}
	d, err := open(data, magicPending)
	for err == nil && d.b != "" {
		h, record := d.hash(), d.str()
		g.records[h] = record
		var events []Event
		events, err = decodeRecord(record)
		if d.err != nil {
			err = d.err
		}

		for i := range events {
			g.NewestMs = max(g.NewestMs, events[i].AtMs)
		}
	}

	g.Count = int64(len(g.records))
	return g, err
}
