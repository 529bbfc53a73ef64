package export

import (
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/bronzeids"
)

// withFixedIDs returns a name mapping and its last ID in which the columns of bronze have the IDs that its files may contain. It goes by
// the names alone, since the files keep their IDs if somebody moves or adds columns, or changes the table's properties.
func withFixedIDs(s schema.Schema, names []mapped, lastID int) ([]mapped, int) {
	columns := bronzeids.Columns()
	if slices.ContainsFunc(columns, func(c bronzeids.Field) bool { return s.Index(c.Name) < 0 }) {
		return names, lastID
	}
	others := without(names, func(id int) bool { return id <= bronzeids.LastID })
	return append(mappingOf(columns), others...), max(lastID, bronzeids.LastID) // The first entry with a name counts.
}

func mappingOf(fields []bronzeids.Field) (names []mapped) {
	for _, f := range fields {
		names = append(names, mapped{ID: f.ID, Names: []string{f.Name}, Fields: mappingOf(f.Fields)})
	}
	return names
}
