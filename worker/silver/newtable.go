package silver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// Tools such as Debezium send a renamed, copied or detached table to a new topic, to which the settings for the old one do not apply. So a
// table compares its first rows with the connector's older tables that hide more. If it may continue one, it holds the columns in doubt.

// olderTable is a table of the connector whose topic has settings that hide more.
type olderTable struct {
	path, topic string
	// snap and source are nil, and columns is empty, if damage has made them unknown.
	snap    *delta.Snapshot
	source  *connectors.Source
	columns []string
}

// isNew reports whether the table has no values yet, and has not been compared. A delete may have created it with only its key.
func (m *Merger) isNew() bool {
	hasValues := m.Snap != nil && len(m.Columns.Source) > len(m.Keys)
	return m.topics != nil && !m.isCompared && !hasValues
}

// checkNewTable holds the columns in which the first rows of a table may show values that the connector hides in another one.
func (a *mergeAttempt) checkNewTable(ctx context.Context) error {
	m := a.merger
	first := a.firstRows()
	if len(first) == 0 {
		return nil
	}
	tables, err := m.olderTables(ctx, &first[0])
	if err != nil {
		return fmt.Errorf("look for tables whose hidden columns this one may have: %w", err)
	}

	for _, older := range tables {
		for i := range first {
			holds := a.exposureOf(&first[i], older)
			if len(holds) == 0 {
				continue
			}

			together, err := older.beganWith(ctx, &first[i])
			if err != nil {
				return fmt.Errorf("compare this table with %s, which has hidden columns: %w", older.path, err)
			}
			if !together {
				a.Hold(holds...)
			}
		}
	}

	m.isCompared = len(a.Sightings()) > 0 && len(a.Holds) == 0 // a delete may have shown only the key
	return nil
}

// firstRows returns a change for each shape of the gathered rows, with the row as its After. Sluice's own source knows the catalog, and
// decides by itself.
func (a *mergeAttempt) firstRows() (first []connectors.Change) {
	for _, s := range a.Sightings() {
		first = append(first, *s.Change)
	}
	if len(first) == 0 && len(a.Events) > 0 {
		deletion := *a.Events[0].Unpack()
		deletion.After = deletion.Before
		first = append(first, deletion)
	}

	return slices.DeleteFunc(first, func(c connectors.Change) bool {
		if c.After.IsZero() || !cdc.FromOtherTool(&c) {
			return true
		}
		return a.merger.Snap != nil && len(c.After.Shape.Names) <= len(a.merger.Keys) // the table has all its columns
	})
}

// olderTables returns the connector's tables in which it may hide more than in that of a row.
func (m *Merger) olderTables(ctx context.Context, c *connectors.Change) (tables []olderTable, err error) {
	own := hiding.PolicyOf(m.Config, c.Record.Topic)
	paths, err := m.topics.SilverTables(ctx, func(topic string) bool {
		other := hiding.PolicyOf(m.Config, topic)
		// An initial snapshot brings all tables at once, so comparing each with all others would take too long.
		return other.HidesMore(own) && (!c.Snapshot.InitialSnapshot() || other.IsAbout(c.After.Shape.Names))
	})
	if err != nil {
		return nil, err
	}

	for _, topic := range slices.Sorted(maps.Keys(paths)) {
		for _, path := range paths[topic] {
			t, err := m.readTable(ctx, path)
			if err != nil && !lifecycle.IsDamage(err) {
				return nil, err
			}
			if !errors.Is(err, delta.ErrNotTable) {
				tables = append(tables, t.describe(path, topic))
			}
		}
	}

	return tables, nil
}

// describe returns what a table shows of the source table in a topic.
func (t oldTable) describe(path, topic string) olderTable {
	older := olderTable{path: path, topic: topic, snap: t.snap}
	if t.state != nil {
		older.source = record.SourceOf(record.Topics(t.state.Topics).Of(topic).Table)
		older.columns, _ = drift.Names(t.state.Findings)
	}
	if t.snap != nil && len(older.columns) == 0 {
		for _, col := range evolve.New(t.snap.Schema(), evolve.Policy{}).Source {
			older.columns = append(older.columns, col.Source)
		}
	}
	return older
}

