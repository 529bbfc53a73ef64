package tabletask

import (
	"context"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
)

// router is all that differs between a fixed silver.path and one with variables: which tables there are, which changes each of them gets,
// and where the task's progress is stored.
type router interface {
	// start adds the tables that are known before any change is read to the run's set.
	start(ctx context.Context) error
	// singleTable returns the table that gets all changes, or nil if they may be for several.
	singleTable() *silverTable
	// topicsOf returns the topics whose settings apply to a table that some bronze tables feed.
	topicsOf(inputs []string) []string
	// registerBronze announces a bronze table that an input has opened.
	registerBronze(ctx context.Context, input *bronzeInput) error
	// split groups changes by the path of their table. lost are those whose table cannot be determined.
	split(batches []silver.Batch) (parts map[string][]silver.Batch, lost []connectors.DeadLetter)

	// progress returns the last version that is completely merged under a progress key, or -1.
	progress(progressKey string) int64
	// advance moves the progress past batches that some tables have merged.
	advance(ctx context.Context, batches []silver.Batch, tables []*silverTable) error
	// saveProgress stores the progress that advance has only noted.
	saveProgress(ctx context.Context) error
	// rewind performs lifecycle.Rewind for a table that is being added to the set.
	rewind(ctx context.Context, path string) error
}

// hasManyTables reports whether each change of the run's topics chooses its table.
func (run *tableRun) hasManyTables() bool { return layout.TaskHasManyTables(run.env.Task.ID) }

func newRouter(run *tableRun) router {
	if run.hasManyTables() {
		return newPathRouter(run)
	}
	return &fixedRouter{run: run}
}

// fixedRouter is the usual case: all topics of the task feed one table. The task's progress is that of the table's Merger, so there
// is nothing to advance, save or rewind.
type fixedRouter struct {
	run   *tableRun
	table *silverTable
}

func (r *fixedRouter) start(ctx context.Context) (err error) {
	r.table, err = r.run.tables.add(ctx, r.run.env.Task.ID.Table, r.run.bronzePaths())
	if err != nil {
		return err
	}
	return r.table.open(ctx)
}

func (r *fixedRouter) split(batches []silver.Batch) (map[string][]silver.Batch, []connectors.DeadLetter) {
	return map[string][]silver.Batch{r.table.path: batches}, nil
}

func (r *fixedRouter) progress(progressKey string) int64 {
	if r.table.isBlocked() {
		return -1
	}
	return r.table.merger.Progress(progressKey)
}

func (r *fixedRouter) singleTable() *silverTable                                   { return r.table }
func (r *fixedRouter) topicsOf([]string) []string                                  { return r.run.env.Task.Topics }
func (*fixedRouter) registerBronze(context.Context, *bronzeInput) error            { return nil }
func (*fixedRouter) advance(context.Context, []silver.Batch, []*silverTable) error { return nil }
func (*fixedRouter) saveProgress(context.Context) error                            { return nil }
func (*fixedRouter) rewind(context.Context, string) error                          { return nil }
