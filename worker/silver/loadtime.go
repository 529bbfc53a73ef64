package silver

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
)

// With silver.load.time, each commit of a merge gives its rows a later _cdc_loaded_at than any commit before it. A reader that asks for
// the rows after the latest time that it has seen therefore misses none.

// writesLoadTime reports whether new rows get a load time. The column decides, not the property, since readers would silently miss the
// rows that arrive while that is off. The writers of a table without bronze cannot agree on an order.
func (m *Merger) writesLoadTime() bool {
	i := m.Columns.Schema.Index(lakeformat.ColLoadedAt)
	return i >= 0 && evolve.IsOwn(m.Columns.Schema.Fields[i]) && !m.isShared()
}

// nextLoadTime returns a new load time, or 0 if rows get none. It is in whole milliseconds, because the statistics of files and some
// readers drop the rest.
func (m *Merger) nextLoadTime() int64 {
	if !m.writesLoadTime() {
		return 0
	}

	m.continueLoadTime(m.Snap)
	m.lastLoadMs = max(m.lastLoadMs+1, m.now().UnixMilli())
	return m.lastLoadMs
}

// continueLoadTime makes further load times later than those of a table, which may be nil.
func (m *Merger) continueLoadTime(s *delta.Snapshot) {
	if s != nil {
		m.lastLoadMs = max(m.lastLoadMs, s.TxnVersion(lakeformat.TxnLoadTime))
	}
}

// LacksIncrementalColumns reports whether a table has yet to get the column for its load times or its soft deletes.
func LacksIncrementalColumns(s *delta.Snapshot, c *config.Sink) bool {
	lacksDeleted := c.SilverDeleteMode == "soft" && s.Schema().Index(lakeformat.ColDeleted) < 0
	return lacksDeleted || (c.SilverLoadTime && s.Schema().Index(lakeformat.ColLoadedAt) < 0)
}

// addIncrementalColumns adds those columns to an existing table, so that the queries work before its next change.
func (m *Merger) addIncrementalColumns(ctx context.Context) error {
	if m.Delta == nil || !m.ready || !LacksIncrementalColumns(m.Snap, m.Config) {
		return nil
	}

	m.loadColumns(m.Snap)
	m.ensureMetadataColumns()
	return m.alter(ctx, m.metadataWith(m.Columns.Schema), "ADD COLUMNS")
}

// checkLoadTime refuses a table in which a source column already has the name.
func (m *Merger) checkLoadTime(snap *delta.Snapshot) error {
	i := snap.Schema().IndexFold(lakeformat.ColLoadedAt)
	if !m.Config.SilverLoadTime || i < 0 || evolve.IsOwn(snap.Schema().Fields[i]) {
		return nil
	}

	const key, fact = "silver.load.time", "has a source column named " + lakeformat.ColLoadedAt
	return &Misfit{key, fact, fmt.Errorf("%w: %s %s: remove %s, or rebuild the table (sluice table rebuild), which renames that column to %s",
		ErrConfig, m.Delta.URL(), fact, key, lakeformat.EscapeColumn(snap.Schema().Fields[i].Name, true))}
}
