package takeover

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/tableio"
)

// A continued table keeps the partitions and generated columns of the old one, and records them in a table property. Each task adds them to
// its configuration when it starts, so they apply even after the user has removed silver.continue.

// Inherit returns the result of ForTopics with the partitions and generated columns that the silver table at a path has from the table
// that it continues. s is a version of that silver table, or of its rebuild.
func Inherit(cfg *config.Sink, path string, s *delta.Snapshot) *config.Sink {
	origin, _ := lakeformat.TakeoverOf(s.Metadata.Configuration) // The table's task reports a damaged one.
	if origin == nil {
		return cfg
	}
	return cfg.Inheriting(path, origin.Inherited)
}

// configFor returns the configuration of a task with what its tables have inherited, which outlasts silver.continue.
func configFor(ctx context.Context, task *class.Task, cfg *config.Sink, topic string) (*config.Sink, error) {
	if !cfg.Appends() || !cfg.SilverEnabled {
		return cfg, nil
	}
	lake, err := task.Host.Lake(ctx, cfg.LakeURL)
	if err != nil {
		return nil, err
	}

	// A partition task with bronze does not otherwise depend on silver, and only saves the table task work if it has the same settings.
	_, continues := cfg.Continues()
	if !continues && task.ID.Kind == cluster.PartitionTask && layout.Of(cfg, topic).HasRawRecords() {
		return cfg, nil
	}

	for _, path := range tablesOf(cfg, topic) {
		t, err := delta.Open(ctx, lake, path)
		switch {
		case err == nil:
			cfg = Inherit(cfg, path, t.Cached())
		case errors.Is(err, delta.ErrNotTable), !tableio.Transient(err): // The task itself deals with a table that is missing or damaged.
		default:
			return nil, err
		}
	}

	return cfg, nil
}
