package export

import (
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// withDerivedIDs returns the columns of a table and its mapping. Derived IDs are returned as if column mapping had assigned them.
func withDerivedIDs(s *delta.Snapshot, mapping columnar.Mapping) (schema.Schema, columnar.Mapping, error) {
	if !derivedid.Enabled(s.Metadata.Configuration) {
		return s.Schema(), mapping, nil
	}
	if mapping != columnar.MapNone { // Sluice removes the property when column mapping takes over the IDs.
		return schema.Schema{}, mapping, fmt.Errorf("%w: column mapping was enabled with other field IDs than its files have; rebuild the table",
			ErrInexpressible)
	}

	numbered, err := derivedid.NumberFor(s.Metadata.Configuration, s.Schema())
	if err != nil {
		return schema.Schema{}, mapping, fmt.Errorf("%w: %w; rename one of them, or set silver.compatibility=full, and rebuild the table",
			ErrInexpressible, err)
	}
	return numbered, columnar.MapName, nil
}

// withFixedIDs returns a name mapping and its last ID in which the columns of bronze have the IDs that its files may contain. It goes by
// the names alone, since the files keep their IDs if somebody moves or adds columns, or changes the table's properties.
func withFixedIDs(s schema.Schema, names []mapped, lastID int) ([]mapped, int) {
	columns := lakeformat.BronzeColumns()
	if slices.ContainsFunc(columns, func(c lakeformat.BronzeField) bool { return s.Index(c.Name) < 0 }) {
		return names, lastID
	}
	others := without(names, func(id int) bool { return id <= lakeformat.LastBronzeID })
	return append(mappingOf(columns), others...), max(lastID, lakeformat.LastBronzeID) // The first entry with a name counts.
}

func mappingOf(fields []lakeformat.BronzeField) (names []mapped) {
	for _, f := range fields {
		names = append(names, mapped{ID: f.ID, Names: []string{f.Name}, Fields: mappingOf(f.Fields)})
	}
	return names
}
