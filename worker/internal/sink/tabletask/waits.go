package tabletask

import (
	"slices"
	"time"

	"sluice.io/sluice/worker/internal/taskkit/watchdog"
)

// explainWait tells the watchdog what keeps new records from the readers of the tables, apart from the work of merging them.
func (run *tableRun) explainWait() {
	awaitsRebuild := func(table *silverTable) bool { return table.isBlocked() || table.state.Replacing() }
	awaitsReset := func(input *bronzeInput) bool { return input.awaitsReset }

	var cause watchdog.Cause
	switch {
	case slices.ContainsFunc(run.tables.all, awaitsRebuild):
		cause = watchdog.Rebuild
	case slices.ContainsFunc(run.inputs, awaitsReset):
		cause = watchdog.Reset
	}
	run.env.Watchdog.Explain(cause, time.Time{})
}
