package partitiontask

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/sink/retention"
	"sluice.io/sluice/worker/sink/sinktask"
)

// startMaintenance starts the maintenance of the bronze table of the run's topic. It does nothing unless the run has the first
// partition, so that only one node does it. It merges small files into larger ones and deletes the old ones in time, so
// that the cost of a commit, a checkpoint and a reader depends on the number of rows and not on the number of commits.
// It also maintains the dead letters, which all topics share, if any were written.
func startMaintenance(ctx context.Context, env *sinktask.TaskRun, cfg *config.Sink, lake objstore.Bucket) {
	if !slices.Contains(env.Task.Partitions, 0) {
		return
	}

	c := compactor{
		env:   env,
		lake:  lake,
		paths: []string{cfg.ProgressTable(env.Task.ID.Topic), deadletter.Path},
		every: compactInterval * cfg.CommitInterval,

		surveyed: map[string]*survey.Files{},
	}

	// Tidying vacuums the tables and expires their old versions.
	env.Tidy(ctx, cfg, lake, retention.Options{Tables: c.appendedTables, VacuumEvery: cfg.BronzeVacuumInterval})
	env.Polls.Repeat(c.every, c.poll)
	if layout.Of(cfg, env.Task.ID.Topic).HasRawRecords() {
		expire(env, cfg, lake, c.paths[0])
	}
	watchGaps(env, cfg, lake)
	// A sink that no longer has transactions.source deletes its states, the lists of table versions that are consistent with each other.
	// Readers of the lake would otherwise stay at the last one.
	env.RemoveStates(ctx, cfg, lake)
}

// Compaction examines a table every compactInterval commit intervals. It pauses compactRest times as long as it has
// worked, so that it takes at most a tenth of a processor.
const compactInterval, compactRest = 16, 9

// A tenth is too little for a hot table. While files remain to be merged, the pause therefore ends after hurriedRest, or as soon after that
// as no partition or table of the node has a backlog.
const hurriedRest = 250 * time.Millisecond

// compactor compacts tables that are appended to.
type compactor struct {
	env   *sinktask.TaskRun
	lake  objstore.Bucket
	paths []string
	every time.Duration
	// restsUntil is the end of a pause that may end early.
	restsUntil time.Time
	// surveyed knows the files that Spark misreads, by the path of their table.
	surveyed map[string]*survey.Files
}

// appendedTables are the tables that this node has appended to.
func (c *compactor) appendedTables() []string {
	return slices.DeleteFunc(slices.Clone(c.paths), func(path string) bool { return c.env.Runner.Tables.Opened(c.lake, path) == nil })
}

// poll is an idle.Poll. Only a panic results in an error.
func (c *compactor) poll(ctx context.Context) (time.Duration, error) {
	if time.Now().Before(c.restsUntil) && c.env.Runner.Paces.HasBacklog() {
		return hurriedRest, nil
	}

	pause := c.every
	hasMore := false
	for _, path := range c.appendedTables() {
		took, did, err := c.compact(ctx, path)
		var defect *guard.PanicError
		switch {
		case errors.As(err, &defect):
			return 0, err
		case ctx.Err() != nil:
			return pause, nil
		case err != nil:
			c.env.Log.Warn("compaction failed; retrying later", "table", path, "error", err)
		case did:
			c.env.Log.Debug("compacted small files", "table", path, "took", took.Round(time.Millisecond))
			hasMore = hasMore || c.needsCompaction(path)
		}

		pause = max(pause, compactRest*took)
	}

	c.restsUntil = time.Now().Add(pause)
	if hasMore {
		return min(pause, hurriedRest), nil
	}
	return pause, nil
}

func (c *compactor) needsCompaction(path string) bool {
	t := c.env.Runner.Tables.Opened(c.lake, path)
	return t != nil && bronze.NeedsCompaction(t)
}

// compact does a piece of work, one at a time on a node.
func (c *compactor) compact(ctx context.Context, path string) (took time.Duration, did bool, err error) {
	select {
	case c.env.Runner.Pools.Compactions <- struct{}{}:
		defer func() { <-c.env.Runner.Pools.Compactions }()
	case <-ctx.Done():
		return 0, false, ctx.Err()
	}

	began := time.Now()
	err = guard.Do(func() (err error) {
		if t := c.env.Runner.Tables.Opened(c.lake, path); t != nil {
			did, err = c.compactTable(ctx, t)
		}
		return err
	})
	return time.Since(began), did, err
}

// compactTable merges small files if that is due, and replaces some of those that Spark misreads.
func (c *compactor) compactTable(ctx context.Context, t *delta.Table) (bool, error) {
	merged, err := bronze.Compact(sinktask.ForCompaction(ctx), t)
	if err != nil {
		return merged, err
	}

	if c.surveyed[t.Path()] == nil {
		c.surveyed[t.Path()] = &survey.Files{}
	}
	replaced, err := c.surveyed[t.Path()].ReplaceSome(ctx, t, new(optimize.Result))
	return merged || replaced, err
}
