package controlplane

import (
	"path"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/classes"
)

// ClaimedTables returns a function that lists, by connector, the sorted paths of the tables in the node's lake that only one connector may
// write. The function is cheap unless configurations or topics have changed, and is safe for concurrent use. The paths must not be changed.
func (cs *Connectors) ClaimedTables() func() map[string][]string {
	var mu sync.Mutex
	var lastStamps map[string]string
	var lastTables map[string][]string
	return func() map[string][]string {
		mu.Lock()
		defer mu.Unlock()

		stamps := map[string]string{}
		tables := map[string][]string{}
		for _, c := range cs.Cluster.Connectors() {
			stamps[c.Name] = cs.stamp(c)
			tables[c.Name] = lastTables[c.Name]
			if stamps[c.Name] != lastStamps[c.Name] {
				tables[c.Name] = cs.tablesInOwnLake(c)
			}
		}

		lastStamps, lastTables = stamps, tables
		return tables
	}
}

func (cs *Connectors) tablesInOwnLake(connector cluster.Connector) (paths []string) {
	own := lineage.LakeRoot(cs.Defaults.LakeURL) + "/"
	roots := map[string]string{}
	for _, c := range cs.claims(connector) {
		if !c.IsTable() || c.Kind == lineage.DeadLettersClaim {
			continue
		}
		if _, known := roots[c.Lake]; !known {
			roots[c.Lake] = lineage.LakeRoot(c.Lake)
		}
		if inside, ok := strings.CutPrefix(roots[c.Lake]+path.Clean("/"+c.Path), own); ok {
			paths = append(paths, inside)
		}
	}

	slices.Sort(paths)
	return slices.Compact(paths)
}

// FencesWriters returns that field of a connector's class. It needs none of the connector's secrets.
func (cs *Connectors) FencesWriters(c cluster.Connector) bool {
	of, err := classes.Of(c.Config, cs.Defaults)
	return err == nil && of.FencesWriters
}

// CanRun reports whether tasks would accept a connector's configuration.
func (cs *Connectors) CanRun(c cluster.Connector) bool { return cs.Load(c) == nil }

// Load returns why the tasks on this node would refuse a connector's configuration, or nil.
func (cs *Connectors) Load(c cluster.Connector) error {
	_, _, err := classes.Parse(c, cs.Defaults.ForTasks())
	return err
}
