package bronze

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/scrub"
)

// selectionBan keeps out the events that erasures have selected by the values of one column.
type selectionBan struct {
	*scrub.Selection
	lastMs int64
}

// BanSelection stores the ban of the events that an erasure has selected in a topic, like Bans.Save.
func BanSelection(ctx context.Context, lake store.Bucket, topic, name string, s *scrub.Selection) error {
	data, err := json.Marshal(storedBans{Version: editingBanVersion, Selection: s})
	if err == nil {
		err = lake.Put(ctx, bansFolder(topic)+name+".json", data)
	}
	if err != nil {
		return fmt.Errorf("record what was erased from %s: %w", topic, err)
	}
	return nil
}

// addSelection joins the selections of a column, so that a record is decoded once for all of them.
func (b *Bans) addSelection(s *scrub.Selection) {
	for i := range b.selections {
		if b.selections[i].Join(s) {
			b.selections[i].lastMs = max(b.selections[i].lastMs, s.LastMs())
			return
		}
	}
	b.selections = append(b.selections, selectionBan{s, s.LastMs()})
}

// HasValue reports whether the events with a value were erased, given its scrub.Hash. b may be nil.
func (b *Bans) HasValue(hash string) bool {
	if b == nil {
		return false
	}
	for _, s := range b.selections {
		if _, ok := s.UntilMs[hash]; ok {
			return true
		}
	}
	return false
}

// withoutErasedEvents returns a record without the events that were erased, or nil if it has no others.
func (p *Partition) withoutErasedEvents(rec *connectors.Record) (*connectors.Record, error) {
	for _, ban := range p.bans.selections {
		if rec == nil || !ban.BySourceTime && rec.TimestampMs > ban.lastMs {
			continue
		}
		clean, err := p.scrubber.WithoutEvents(rec, ban.Selection)
		if errors.Is(err, scrub.ErrShared) {
			clean = scrub.Removed(rec)
		} else if err != nil {
			return nil, commit.Retry(fmt.Errorf("decode %s: %w", rec.EventID(), err))
		}
		rec = clean
	}
	return rec, nil
}

// storable returns a record as it may be stored, or nil if all of it was erased. Events come first, because the column by which they were
// selected may have been erased since.
func (p *Partition) storable(rec *connectors.Record) (*connectors.Record, error) {
	if p.scrubber == nil {
		return rec, nil
	}
	rec, err := p.withoutErasedEvents(rec)
	if rec == nil {
		return nil, err
	}
	return p.withoutErasedColumns(rec)
}
