package tabletask

import (
	"cmp"
	"slices"
	"sync/atomic"

	"sluice.io/sluice/internal/guard"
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

func (run *tableRun) sideBySide(tables []*silverTable, do func(*silverTable) error) error {
	var hasFailed, mustRestart atomic.Bool
	errs := guard.Each(tables, tablesAtOnce, func(table *silverTable) error {
		if hasFailed.Load() {
			return nil
		}

		err := do(table)
		switch {
		case err == errRestart: //nolint:errorlint // It is no failure unless it is wrapped, and one restart serves all tables.
			mustRestart.Store(true)
			return nil
		case err != nil:
			hasFailed.Store(true)
		}
		return err
	})

	// An error that ends the run must not be hidden by one after which the step is repeated.
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil && !run.isRetriable(err) }); i >= 0 {
		return errs[i]
	}
	if mustRestart.Load() {
		return errRestart
	}
	return cmp.Or(errs...)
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
