package tabletask

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/tableio"
)

// A run's *router* decides which silver table gets a change, and keeps the task's progress in bronze. While a table is being rebuilt, its
// changes go to a replacement, and readers see the old one.

// silverTable is a silver table that a run knows of, whether or not it is open.
type silverTable struct {
	run         *tableRun
	path        string
	cfg         *config.Sink
	bronzePaths []string // the bronze tables that are known to feed it
	state       lifecycle.State
	isStarted   bool
	// merger is nil until a change or a transition needs it, because a task can have hundreds of tables.
	merger *merger
	// holds has the columns that were left out to await an operator's decision when the table was last opened.
	holds []hiding.Hold
	// openWhenCaughtUp makes the run open the table when it has caught up, even if no change has arrived for it.
	openWhenCaughtUp bool
	hasAuditWaited   bool
	mergedAt         time.Time
	check            fileCheck
	copy             rowCopy
	// former is nil unless the table that readers see keeps another configuration than cfg, until a rebuild replaces it.
	former *config.Sink
	// ordered is the table if it had the order of a rebuild when this run last read it, and otherwise nil.
	ordered *delta.Table
	review  review
	// undone is a version with the table's undo, or nil.
	undone *delta.Snapshot
}

// tableSet has the silver tables of a run. With a fixed silver.path there is exactly one.
type tableSet struct {
	run *tableRun
	// all is sorted by path. It is never changed in place, so tables may be added during a loop over it.
	all []*silverTable
	// unflushed reports whether closing a table has failed, so that its last merges may not be stored. The task's progress must
	// then not be saved either.
	unflushed atomic.Bool
}

func searchTables(tables []*silverTable, path string) (int, bool) {
	return slices.BinarySearchFunc(tables, path, func(table *silverTable, path string) int { return strings.Compare(table.path, path) })
}

// add returns the table at a path, and notes which bronze tables feed it. For a table that is new to the run, it reads from the lake
// whether that is being rebuilt.
func (s *tableSet) add(ctx context.Context, path string, inputs []string) (*silverTable, error) {
	return s.addWith(ctx, path, inputs, s.run.cfg.ForTopics(s.run.router.topicsOf(inputs)...))
}

// addWith is add with the settings of the table's topics.
func (s *tableSet) addWith(ctx context.Context, path string, inputs []string, cfg *config.Sink) (*silverTable, error) {
	if i, known := searchTables(s.all, path); known {
		return s.all[i], s.all[i].addBronzePaths(inputs)
	}

	table := &silverTable{run: s.run, path: path, bronzePaths: inputs, cfg: cfg.At(path)}
	if err := table.start(ctx); err != nil {
		return nil, err
	}
	s.insert(table)
	return table, nil
}

// openShared adds and opens the tables at some paths, which a topic without bronze feeds.
func (s *tableSet) openShared(ctx context.Context, topic string, paths []string) error {
	run := s.run
	var added, closed []*silverTable
	for _, path := range paths {
		if i, known := searchTables(s.all, path); !known {
			added = append(added, &silverTable{run: run, path: path, cfg: run.cfg.ForTopics(topic).At(path)})
		} else if s.all[i].merger == nil {
			closed = append(closed, s.all[i])
		}
	}

	err := run.forEach(added, func(table *silverTable) error { return table.start(ctx) })
	for _, table := range added {
		if table.isStarted {
			s.insert(table)
		}
	}
	if err != nil {
		return err
	}

	return run.forEach(append(closed, added...), func(table *silverTable) error {
		err := table.open(ctx)
		if table.merger != nil { // Opening many tables can take longer than a stall.
			run.env.Watchdog.Moved()
		}
		return err
	})
}

func (s *tableSet) insert(table *silverTable) {
	i, _ := searchTables(s.all, table.path)
	s.all = slices.Insert(slices.Clip(s.all), i, table)
	s.run.hooks.tableAdded(table)
}

// addBronzePaths notes that some bronze tables feed the table.
func (table *silverTable) addBronzePaths(inputs []string) error {
	for _, bronzePath := range inputs {
		if slices.Contains(table.bronzePaths, bronzePath) {
			continue
		}
		all := append(slices.Clip(table.bronzePaths), bronzePath)
		if err := table.checkSettings(all); err != nil {
			return err
		}
		table.bronzePaths = all
	}

	return nil
}

// opened returns the tables that have a Merger.
func (s *tableSet) opened() iter.Seq[*silverTable] {
	return func(yield func(*silverTable) bool) {
		for _, table := range s.all {
			if table.merger != nil && !yield(table) {
				return
			}
		}
	}
}

