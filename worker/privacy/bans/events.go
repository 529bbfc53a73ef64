package bans

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/tableio"
)

// A ban covers whole records, a column, or a *selection*, such as the earlier events whose user is 7.

// Suppose that the column "email" was erased, and that an operator then moves a partition's offset back. Each record that is read again
// loses its email here, before it is decoded and stored.

// decodeStorable returns a record as it may be stored, and its changes. The record is nil if all of it was erased.
func (g *Guard) decodeStorable(rec *connectors.Record) (*connectors.Record, []connectors.Change, error) {
	rec, err := g.withoutInherited(rec)
	if err != nil {
		return nil, nil, err
	}

	if g.scrubber == nil { // No erasure edits the records of this topic, which is the usual case.
		changes, err := g.decode(rec)
		return rec, changes, err
	}
	return g.decodeWithoutErased(rec)
}

// decodeWithoutErased is decodeStorable for a topic from which columns or selected events may have been erased.
func (g *Guard) decodeWithoutErased(rec *connectors.Record) (*connectors.Record, []connectors.Change, error) {
	var err error
	clean := rec
	failures := g.scrubber.Failures()
	guesses := g.scrubber.Guesses()

	// Events are removed first, because the column by which they were selected may have been erased since.
	recent := g.changesAfterErasures(rec)
	if len(recent) == 0 {
		clean, err = g.withoutErasedEvents(rec)
		if err != nil {
			return nil, nil, err
		}
		if clean == nil {
			return nil, nil, nil
		}
	}

	clean, err = g.withoutErasedColumns(clean, g.bans.Columns())
	if err != nil {
		return nil, nil, err
	}

	clean, err = g.withoutExcluded(clean)
	if err != nil {
		return nil, nil, err
	}
	if clean == rec && len(recent) > 0 { // it is unchanged, and has been decoded already
		return rec, recent, nil
	}

	if scrub.IsRemoved(clean) {
		return clean, nil, g.whyRemoved(rec)
	}

	known := schemasOf(clean)
	changes, err := g.decode(clean)

	// The scrubber and the decoder each ask the registry, so a schema may arrive between the two. The record carries it now.
	if g.scrubber.Failures() > failures && schemasOf(clean) != known {
		return g.decodeWithoutErased(clean)
	}
	if clean != rec && slices.ContainsFunc(changes, g.hasExcludedKey) {
		return nil, nil, g.errExcludedKey(rec)
	}

	// A poison record is one that becomes a dead letter. One that is banned stays as it is, so that Admit recognizes it.
	if poison, ok := connectors.IsPoison(err); ok && !g.bans.Has(clean, nil) {
		// Once the format is corrected, a retry may need what was removed without knowing the format.
		mayLackKey := poison.Stage != connectors.StageTransform && !bytes.Equal(clean.Key, rec.Key)
		mayLackValues := mayLackKey || g.scrubber.Guesses() > guesses
		if g.mayConceal(clean, poison) || (mayLackValues && !g.topic.opts.IsDirect) {
			return scrub.Removed(clean), nil, withheld(poison, g.formatAdvice(clean))
		}
	}

	if doubts := g.columns.doubtsAboutMalformed(clean, err); len(doubts) > 0 {
		return g.decodeDoubtful(clean, doubts)
	}
	return clean, changes, err
}

// decodeDoubtful is decodeStorable for a malformed record that may have columns which were erased from another table.
func (g *Guard) decodeDoubtful(rec *connectors.Record, doubts []doubt) (*connectors.Record, []connectors.Change, error) {
	if err := g.columns.checkDecided(doubts); err != nil {
		return nil, nil, err
	}

	clean, err := g.withoutErasedColumns(rec, bansOf(doubts))
	if err != nil {
		return nil, nil, err
	}
	if scrub.IsRemoved(clean) {
		return clean, nil, g.whyRemoved(rec)
	}

	changes, err := g.decode(clean)
	return clean, changes, err
}

// withoutErasedColumns returns a record without the columns of some bans. A banned record is returned in the form in which its ban
// recognizes it, which has the columns that were erased after that ban.
func (g *Guard) withoutErasedColumns(rec *connectors.Record, bans []*ColumnBan) (*connectors.Record, error) {
	for _, ban := range bans {
		// If the record cannot do without the column (ErrNeeded), it loses its whole value and becomes a dead letter.
		clean, err := g.scrubber.Without(rec, &ban.Column)
		switch {
		case errors.Is(err, scrub.ErrKey):
			return nil, tableio.Permanent(errErasedKey(&g.topic.opts, rec, ban))
		case errors.Is(err, scrub.ErrNeeded):
			clean = scrub.Removed(rec)
		case err != nil:
			return nil, tableio.Retry(fmt.Errorf("decode %s: %w", rec.EventID(), err))
		}

		if clean != rec && len(g.bans.events) > 0 && g.isBanned(rec) {
			break
		}
		rec = clean
	}

	return rec, nil
}

// withoutExcluded returns a record without the values of Options.Excluded.
func (g *Guard) withoutExcluded(rec *connectors.Record) (*connectors.Record, error) {
	column := &g.topic.opts.Excluded
	if len(column.Names) == 0 {
		return rec, nil
	}

	if g.ignoresRecordKeys() {
		rec = column.WithoutInKey(rec)
	}

	clean, err := g.scrubber.WithoutUnlessInKey(rec, column)
	if err == nil && clean != rec {
		err = g.noteExcluded(rec, clean)
	}

	switch {
	case errors.Is(err, scrub.ErrKey):
		return nil, g.errExcludedKey(rec)
	case errors.Is(err, scrub.ErrNeeded):
		clean = scrub.Removed(rec)
	case err != nil:
		return nil, tableio.Retry(fmt.Errorf("decode %s: %w", rec.EventID(), err))
	}

	return column.WithoutInKey(clean), nil
}

