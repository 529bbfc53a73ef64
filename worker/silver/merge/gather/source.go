package gather

import (
	"cmp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// A truncate or the end of a snapshot applies to one source table, but a silver table can hold rows from several. A row's source table
// follows from its topic or is stored in a column (record.Topics).

// SourceOf returns the source table of a change, or "" if it names none.
func (g *Gatherer) SourceOf(c *connectors.Change) string {
	if c.Source == nil || c.Source.Table == "" {
		return ""
	}
	if c.Source != g.tableSrc {
		g.tableSrc, g.table = c.Source, record.TableKey(c.Source)
	}
	return g.table
}

// sourceName formats a source table for messages.
func sourceName(s *connectors.Source) string {
	if s == nil {
		return "an unnamed table"
	}
	return strings.Join(slices.DeleteFunc([]string{s.DB, s.Schema, s.Table}, func(n string) bool { return n == "" }), ".")
}

// noteTable records the first source table seen in a topic. Rows from other source tables must name theirs.
func (g *Gatherer) noteTable(c *connectors.Change) {
	if c.Source == g.noted {
		return
	}

	g.noted = c.Source
	g.noteOrigin(c)
	g.noteUnopened(c)

	table := g.SourceOf(c)
	for i := range g.State.Topics {
		t := &g.State.Topics[i]
		if table == "" || t.Name != c.Record.Topic {
			continue
		}

		if t.Table == "" {
			t.Table = table
			t.Apart = true
			g.noteFirstRow(t.Name)
			g.StateChanged = true
		}

		if t.Table != table && !g.Mixed && !t.Mixed && g.Table.Keyed() && !g.Table.Sharded &&
			g.Table.Columns.Schema.Index(lakeformat.ColSource) < 0 {
			name := func(key string) string {
				return strings.Join(strings.FieldsFunc(key, func(r rune) bool { return r == 0 }), ".")
			}
			g.Table.Log.Warn("several source tables reach this table through one topic, and only their keys distinguish their rows; unless they "+
				"are parts of one table, set silver.path with ${database} or ${table}",
				"topic", t.Name, "one", name(t.Table), "other", name(table))
		}

		g.Mixed = g.Mixed || t.Mixed || t.Table != table
	}
}

// topic returns the state of a topic before this merge.
func (g *Gatherer) topic(name string) mergestate.Topic {
	return record.Topics(g.Table.State.Topics).Of(name)
}

// ExplicitTable returns the source table that a row must store, or "" if its topic implies it.
func (g *Gatherer) ExplicitTable(topic, table string) string {
	return record.Topics(g.State.Topics).Explicit(topic, table)
}

// ExplicitTableOf is ExplicitTable for an image.
func (g *Gatherer) ExplicitTableOf(img *fold.Image) string {
	if img.Table == "" {
		return ""
	}
	return g.ExplicitTable(record.EventTopic(img.Meta.EventID), img.Table)
}

// SeveralSources reports whether the rows come from several source tables or topics.
func (g *Gatherer) SeveralSources() bool {
	isMixed := func(t mergestate.Topic) bool { return t.Mixed }
	return g.Mixed || len(g.State.Topics) > 1 || slices.ContainsFunc(g.Table.State.Topics, isMixed) ||
		(g.Table.Snap != nil && g.Table.Snap.Schema().Index(lakeformat.ColSource) >= 0)
}

// OfTable reports whether t applies to a source table. If either side does not name its table, the topics are compared.
func OfTable(t *mergestate.Truncate, table, topic string) bool {
	if table == "" || t.Table == "" || strings.HasSuffix(t.Table, "\x00") {
		return topic == t.Topic
	}
	return t.Table == table
}

// OfChange reports whether t applies to the source table of c.
func (g *Gatherer) OfChange(t *mergestate.Truncate, c *connectors.Change) bool {
	return OfTable(t, g.SourceOf(c), c.Record.Topic) && !ofOtherOrigin(t, c)
}

// OfRow reports whether t applies to the source table of a new or stored row.
func (g *Gatherer) OfRow(t *mergestate.Truncate, row *fold.Image) bool {
	return g.OfRows(t, record.EventTopic(row.Meta.EventID), row.Table)
}

// OfRows reports whether t applies to the rows from a topic that store the given source table, which may be empty.
func (g *Gatherer) OfRows(t *mergestate.Truncate, topic, table string) bool {
	if t.Snapshot && g.hasSeveralOrigins(topic) { // another origin has appeared while the end of the snapshot was waiting
		return false
	}

	of := g.topic(topic)
	return (table != "" || !of.Mixed) && OfTable(t, cmp.Or(table, of.Table), topic)
}

// RetentionStart returns when retention of cross-partition state begins, in ms. That is now at the earliest, because partitions that are
// read from the beginning can lag each other by any amount of Kafka time.
func (g *Gatherer) RetentionStart(atMs int64) int64 { return max(atMs, g.NowMs) }

// sawSnapshot records the end of a complete snapshot. Incremental and unpositioned snapshots imply nothing about the rows they lack. Nor
// does any snapshot under silver.sequence.by, which defines no order between keys.
func (g *Gatherer) sawSnapshot(c *connectors.Change, st fold.Stamp) {
	g.mark(c, st)
	conf := g.Table.Config
	markedLast := c.Snapshot == connectors.SnapshotLast || c.Snapshot == connectors.SnapshotLastInCollection
	endsSnapshot := markedLast && (c.Op == connectors.Read || c.Filtered) && st.Pos != ""
	sweeps := endsSnapshot && conf.SilverSnapshotSweep && !g.Table.Sequenced() && conf.SilverDeleteMode != "ignore"
	if !sweeps || g.SourceOf(c) == "" || g.topic(c.Record.Topic).Mixed || g.isRequested(c) {
		return
	}

	if hasOrigin(c) {
		if !g.maySweepOrigin(c) {
			return
		}
		c = forTopic(c)
	}
	end := Truncate{Change: g.retain(c), Stamp: st.SnapshotEnd(), After: len(g.Events)}

	if st.CommitOrdered() {
		// The snapshot is a series of cuts. It says nothing about rows that changed after the first.
		from, _ := c.Record.Header(logpos.HeaderFrom)
		var ok bool
		end.Stamp.Pos, ok = logpos.End(st.Pos, string(from))
		if !ok {
			g.Table.Log.Warn("rows that are missing from a snapshot are not deleted, because its last row has no valid header "+logpos.HeaderFrom,
				"record", c.Record.EventID(), "header", string(from))
			return
		}
	}

	switch {
	case g.Table.Keyed() && (!g.Table.History() || st.CommitOrdered()), g.mayStartLower(c, end.Stamp):
		g.Ends = append(g.Ends, end)
	default:
		// Keyless snapshot rows are added, not matched, so all older rows are removed. In a history, the replay spares
		// the keys in the snapshot.
		g.Truncates = append(g.Truncates, end)
	}
}

// CommitOrdered reports whether the positions in a source's blocks follow commit order. PostgreSQL's do not: a transaction that was open
// when a snapshot was taken has lower positions, yet is not in the snapshot.
func CommitOrdered(s *connectors.Source) bool {
	return s != nil && routed.InDatabase(s).Connector != "postgresql"
}

// ReadsLate reports whether the connector that sent c may read a snapshot later than its position says.
func ReadsLate(c *connectors.Change) bool {
	return c.Source != nil && !CommitOrdered(c.Source) && !logpos.Is(string(c.Position))
}

// knownTruncate reports whether a truncate, or a newer one of its table, was applied.
func (g *Gatherer) knownTruncate(c *connectors.Change, st fold.Stamp) bool {
	return st.Pos != "" && slices.ContainsFunc(g.Table.State.Truncates, func(t mergestate.Truncate) bool {
		is := fold.Compare(t.Stamp, st)
		return !t.Snapshot && g.OfChange(&t, c) && (is == 0 || (is > 0 && !g.Table.History()))
	})
}

// offsetsOrder reports whether offsets alone order c among all changes of the table: none came through another
// partition or had a position.
func (g *Gatherer) offsetsOrder(c *connectors.Change) bool {
	if g.Table.Sequenced() || (g.Table.Decided && !g.Table.Keyed()) {
		return false
	}
	for k, p := range g.State.Lineages.Parts {
		if k.Topic != c.Record.Topic || k.Partition != c.Record.Partition || p.MaxPos != "" {
			return false
		}
	}
	return true
}

// placeByOffset records a truncate of a history that is ordered by its offset. It ends older versions whenever they arrive. If changes
// later come through other partitions, its time decides which are older.
func (g *Gatherer) placeByOffset(t *Truncate) {
	t.After, t.Stamp.Ts = 0, Micros(t.Change)
	x := *g.StateTruncate(t)
	if !g.Merged && !slices.ContainsFunc(g.State.Truncates, func(s mergestate.Truncate) bool {
		return OfTable(&s, x.Table, x.Topic) && fold.Compare(s.Stamp, x.Stamp) == 0
	}) {
		g.State.Truncates, g.StateChanged = append(g.State.Truncates, x), true
	}
}

// timeTruncates restores Stamp.Ts, which older releases do not store, for truncates without a position.
func (g *Gatherer) timeTruncates() {
	for i := range g.State.Truncates {
		if t := &g.State.Truncates[i]; t.Stamp.Pos == "" {
			t.Stamp.Ts = t.Us
		}
	}
}

// TruncateEvent returns the replay event for a truncate or a complete snapshot.
func (g *Gatherer) TruncateEvent(t *mergestate.Truncate) *replay.Event {
	e := &replay.Event{Stamp: t.Stamp, Op: connectors.Truncate, TsUs: t.Us, Snapshot: t.Snapshot}
	e.Takes = func(row *fold.Image) bool { return g.OfRow(t, row) && t.Takes(row.Stamp, row.Meta.TsUs) }
	return e
}

// StateTruncate converts a truncate, or the end of a complete snapshot, for storage in the state.
func (g *Gatherer) StateTruncate(t *Truncate) *mergestate.Truncate {
	snapshot := t.Change.Kind == connectors.RowChange
	return &mergestate.Truncate{
		Topic:    t.Change.Record.Topic,
		Table:    record.TableKey(t.Change.Source),
		Stamp:    t.Stamp,
		AtMs:     g.RetentionStart(t.Change.Record.TimestampMs),
		Us:       Micros(t.Change),
		Snapshot: snapshot,
		Loose:    snapshot && !t.Stamp.CommitOrdered() && !CommitOrdered(t.Change.Source),
	}
}
