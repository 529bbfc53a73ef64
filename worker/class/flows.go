package class

import (
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster/lineage"
)

// TableFlow returns a flow without inputs and tasks that writes the table at a path, or all tables that its variables can become.
func TableFlow(kind, lake, path string) lineage.Flow {
	f := lineage.Flow{Output: lineage.Place{Lake: lake, Path: path}, Kind: kind}
	if config.PathNeedsRow(path) {
		// The prefix rules out most paths cheaply. An empty variable can remove the separators before it.
		prefix, _, _ := strings.Cut(path, "${")
		prefix = prefix[:max(len(prefix)-1, 0)]
		f.Matches = func(table string) bool { return strings.HasPrefix(table, prefix) && config.PathMatches(path, table) }
	}
	return f
}
