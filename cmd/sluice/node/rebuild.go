package node

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
)

// Rebuild implements api.Lake. It does the same as `sluice table rebuild`, but the caller needs no access to the store.
func (l *lakePort) Rebuild(ctx context.Context, c ownership.Connector, path string) (string, error) {
	invalid := func(format string, args ...any) (string, error) {
		return "", ownership.Errorf(ownership.ErrInvalid, format, args...)
	}
	path = strings.Trim(path, "/")
	if !fs.ValidPath(path) {
		return invalid("%q is not a table path, such as silver/orders", path)
	}
	b, err := l.lakeOf(ctx, c)
	if err != nil {
		return "", err
	}
	t, err := delta.Open(ctx, b, path)
	if errors.Is(err, delta.ErrNotTable) {
		if !l.writes(c, path) {
			return invalid("connector %s writes no table %s", c.Name, path)
		}
		_, err := l.coord.Restart(ctx, c.Name, ownership.RestartOptions{IncludeTasks: true})
		return "The table does not exist yet. The tasks restart, and build it from all records in bronze.", err
	}
	if err != nil {
		return "", err
	}
	s := t.Cached()
	if writer, ok := gold.Writer(s); ok {
		if writer != c.Name {
			return invalid("%s is written by %s, not by %s", path, writer, c.Name)
		}
		_, err := l.coord.Restart(ctx, c.Name, ownership.RestartOptions{IncludeTasks: true})
		return "The task restarts. It runs the query over all rows, and corrects the table.", err
	}
	writers, err := silver.Writers(s)
	if err != nil {
		return invalid("%s: %w", path, err)
	}
	if len(writers) > 0 && !slices.Contains(writers, c.Name) {
		for _, w := range writers {
			if _, err := l.coord.Connector(w); !errors.Is(err, ownership.ErrNotFound) {
				return invalid("%s is written by %s, not by %s", path, strings.Join(writers, ", "), c.Name)
			}
		}
	}
	if !config.IsEventStore(c.Config) {
		if err := silver.HasKeys(s, c.Config["silver.keys"]); err != nil {
			return invalid("%s: %w", path, err)
		}
	}
	if err := worker.AskAnew(ctx, b, path); err != nil {
		return "", err
	}
	if err := l.restartTable(ctx, c.Name, path); err != nil {
		return "", err
	}
	if c.Target == ownership.TargetRunning {
		return "The rebuild of the table from all records in bronze is requested. Readers see the old table until the new one replaces it.", nil
	}
	return "The table will be rebuilt from all records in bronze when the connector runs. Until then readers see the old table.", nil
}

// writes reports whether a connector has a task for a table.
func (l *lakePort) writes(c ownership.Connector, path string) bool {
	tasks, err := l.coord.Tasks(c.Name)
	return err == nil && slices.ContainsFunc(tasks, func(t ownership.Task) bool {
		return t.ID.Kind == ownership.TableTask && t.ID.Table == path
	})
}

// restartTable restarts the tasks that merge a table, or might do so. Other tasks of the connector continue.
func (l *lakePort) restartTable(ctx context.Context, connector, path string) error {
	tasks, err := l.coord.Tasks(connector)
	if err != nil {
		return err
	}
	for i, t := range tasks {
		if t.ID.Kind == ownership.TableTask && (t.ID.Table == path || config.PathNeedsRow(t.ID.Table)) {
			if err := l.coord.RestartTask(ctx, connector, i); err != nil {
				return err
			}
		}
	}
	return nil
}
