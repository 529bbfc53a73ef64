package tabletask

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/continued"
	"sluice.io/sluice/internal/sortorder"
	"sluice.io/sluice/worker/silver/evolve"
)

// maySort reports whether a table may have to be sorted, or to give up its order or its notice about one.
func (table *silverTable) maySort(s *delta.Snapshot) bool {
	_, hasOrder := s.Property(sortorder.Property)
	origin, _ := continued.Of(s.Metadata.Configuration) // A damaged one is reported when the table is opened.
	inherits := origin != nil && len(origin.Inherited.SortBy) > 0
	blocked := sortorder.BlockedKey(table.path)
	return hasOrder || inherits || table.cfg.Raw[sortorder.Key] != "" || slices.Contains(table.run.env.Notices.Keys(blocked.Kind), blocked)
}

// sortColumns returns the names in silver.sort.by that records should have as columns. Only the table can tell about the others.
func sortColumns(c *config.Sink) (names []string) {
	for _, entry := range sortorder.Parse(c.Raw[sortorder.Key]) {
		if !evolve.Reserved(entry.Name) && !strings.Contains(entry.Name, ".") {
			names = append(names, entry.Name)
		}
	}
	return names
}
