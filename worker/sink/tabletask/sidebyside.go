package tabletask

import (
	"context"
	"errors"
	"sync/atomic"

	"sluice.io/sluice/internal/sys/guard"
)

// Starting, replacing or restoring a table takes dozens of requests in a row, however small it is. On object storage that is seconds for
// each table, during which a topic without bronze may have to wait. So a run that reads no bronze, and whose tables therefore share no
// progress, takes these steps for several tables at once.

// tablesAtOnce is their number.
const tablesAtOnce = 8

// forEach calls do for some tables, side by side if the run allows that. After a failure, it begins no further call.
//
// do may change its own table. Of the run, it may use only rebuilds, missingRecords, what never changes, and what opening and closing a
// table need. It may merge only copied rows.
func (run *tableRun) forEach(tables []*silverTable, do func(*silverTable) error) error {
	if len(run.inputs) == 0 && len(tables) > 1 {
		return run.sideBySide(tables, do)
	}

	for _, table := range tables {
		if err := do(table); err != nil {
			return err
		}
	}
	return nil
}

// sideBySide returns the most severe error, and logs the others.
func (run *tableRun) sideBySide(tables []*silverTable, do func(*silverTable) error) error {
	var hasFailed atomic.Bool
	errs := guard.Each(tables, tablesAtOnce, func(table *silverTable) error {
		if hasFailed.Load() {
			return nil
		}

		err := guard.Do(func() error { return do(table) })
		if isFailure(err) {
			hasFailed.Store(true)
		}
		return err
	})

	worst := 0
	for i, err := range errs {
		if run.severity(err) > run.severity(errs[worst]) {
			worst = i
		}
	}

	for i, err := range errs {
		if i != worst && isFailure(err) && !errors.Is(err, context.Canceled) {
			run.env.Log.Warn("a step has failed for one of several tables", "table", tables[i].path, "error", err)
		}
	}
	return errs[worst]
}

// isFailure is false for a plain errRestart. The other tables go on after that, so that one restart serves them all.
func isFailure(err error) bool {
	return err != nil && err != errRestart //nolint:errorlint // It is a failure if it is wrapped.
}

// severity orders errors by what must follow them.
type severity int

const (
	goOn severity = iota
	repeatStep
	restartRun
	reportAndRestart
	failTask
)

func (run *tableRun) severity(err error) severity {
	switch {
	case err == nil:
		return goOn
	case run.isRetriable(err):
		return repeatStep
	case !isFailure(err):
		return restartRun
	case needsRestart(err):
		return reportAndRestart
	}

	return failTask
}

// tablesWhere returns those of some tables that meet a condition.
func tablesWhere(tables []*silverTable, meets func(*silverTable) bool) (found []*silverTable) {
	for _, table := range tables {
		if meets(table) {
			found = append(found, table)
		}
	}
	return found
}
