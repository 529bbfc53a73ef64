package survey

import (
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat"
)

// Release 0.8 wrote Bloom filters for keys that are integers or decimals, and widened keys without rewriting their files. Some engines hash
// such a key in another form than the filter has, and so miss its row without an error.

// minFilteredBytes is the size below which 0.8 gave a file no filters.
const minFilteredBytes = 64 << 10

// riskyKeys has the types of those key columns of a table that may have such filters, by their physical names.
type riskyKeys map[string]schema.Kind

func riskyKeysOf(s *delta.Snapshot) (riskyKeys, error) {
	options, err := rows.FileOptions(s, s.Schema())
	if err != nil {
		return nil, err
	}

	keys := riskyKeys{}
	for _, f := range s.Schema().Fields {
		name := columnar.PhysicalName(&f, options.Mapping)
		_, wasWidened := f.Metadata["delta.typeChanges"]
		hasRiskyType := slices.Contains([]schema.Kind{schema.Byte, schema.Short, schema.Integer, schema.Decimal}, f.Type.Kind)
		if slices.Contains(options.Keys, name) && (hasRiskyType || wasWidened) {
			keys[name] = f.Type.Kind
		}
	}

	return keys, nil
}

// mayAffect reports whether only the footer of a file can tell that its filters are safe.
func (k riskyKeys) mayAffect(f *delta.Add) bool {
	return len(k) > 0 && f.Size >= minFilteredBytes && !lakeformat.HasSafeFilters(f.Tags)
}

// haveUnsafeFilter reports whether one of the keys has a filter in a file, unless it is a long both there and in the table.
func (k riskyKeys) haveUnsafeFilter(footer *parquet.Meta) bool {
	for _, leaf := range footer.Root.Children {
		kind, isRisky := k[leaf.Name]
		if !isRisky || (kind == schema.Long && leaf.Type == parquet.Int64) {
			continue
		}

		hasFilter := func(g parquet.RowGroup) bool { return g.Columns[leaf.Column].BloomFilter.Length > 0 }
		if slices.ContainsFunc(footer.RowGroups, hasFilter) {
			return true
		}
	}

	return false
}
