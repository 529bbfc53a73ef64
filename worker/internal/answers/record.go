package answers

import (
	"path"
	"slices"
	"strings"

	"sluice.io/sluice/internal/claim"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/classes"
)

// ClaimedTables returns the sorted paths of the tables in the node's lake that only one connector may write, by connector. It sends no
// requests.
func (cs *Connectors) ClaimedTables() map[string][]string {
	own := claim.Root(cs.Defaults.LakeURL) + "/"
	roots := map[string]string{}
	tables := map[string][]string{}
	for _, w := range cs.writers(cs.Cluster.Connectors()) {
		var paths []string
		for _, c := range w.Claims {
			if !c.IsTable() || c.Kind == claim.Letters {
				continue
			}
			if _, known := roots[c.Lake]; !known {
				roots[c.Lake] = claim.Root(c.Lake)
			}
			if inside, ok := strings.CutPrefix(roots[c.Lake]+path.Clean("/"+c.Path), own); ok {
				paths = append(paths, inside)
			}
		}
		slices.Sort(paths)
		tables[w.Name] = slices.Compact(paths)
	}
	return tables
}

// CanRun reports whether tasks would accept a connector's configuration.
func (cs *Connectors) CanRun(c ownership.Connector) bool {
	_, _, err := classes.Parse(c, cs.Defaults.ForTasks())
	return err == nil
}
