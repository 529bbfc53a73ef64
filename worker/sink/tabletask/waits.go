package tabletask

import (
	"slices"
	"time"

	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/task/watchdog"
)

// explainWait tells the watchdog what keeps new records from the readers of the tables, apart from the work of merging them.
func (run *tableRun) explainWait() {
	awaitsReset := func(input *bronzeInput) bool { return input.awaitsReset }

	var cause watchdog.Cause
	switch {
	case slices.ContainsFunc(run.tables.all, (*silverTable).awaitsRebuild):
		cause = watchdog.Rebuild
	case slices.ContainsFunc(run.inputs, awaitsReset):
		cause = watchdog.Reset
	}
	run.env.Watchdog.Explain(cause, time.Time{})
	run.reportCoverage()
}

func (table *silverTable) awaitsRebuild() bool { return table.isBlocked() || table.state.Replacing() }

// reportCoverage tells the observers which versions of bronze the readers of the tables see. What a rebuild merges is hidden from them.
func (run *tableRun) reportCoverage() {
	var shown map[string]int64
	if !slices.ContainsFunc(run.tables.all, (*silverTable).awaitsRebuild) {
		shown = map[string]int64{}
		for _, input := range run.inputs {
			if input.table != nil {
				shown[input.identity.id] = input.Merged.Load()
			}
		}
	}

	isUndone := func(table *silverTable) bool { return table.state.Undo != lifecycle.NoUndo }
	isSetBack := slices.ContainsFunc(run.tables.all, isUndone)
	run.env.Watchdog.Cover(func(c *watchdog.Coverage) {
		c.Bronze = shown
		c.SetBack = isSetBack
	})
}
