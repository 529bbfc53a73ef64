package rows

import (
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// propPace is a property that only bronze tables have. A gold table may have the same columns, but they can change.
const propPace = lakeformat.PropPace

// WithFixedIDs returns the schema of a bronze table with the field IDs that its new files get. They are written with columnar.MapName. ok
// is false for other tables, and for one whose columns are not exactly those of a new bronze table.
func WithFixedIDs(s *delta.Snapshot) (numbered schema.Schema, ok bool) {
	_, isBronze := s.Property(propPace)
	mapping, err := MappingOf(s.Metadata)
	sameName := func(f schema.Field, c lakeformat.BronzeField) bool { return f.Name == c.Name }
	if !isBronze || err != nil || mapping != columnar.MapNone || !slices.EqualFunc(s.Schema().Fields, lakeformat.BronzeColumns(), sameName) {
		return schema.Schema{}, false
	}
	numbered, lastID := MapColumns(s.Schema(), 0, OwnName)
	return numbered, lastID == lakeformat.LastBronzeID // Otherwise somebody has changed the members of headers.
}
