package silver

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/hiding"
	"sluice.io/sluice/worker/internal/succession"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/gather"
	"sluice.io/sluice/worker/silver/internal/drift"
	"sluice.io/sluice/worker/silver/record"
)

// Tools such as Debezium send a renamed, copied or detached table to a new topic, to which the settings for the old one do not apply. So a
// table compares its first rows with the connector's older tables that hide more. If it may continue one, it waits until it hides the same.

// isNew reports whether the table has no values yet. A delete may have created it with only the columns of its key.
func (m *Merger) isNew() bool { return m.Snap == nil || len(m.Columns.Source) <= len(m.Keys) }

// checkNewTable returns a *Conflict if the first rows of a table may show values that the connector hides in another one.
func (w *merge) checkNewTable(ctx context.Context) error {
	m := w.m
	if m.topics == nil || m.rebuilding() {
		return nil
	}
	rows := w.firstRows()
	if len(rows) == 0 {
		return nil
	}
	own := hiding.PolicyOf(m.Config, rows[0].Record.Topic)
	tables, err := m.topics.SilverTables(ctx, func(topic string) bool { return hiding.PolicyOf(m.Config, topic).HidesMore(own) })
	if err != nil {
		return fmt.Errorf("look for tables whose hidden columns this one may have: %w", err)
	}
	for _, topic := range slices.Sorted(maps.Keys(tables)) {
		for _, path := range tables[topic] {
			older, err := m.readTable(ctx, path)
			if err != nil && (ctx.Err() != nil || !isDamage(err)) {
				return fmt.Errorf("compare this table with %s, which has hidden columns: %w", path, err)
			}
			for _, c := range rows {
				if conflict := m.exposureOf(c, older, topic); conflict != nil {
					return conflict
				}
			}
		}
	}
	return nil
}

// firstRows returns a change for each shape of the gathered rows, with the row as its After. An initial snapshot does not count, since
// its tables were there before. Sluice's own source knows the catalog, and decides by itself.
func (w *merge) firstRows() (rows []connectors.Change) {
	for _, s := range w.Sightings() {
		rows = append(rows, *s.Change)
	}
	if len(rows) == 0 && len(w.Events) > 0 {
		deletion := *w.Events[0].Unpack()
		deletion.After = deletion.Before
		rows = append(rows, deletion)
	}
	return slices.DeleteFunc(rows, func(c connectors.Change) bool {
		if c.After.IsZero() || !gather.FromOtherTool(&c) || c.Snapshot.InitialSnapshot() {
			return true
		}
		return w.m.Snap != nil && len(c.After.Shape.Names) <= len(w.m.Keys)
	})
}

// exposureOf returns the conflict of a row whose table may continue the older one of another topic, or nil.
func (m *Merger) exposureOf(c connectors.Change, older oldTable, topic string) *Conflict {
	if older.snap == nil || older.snap.Metadata.CreatedTime > c.Record.TimestampMs {
		return nil
	}
	was := hiding.PolicyOf(m.Config, topic)
	now := gather.Observe(c.Source, c.After.Shape.Names)
	now.Unplanned = c.Key.IsZero() || c.Omitted == connectors.OmittedUnchanged
	now.Document = gather.FromMongoDB(&c)
	source, columns := older.describe(topic)
	for _, name := range now.Columns {
		if was.MayRemove(name) && !slices.Contains(columns, name) {
			columns = append(columns, name)
		}
	}
	isElsewhere := older.state != nil && source.Name != c.Source.Name
	if isElsewhere || !now.MayContinue(gather.Observe(source, columns)) {
		return nil
	}
	var key []string
	if !c.Key.IsZero() {
		key = c.Key.Shape.Names
	}
	mapping := succession.Columns(succession.Named(columns), succession.Named(now.Columns))
	exposed, settings := hiding.PolicyOf(m.Config, c.Record.Topic).Carry(was, mapping, key)
	if len(exposed) == 0 {
		return nil
	}
	text := fmt.Sprintf("It may be %s under a new name, or a copy or a partition of it, and would show %s, which the connector hides only "+
		"there. The suggested fix hides that here too. If it may be visible, undo the fix once the table has caught up, and rebuild the table.",
		older.snap.Table().Path(), strings.Join(exposed, ", "))
	command := []string{"sluice", "connector", "put", m.Connector, "--patch"}
	for _, s := range settings {
		command = append(command, m.Config.ForTopics(c.Record.Topic).Settings(s.Key, s.Value)...)
		if s.Key == hiding.SaltKey {
			text += " Write the salt of the older table in place of " + hiding.SaltPlaceholder + "."
		}
	}
	return &Conflict{Text: text, Repair: notice.Command(command...)}
}

// describe returns the source table that a topic has fed a table from, and its last columns.
func (t oldTable) describe(topic string) (source *connectors.Source, columns []string) {
	source = &connectors.Source{}
	if t.state != nil {
		source = record.SourceOf(record.Topics(t.state.Topics).Of(topic).Table)
		columns, _ = drift.Names(t.state.Findings)
	}
	if len(columns) == 0 {
		for _, col := range evolve.New(t.snap.Schema(), evolve.Policy{}).Source {
			columns = append(columns, col.Source)
		}
	}
	return source, columns
}
