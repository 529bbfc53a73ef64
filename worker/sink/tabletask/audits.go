package tabletask

import (
	"slices"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/checks/upstream"
)

// The audit of a table waits some seconds before it reports a missing change. If the task restarts meanwhile, a quiet table is not opened
// again, and would never report it. So the table progress has an entry for each table whose audit has waited. 1 is the version of this
// format.
const auditPrefix = lakeformat.ProgressAudited

// auditedTopics notes in a table that its audit waits.
type auditedTopics struct {
	upstream.Topics
	table *silverTable
}

var _ upstream.Reminder = auditedTopics{}

// Remind implements upstream.Reminder.
func (t auditedTopics) Remind() { t.table.hasAuditWaited = true }

// recordAudits adds the entries of the tables whose audits have waited in this run.
func (r *pathRouter) recordAudits() {
	for _, table := range r.run.tables.all {
		if !table.hasAuditWaited {
			continue
		}
		for _, bronzePath := range table.bronzePaths {
			r.progressByPath[bronzePath].at[auditPrefix+table.path] = 0
		}
	}
}

// mayAuditWait reports whether a table has such an entry.
func (r *pathRouter) mayAuditWait(table *silverTable) bool {
	return slices.ContainsFunc(table.bronzePaths, func(path string) bool {
		return versionOf(r.progressByPath[path].at, auditPrefix+table.path) >= 0
	})
}
