package tabletask

import (
	"context"
	"time"

	"sluice.io/sluice/worker/silver"
)

// hooks is the work of a table task besides merging. Each hook has its own fields, and implements some of the interfaces below. Hooks are
// called in their order, on the task's goroutine. An error fails the step, which is then repeated.
type hooks []any

// newHooks decides which optional work a run does.
func newHooks(ctx context.Context, run *tableRun) (hooks, error) {
	names, err := run.columnNames()
	if err != nil {
		return nil, err
	}

	var all hooks
	if run.isShared() {
		all = append(all, newSharedTables(ctx, run), &latecomers{run: run}, &overdueStops{run: run, checkedAt: time.Now()})
	}
	if run.rounds != nil {
		all = append(all, &publisher{versions: run.rounds})
	}

	if run.cfg.Raw[routeFieldKey] != "" {
		all = append(all, newUnroutedRecords(run.env.Notices))
	}

	if run.personalKeys != nil {
		all = append(all, &forgetful{run: run})
	} else if hasPersonalData(run.cfg) {
		all = append(all, erasedRows{run})
	}

	return append(all, run.letterStates, &fileChecks{run: run}, bronzeChecks{run}, newVacuums(ctx, run), names, run.router,
		newJoinedTopics(run), newSaltCheck(run), &undos{run: run}, corrections{run}, &maintenance{span: maintenanceSpan}, run.memory), nil
}

type (
	// tableHook learns of each table of the run, also of one that is never opened.
	tableHook interface {
		tableAdded(table *silverTable)
	}
	// batchHook sees batches before any table merges them.
	batchHook interface {
		beforeMerge(ctx context.Context, batches []silver.Batch)
	}
	// mergeHook sees batches after the tables have merged them, and before the router's progress passes them.
	mergeHook interface {
		afterMerge(ctx context.Context, batches []silver.Batch) error
	}
	// caughtUpHook is called after the tables have got lifecycle.CaughtUp.
	caughtUpHook interface {
		whenCaughtUp(ctx context.Context) error
	}
	// stepHook is called after each merge or poll, with all tables in any phase. It must pace its requests itself.
	stepHook interface {
		afterStep(ctx context.Context, tables []*silverTable) error
	}
	// idleHook is called with the tables that get no changes: after each poll of an idle task, and now and then by a busy one.
	idleHook interface {
		whenIdle(ctx context.Context, quiet []*silverTable) error
	}
)

var (
	_ = []tableHook{(*vacuums)(nil), (*latecomers)(nil)}
	_ = []batchHook{(*columnNames)(nil)}
	_ = []mergeHook{erasedRows{}, (*columnNames)(nil), (*unroutedRecords)(nil)}
	_ = []stepHook{(*sharedTables)(nil), (*latecomers)(nil), (*overdueStops)(nil), (*undos)(nil), (*saltCheck)(nil), corrections{}}
	_ = []caughtUpHook{(*forgetful)(nil), (*undos)(nil)}
	_ = []stepHook{(*publisher)(nil), (*letterStates)(nil), (*fileChecks)(nil), bronzeChecks{}, (*memoryHook)(nil)}
	_ = []idleHook{(*columnNames)(nil), (*pathRouter)(nil), (*maintenance)(nil), (*unroutedRecords)(nil)}
)

// callHooks calls the hooks that implement H, until one fails.
func callHooks[H any](all hooks, call func(H) error) error {
	for _, hook := range all {
		if h, ok := hook.(H); ok {
			if err := call(h); err != nil {
				return err
			}
		}
	}
	return nil
}

func (all hooks) tableAdded(table *silverTable) {
	for _, hook := range all {
		if h, ok := hook.(tableHook); ok {
			h.tableAdded(table)
		}
	}
}

func (all hooks) beforeMerge(ctx context.Context, batches []silver.Batch) {
	for _, hook := range all {
		if h, ok := hook.(batchHook); ok {
			h.beforeMerge(ctx, batches)
		}
	}
}

func (all hooks) afterMerge(ctx context.Context, batches []silver.Batch) error {
	return callHooks(all, func(h mergeHook) error { return h.afterMerge(ctx, batches) })
}

func (all hooks) whenCaughtUp(ctx context.Context) error {
	return callHooks(all, func(h caughtUpHook) error { return h.whenCaughtUp(ctx) })
}

func (all hooks) afterStep(ctx context.Context, tables []*silverTable) error {
	return callHooks(all, func(h stepHook) error { return h.afterStep(ctx, tables) })
}

func (all hooks) whenIdle(ctx context.Context, quiet []*silverTable) error {
	return callHooks(all, func(h idleHook) error { return h.whenIdle(ctx, quiet) })
}
