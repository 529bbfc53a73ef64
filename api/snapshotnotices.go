package api

import (
	"slices"
	"strings"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
)

const kindSnapshotDue = "snapshot-due"

// migrationSymptoms has the kinds of notices that a migration raises until the table's snapshot has arrived.
var migrationSymptoms = []string{"column-emptied", "column-renamed", "dead-letters", "schema-changed", "snapshot-running",
	"source-table-differs", "source-table-incomplete", "source-table-stale", "table-renamed", "value-rescued"}

// markAwaitedSnapshots sets AwaitsSnapshot, so that clients can show the many notices of a migrated table as one line.
func markAwaitedSnapshots(notices []apitypes.Notice, tasks []cluster.Task) {
	due := map[string]string{} // the names of the tables, by their paths and topics
	for i, n := range notices {
		if n.Kind == kindSnapshotDue && n.Subject != "" && !n.Dismissed {
			due[n.Table] = strings.TrimSuffix(strings.TrimSuffix(n.Subject, " command"), " failed")
			notices[i].AwaitsSnapshot = due[n.Table]
		}
	}

	for _, t := range tasks {
		for _, topic := range t.Topics {
			if name := due[t.ID.Table]; name != "" {
				due[topic] = name
			}
		}
	}

	for i, n := range notices {
		if slices.Contains(migrationSymptoms, n.Kind) {
			notices[i].AwaitsSnapshot = dueTableAt(due, n.Table)
		}
	}
}

// dueTableAt returns the table behind a path or a topic, or "". If a task writes many tables, only the name of a topic shows its table.
func dueTableAt(due map[string]string, place string) string {
	if name := due[place]; name != "" {
		return name
	}

	for _, name := range due {
		if strings.HasSuffix(place, "."+name) {
			return name
		}
	}
	return ""
}