// replacing returns the first table whose changes go to a replacement, or nil.
func (s *tableSet) replacing() *silverTable {
	if i := slices.IndexFunc(s.all, (*silverTable).isReplacing); i >= 0 {
		return s.all[i]
	}
	return nil
}

// registerBronze announces a bronze table that an input has opened, before any of it is merged. Tables that are opened later get it then.
func (s *tableSet) registerBronze(ctx context.Context, input *bronzeInput) error {
	for table := range s.opened() {
		if err := table.registerBronze(ctx, input); err != nil {
			return err
		}
	}
	return s.run.router.registerBronze(ctx, input)
}

// merge splits batches by silver table, and merges each part. Every table commits by itself.
//
// The task's progress moves last. If a version has changes for "orders" and "items", and the node dies between their commits, the next
// owner reads that version again. "orders" then skips it, because each table also stores its own progress (D1).
func (s *tableSet) merge(ctx context.Context, batches []silver.Batch) error {
	run := s.run
	if err := run.splitTopics(ctx, batches); err != nil {
		return err
	}

	parts, unroutable := run.router.split(batches)
	if err := run.storeRefused(ctx, unroutable); err != nil {
		return err
	}

	run.hooks.beforeMerge(ctx, batches)

	// An event store commits its views first. A query that finds an event in the aggregate's table can then rely on the views too.
	if err := s.mergeOpenViews(ctx, parts); err != nil {
		return err
	}

	var merged []*silverTable
	for _, path := range viewsFirst(run.cfg, slices.Sorted(maps.Keys(parts))) {
		table, err := s.add(ctx, path, bronzePathsOf(parts[path]))
		if err != nil {
			return err
		}
		if err := table.merge(ctx, parts[path]); err != nil {
			return err
		}
		merged = append(merged, table)
	}

	if err := run.hooks.afterMerge(ctx, batches); err != nil {
		return err
	}
	return run.router.advance(ctx, batches, merged)
}

// bronzeOf returns the path of the bronze table that a progress key belongs to. The key is the path itself, or has a suffix as in
// "bronze/orders#offsets". Paths contain no #.
func bronzeOf(progressKey string) string {
	path, _, _ := strings.Cut(progressKey, "#")
	return path
}

// bronzePathsOf returns the paths of the bronze tables that some batches come from.
func bronzePathsOf(batches []silver.Batch) (inputs []string) {
	for _, b := range batches {
		if path := bronzeOf(b.ProgressKey); !slices.Contains(inputs, path) {
			inputs = append(inputs, path)
		}
	}
	return inputs
}

// reportCaughtUp tells each table that it has merged the versions of bronze that the run set out to reach. A table that is being rebuilt
// then replaces the old one.
func (s *tableSet) reportCaughtUp(ctx context.Context) error {
	replacing := tablesWhere(s.all, (*silverTable).isReplacing)
	err := s.run.forEach(s.all, func(table *silverTable) error { return table.reportCaughtUp(ctx) })

	if replaced := slices.DeleteFunc(replacing, (*silverTable).isReplacing); len(replaced) > 0 {
		s.run.switches.count(len(replaced), time.Now())
	}
	return err
}

func (table *silverTable) reportCaughtUp(ctx context.Context) error {
	if table.openWhenCaughtUp || table.state.Replacing() {
		if err := table.open(ctx); err != nil {
			return err
		}
	}

	var event lifecycle.CaughtUp
	if table.state.Replacing() {
		event.Copy = table.merger.Copy()
	}
	return table.handle(ctx, event)
}

// flush commits the progress of versions that changed no row, which otherwise waits for the next commit with rows.
func (s *tableSet) flush(ctx context.Context) error {
	for table := range s.opened() {
		if err := table.merger.Flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

// close saves the progress and closes all tables.
func (s *tableSet) close(ctx context.Context) error {
	var errs []error
	if !s.unflushed.Load() {
		errs = append(errs, s.run.router.saveProgress(ctx))
	}
	for table := range s.opened() {
		errs = append(errs, table.close(ctx))
	}
	return errors.Join(errs...)
}

// Topics can have settings of their own (topic.override.<topic>.<key>). A silver table has those of the topics that feed it, which must
// agree. A task whose path depends on rows can have tables with different settings.

// checkSettings returns an error if the topics in some bronze tables have different settings for the table. Validation cannot foresee
// all topics of a table.
func (table *silverTable) checkSettings(inputs []string) error {
	topics := table.run.router.topicsOf(inputs)
	for _, topic := range topics {
		if p, differ := table.run.cfg.Disagreement(table.path, topics[0], topic); differ {
			return tableio.Permanent(errors.New(p.Reason))
		}
	}
	return nil
}