// ignoresRecordKeys reports whether silver can identify the rows without the keys of their records. A transform may copy from those.
func (g *Guard) ignoresRecordKeys() bool {
	sink := g.topic.opts.Sink
	return sink != nil && !hiding.Reshapes(sink) && (len(sink.SilverKeys) > 0 || sink.Appends())
}

// hasExcludedKey reports whether silver would identify the row of a change by an excluded column, as it may after a transform.
func (g *Guard) hasExcludedKey(c connectors.Change) bool {
	o := &g.topic.opts
	if o.Sink != nil && (len(o.Sink.SilverKeys) > 0 || o.Sink.Appends()) {
		isEmptied := func(key string) bool {
			return o.Excluded.Covers(key) || spelling.Covers(hiding.ListsOf(o.Sink).NeverStored, key)
		}
		return slices.ContainsFunc(o.Sink.SilverKeys, isEmptied)
	}
	return !c.Key.IsZero() && slices.ContainsFunc(c.Key.Shape.Names, o.Excluded.Covers)
}

// excludedKey is the error for a record that would lose its key.
type excludedKey struct {
	error
	// entries are those of bronze.columns.exclude that the record has.
	entries []string
}

func (e *excludedKey) Unwrap() error { return e.error }

// entriesIn returns the entries of bronze.columns.exclude that a record has.
func (g *Guard) entriesIn(rec *connectors.Record) []string {
	o := &g.topic.opts
	if o.Sink == nil {
		return nil
	}

	return slices.DeleteFunc(slices.Clone(hiding.ByProperty(o.Sink)[config.BronzeExcludeKey]), func(entry string) bool {
		column := o.Excluded
		column.Names = hiding.InRecords(o.Sink, o.Topic, entry)
		return !g.scrubber.Finds(rec, &column)
	})
}

// noteFound records that the entries of a stop match columns. No table gets the record, so the others would report them as unknown.
func (g *Guard) noteFound(ctx context.Context, stop *excludedKey) error {
	o := &g.topic.opts
	for _, entry := range stop.entries {
		for _, property := range []string{config.BronzeExcludeKey, config.OverrideKey(o.Topic, config.BronzeExcludeKey)} {
			if err := o.Bucket.Put(ctx, hiding.FoundPrefix(o.Sink, property, entry)+o.Topic, nil); err != nil {
				return errors.Join(stop, err)
			}
		}
	}
	return stop
}

// errExcludedKey returns the error that stops a partition before a record that would lose its key.
func (g *Guard) errExcludedKey(rec *connectors.Record) error {
	ownList := config.OverrideKey(g.topic.opts.Topic, config.BronzeExcludeKey)
	err := tableio.Permanent(fmt.Errorf("the key of %s contains a column of %s (%s), so the partition has stopped before that record: remove "+
		"the column from that list, and hide it with %s instead. Removing it from the connector's list also ends its exclusion in other "+
		"tables, whereas %s replaces the list for this topic only. If it is only a stray record, move the connector's offset past it",
		rec.EventID(), config.BronzeExcludeKey, strings.Join(g.topic.opts.Excluded.Names, ", "), config.MaskKey, ownList))
	return &excludedKey{err, g.entriesIn(rec)}
}

// isBanned is like banned for a record that is not decoded yet.
func (g *Guard) isBanned(rec *connectors.Record) bool {
	rec.JoinValue()
	changes, err := g.decode(rec)
	poison, isPoison := connectors.IsPoison(err)
	return (err == nil || isPoison) && g.banned(rec, changes, poison)
}

// selectionBan keeps out the events that erasures have selected by the values of one column.
type selectionBan struct {
	*scrub.Selection
	lastMs int64
}

// BanSelection stores the ban of the events that an erasure has selected in a topic, like Bans.Save.
func BanSelection(ctx context.Context, lake objstore.Bucket, topic, name string, s *scrub.Selection) error {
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
func (g *Guard) withoutErasedEvents(rec *connectors.Record) (*connectors.Record, error) {
	for _, ban := range g.bans.selections {
		// A selection covers events only up to a time. Unless it goes by the time in the source, Kafka's timestamp decides.
		if rec == nil || (!ban.BySourceTime && rec.TimestampMs > ban.lastMs) {
			continue
		}
		clean, err := g.scrubber.WithoutEvents(rec, ban.Selection)
		// If the erased events cannot be separated from the record's other events, its whole value is removed.
		if errors.Is(err, scrub.ErrShared) {
			clean = scrub.Removed(rec)
		} else if err != nil {
			return nil, tableio.Retry(fmt.Errorf("decode %s: %w", rec.EventID(), err))
		}

		rec = clean
	}

	return rec, nil
}

// changesAfterErasures returns the changes of a record if their times show that no erasure has selected one, and otherwise nil. Nearly all
// records are that recent, and this spares them a second decoding.
func (g *Guard) changesAfterErasures(rec *connectors.Record) []connectors.Change {
	var lastMs int64
	needsChanges := false
	for _, ban := range g.bans.selections {
		if rec.TimestampMs <= ban.lastMs {
			return nil
		}
		lastMs = max(lastMs, ban.lastMs)
		needsChanges = needsChanges || ban.BySourceTime
	}

	if !needsChanges {
		return nil
	}
	changes, err := g.decode(rec)
	if err != nil { // the caller decodes the record again, and handles the error
		return nil
	}

	mayBeErased := func(change connectors.Change) bool { return scrub.TimeOf(&change) <= lastMs }
	if slices.ContainsFunc(changes, mayBeErased) {
		return nil
	}
	return changes
}
