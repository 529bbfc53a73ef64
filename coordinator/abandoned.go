package coordinator

import (
	"slices"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
)

// migrationKinds has the kinds of notices that end when a table's rows are sent again.
var migrationKinds = []string{"schema-changed", "column-renamed", "table-renamed", "source-table-incomplete"}

// statusOf returns the status of a connector, in which the migrations of abandoned tables are only information. An application's upgrade
// often alters a table and drops it later. The table's task never learns of that, and would ask for a snapshot for ever.
func statusOf(s *state.State, name string) (cluster.ConnectorStatus, bool) {
	status, exists := s.Status(name)
	abandoned := abandonedTables(s, status)
	for i := range status.Notices {
		switch n := &status.Notices[i]; {
		case !abandoned[n.Table]:
		case n.Kind == "dead-letters":
			n.Repair = notice.Advise(n.Repair, "The source table was dropped or renamed, so no snapshot will resolve them. Dismiss them unless "+
				"you need its last changes.")
		case slices.Contains(migrationKinds, n.Kind):
			n.Information = true
			n.Repair = "# The source table is gone now, so there is nothing to do."
		}
	}

	return status, exists
}

// abandonedTables returns the topics and the paths of a connector whose source tables are all gone.
func abandonedTables(s *state.State, status cluster.ConnectorStatus) map[string]bool {
	gone := map[string]bool{}
	for _, n := range status.Notices {
		if n.Kind == lineage.KindSourceTableGone {
			gone[n.Table] = true
		}
	}
	if len(gone) == 0 {
		return nil
	}

	tasks, _ := s.Tasks(status.Name)
	for _, t := range tasks {
		if len(t.Topics) > 0 && !slices.ContainsFunc(t.Topics, func(topic string) bool { return !gone[topic] }) {
			gone[t.ID.Table] = true
		}
	}
	return gone
}