// exposureOf returns the holds that a row needs because it may show values which are hidden in an older table.
func (a *mergeAttempt) exposureOf(c *connectors.Change, older olderTable) []hiding.Hold {
	m := a.merger
	was := hiding.PolicyOf(m.Config, older.topic)
	names := c.After.Shape.Names
	partitions := record.Topics(a.State.Topics).Of(c.Record.Topic).MaxPartition + 1 // as far as the merge has seen them
	verdict := older.judge(c, was, partitions)
	if !verdict.IsRelated() {
		return nil
	}

	// The older table has no trace of the columns that a transform has removed.
	columns := union(older.columns, names, func(name string) bool { return was.Discards(name) || slices.Contains(was.Named(), name) })
	if !cdc.Relational(c.Source) || c.Omitted != connectors.OmittedGone { // later rows may have the columns that this one lacks
		columns = union(columns, was.Named(), nil)
		names = union(names, columns, nil)
	}

	var key []string
	if !c.Key.IsZero() {
		key = c.Key.Shape.Names
	}

	mapping := succession.Columns(succession.Named(columns), succession.Named(names))
	holds := hiding.PolicyOf(m.Config, c.Record.Topic).Exposed(was, mapping, key)
	for i := range holds {
		holds[i].Reason = fmt.Sprintf("the connector hides it in %s, and this table may continue that one (%s)", older.path, verdict.Reason)
	}
	return holds
}

// judge returns whether a row may be from the same source table under another name, or from a copy. was is the table's policy.
func (t olderTable) judge(c *connectors.Change, was hiding.Policy, partitions int32) succession.Verdict {
	existedBefore := t.snap != nil && c.Record.TimestampMs > 0 && c.Record.TimestampMs < t.snap.Metadata.CreatedTime
	if existedBefore || (t.source != nil && t.source.Name != c.Source.Name) {
		return succession.Verdict{}
	}
	if len(t.columns) == 0 {
		return succession.Verdict{Kinship: succession.Resembles, Reason: "its columns are unknown"}
	}

	now := gather.Observe(c.Source, slices.DeleteFunc(slices.Clone(c.After.Shape.Names), was.Discards))
	now.Unplanned = c.Key.IsZero() || c.Omitted == connectors.OmittedUnchanged
	now.Document = cdc.FromMongoDB(c)
	now.HadRows = cdc.FollowsRows(c, partitions)
	columns := union(t.columns, now.Columns, func(name string) bool { return slices.Contains(was.Named(), name) })
	return succession.Evidence{Old: gather.Observe(cmp.Or(t.source, &connectors.Source{}), columns), Now: now}.Judge()
}

// assumedSnapshotTime is how long a snapshot is taken to last if no positions show that.
const assumedSnapshotTime = 2 * time.Hour

// beganWith reports whether a row is from the snapshot that has also brought the older table, so that neither is the other's successor. All
// rows of a snapshot have one position, and a table that was there before has rows with earlier ones.
func (t olderTable) beganWith(ctx context.Context, c *connectors.Change) (bool, error) {
	if !c.Snapshot.InitialSnapshot() || t.snap == nil {
		return false, nil
	}
	position := fold.StampOf(c, 0, 0).Pos
	if position == "" || t.snap.NumFiles() == 0 {
		return c.Record.TimestampMs-t.snap.Metadata.CreatedTime < assumedSnapshotTime.Milliseconds(), nil
	}

	byAge := func(a, b *delta.Add) int { return cmp.Compare(a.ModificationTime, b.ModificationTime) }
	oldest := slices.MinFunc(slices.Collect(t.snap.Files()), byAge)
	for b, err := range rows.Scan(ctx, t.snap, rows.Options{
		Columns:        []string{lakeformat.ColSequence},
		Files:          []*delta.Add{oldest},
		IncludeDeleted: true,
		Parallel:       1,
	}) {
		if err != nil {
			return false, err
		}
		for row := range int(b.Record.NumRows()) {
			stamp, err := fold.Parse(columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Binary), row).Str)
			if err != nil || stamp.Pos < position {
				return false, nil
			}
		}

		break
	}

	return true, nil
}

// union returns some names, followed by those of others that they lack and that wanted accepts. If wanted is nil, it accepts all.
func union(names, others []string, wanted func(string) bool) []string {
	all := slices.Clone(names)
	for _, name := range others {
		if !slices.Contains(all, name) && (wanted == nil || wanted(name)) {
			all = append(all, name)
		}
	}
	return all
}

// skipSignals passes over some batches if they would create a table only for Debezium's signals, and reports whether it has done so.
// Without a table the progress is not stored, so the next run reads the few signals again.
func (m *Merger) skipSignals(batches []Batch) bool {
	isRebuild := m.options.Path != m.Path // It needs a table that replaces the old one.
	if m.Delta != nil || isRebuild {
		return false
	}

	for _, b := range batches {
		for _, c := range b.Pack.All() {
			isSignalTopic := slices.Contains(m.signalTopics, c.Record.Topic)
			switch {
			case isSignalTopic && c.Kind != connectors.RowChange: // This includes the tombstone of a deleted signal.
			case c.ControlKind == connectors.Signal:
				m.signalTopics = append(m.signalTopics, strings.Clone(c.Record.Topic))
			default:
				return false
			}
		}
	}

	if len(m.signalTopics) == 0 {
		return false
	}
	for _, b := range batches {
		m.progress.Merged[b.ProgressKey] = max(b.Version, m.Progress(b.ProgressKey))
	}
	return true
}
