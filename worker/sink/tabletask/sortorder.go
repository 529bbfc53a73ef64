package tabletask

import (
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sortorder"
)

// maySort reports whether a table may have to be sorted, or to give up its order or its notice about one.
func (table *silverTable) maySort(s *delta.Snapshot) bool {
	_, hasOrder := s.Property(sortorder.Property)
	origin, _ := lakeformat.TakeoverOf(s.Metadata.Configuration) // A damaged one is reported when the table is opened.
	inherits := origin != nil && len(origin.Inherited.SortBy) > 0
	blocked := sortorder.BlockedKey(table.path)
	return hasOrder || inherits || table.cfg.Raw[sortorder.Key] != "" || slices.Contains(table.run.env.Notices.Keys(blocked.Kind), blocked)
}
