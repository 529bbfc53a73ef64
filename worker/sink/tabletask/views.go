package tabletask

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver"
)

const viewsPrefix = lakeformat.ProgressViews

// viewsKey returns the suffix of a progress key that identifies the views of an event store, or "" if it has none. It is
// committed with the progress of the task (D1), which is not valid for other views: a new one needs all earlier events.
func viewsKey(cfg *config.Sink) string {
	if len(cfg.Views) == 0 {
		return ""
	}
	sum := sha256.New()
	for _, path := range slices.Sorted(maps.Keys(cfg.Views)) {
		fmt.Fprintf(sum, "%q %s\n", path, cfg.Views[path])
	}
	return fmt.Sprintf("%s%x", viewsPrefix, sum.Sum(nil)[:8])
}

// routesKey is viewsKey for the bronze table of a topic. It also identifies the renames of its tables and the Iceberg sink's routes,
// since a table that begins to get some changes needs the earlier ones too.
func routesKey(cfg *config.Sink, topic string) string {
	own := cfg.For(topic)
	routes := own.Raw[smt.TableRenamesKey] + own.Routes()
	if own.Raw[smt.TableFieldKey] != "" { // A filter may have kept a table from being created.
		routes += own.SilverFilter
	}

	if routes != "" {
		return fmt.Sprintf("%s%.8x", viewsPrefix, sha256.Sum256([]byte(routes)))
	}
	return viewsKey(cfg)
}

// mergeOpenViews merges side by side into the views that are open and exist. They then skip these batches, as in a repeated step.
// It does nothing if the task has dead letters, because all merges share their states. Each merge waits for its own turn of memory.
func (s *tableSet) mergeOpenViews(ctx context.Context, parts map[string][]silver.Batch) error {
	views := tablesWhere(s.all, func(table *silverTable) bool { return table.isViewReadyFor(parts[table.path]) })
	if len(views) < 2 || len(s.run.letterStates.all()) > 0 {
		return nil
	}

	return s.run.sideBySide(views, func(view *silverTable) error {
		err := view.merger.merge(ctx, view.path, parts[view.path])
		view.mergedAt = time.Now()
		if eventOf(err) != nil { // The caller's merge gets the same error, and changes the phase of the table.
			return nil
		}
		return err
	})
}

// isViewReadyFor reports whether the table is a view whose Merger can take some batches as they are: they are new, from a known bronze
// table, and not of a backlog.
func (table *silverTable) isViewReadyFor(batches []silver.Batch) bool {
	_, isView := table.run.cfg.Views[table.path]
	if !isView || len(batches) == 0 || table.isBlocked() || table.merger == nil || !table.merger.hasTable {
		return false
	}

	needsPreparation := func(b silver.Batch) bool {
		path := bronzeOf(b.ProgressKey)
		return isRowsKey(b.ProgressKey, path) || !slices.Contains(table.bronzePaths, path)
	}
	return batches[0].Version > table.merger.Progress(batches[0].ProgressKey) && !slices.ContainsFunc(batches, needsPreparation)
}

// viewsFirst returns the paths of tables in the order of their commits. Not every event changes a view, so a query that
// waits for an event watches the table of its aggregate. When that has the event, the views have it, too.
func viewsFirst(cfg *config.Sink, paths []string) []string {
	var views, others []string
	for _, path := range paths {
		if _, ok := cfg.Views[path]; ok {
			views = append(views, path)
		} else {
			others = append(others, path)
		}
	}
	return append(views, others...)
}
