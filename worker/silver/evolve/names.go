package evolve

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
)

// reserved lists the names that source columns cannot have: silver's own and those of Delta's change data feed.
var reserved = map[string]bool{
	lakeformat.ColOperation:   true,
	lakeformat.ColTimestamp:   true,
	lakeformat.ColEventID:     true,
	lakeformat.ColSequence:    true,
	lakeformat.ColRescued:     true,
	lakeformat.ColCarried:     true,
	lakeformat.ColSource:      true,
	lakeformat.ColKeyHash:     true,
	lakeformat.ColDeleted:     true,
	"__start_at":              true,
	"__end_at":                true,
	lakeformat.ColEndSequence: true,
	"_change_type":            true,
	"_commit_version":         true,
	"_commit_timestamp":       true,
}

// Reserved reports whether name is reserved, and so is not the name of a source column.
func Reserved(name string) bool { return reserved[strings.ToLower(name)] }

// IsOwn reports whether silver has added a column to those of the source. Without silver.load.time, a source column can have the name
// ColLoadedAt, so silver marks its own.
func IsOwn(f schema.Field) bool {
	if strings.EqualFold(f.Name, lakeformat.ColLoadedAt) {
		return f.Metadata[lakeformat.ColumnLoadTime] != nil
	}
	if strings.EqualFold(f.Name, lakeformat.ColKeyHash) { // Release 0.10 left this name to the source.
		return f.Type.Kind == schema.Binary
	}
	return Reserved(f.Name)
}

// EscapeName returns the name of a source column in a Delta table without column mapping. UnescapeName is the inverse.
func EscapeName(name string) string { return lakeformat.EscapeColumn(name, Reserved(name)) }

// strictName is the result of EscapeName in releases before 0.9.
func strictName(source string) string {
	return lakeformat.EscapeColumnStrictly(source, Reserved(source))
}

// keepsStrictName reports whether a new column or member gets its strictName, because the queries of the table already use that.
func (c *Columns) keepsStrictName(source string) bool {
	name := strictName(source)
	if name == EscapeName(source) {
		return false
	}
	return hasEscaped(c.Schema.Fields, name) || (c.policy.Replaced != nil && hasEscaped(c.policy.Replaced().Fields, name))
}

// hasEscaped reports whether a field at any depth has a name, and is called differently in the source.
func hasEscaped(fields []schema.Field, name string) bool {
	return slices.ContainsFunc(fields, func(f schema.Field) bool {
		inner := f.Type
		for inner.Elem != nil {
			inner = *inner.Elem
		}
		return (strings.EqualFold(f.Name, name) && columnar.SourceName(&f) != f.Name) || hasEscaped(inner.Fields, name)
	})
}

// remember records a column's source name in its metadata.
func remember(f *schema.Field, source string) {
	raw, err := json.Marshal(source)
	if err != nil {
		return // marshaling a string cannot fail
	}
	f.Metadata = maps.Clone(f.Metadata)
	if f.Metadata == nil {
		f.Metadata = map[string]json.RawMessage{}
	}
	f.Metadata[MetaName] = raw
}

// members returns, for each member of the source struct, the index of the matching table member, or -1. Exact names match
// first; the remaining members are matched by their Protobuf numbers, and then ignoring case.
func members(table, source []schema.Field) []int {
	out := make([]int, len(source))
	taken := make([]bool, len(table))
	names := make([]string, len(table))
	for k := range table {
		names[k] = columnar.SourceName(&table[k])
	}

	find := func(matches func(k, i int) bool) {
		for i := range source {
			for k := 0; k < len(table) && out[i] < 0; k++ {
				if !taken[k] && matches(k, i) {
					out[i], taken[k] = k, true
				}
			}
		}
	}

	for i := range out {
		out[i] = -1
	}

	find(func(k, i int) bool { return names[k] == source[i].Name })
	find(func(k, i int) bool {
		id := lakeformat.FieldIDOf(source[i].Metadata)
		return id != "" && id == lakeformat.FieldIDOf(table[k].Metadata)
	})
	find(func(k, i int) bool { return strings.EqualFold(names[k], source[i].Name) })
	return out
}
