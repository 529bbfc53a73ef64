package silver

import (
	"strconv"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
)

// continueColumnIDs makes a rebuild with column mapping number its columns after those of the table that it replaces. Iceberg catalogs
// identify columns by these IDs, and do not expect one to return with another meaning or type.
func (m *Merger) continueColumnIDs(old *delta.Snapshot) {
	p := m.policy()
	last, wasMapped := old.Property(delta.PropMaxColumnID)
	p.MaxID, _ = strconv.Atoi(last) // A table without column mapping has none.

	columns := old.Schema()
	if m.full() && !wasMapped && admin.HasImportedRows(old) { // The old writer's snapshots still use its IDs.
		columns, _ = withDerivedIDs(old)
		columns, p.MaxID = evolve.Mapped(columns)
	}
	m.Columns = evolve.Begin(m.fixedColumns(columns, wasMapped), p)
}

// withDerivedIDs returns the columns of a table with the IDs that its files have, and reports whether there are any.
func withDerivedIDs(s *delta.Snapshot) (columns schema.Schema, hasIDs bool) {
	if !derivedid.Enabled(s.Metadata.Configuration) {
		return s.Schema(), false
	}

	numbered, err := derivedid.NumberFor(s.Metadata.Configuration, s.Schema())
	if err != nil {
		return s.Schema(), false
	}
	return numbered, true
}
