package partitiontask

import (
	"context"
	"errors"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/task/lease"
)

// A bronze table is examined expireChecks times within its retention, but no more often than minExpire and no less than maxExpire.
const expireChecks, minExpire, maxExpire = 10, 250 * time.Millisecond, 10 * time.Minute

// expire applies bronze.retention.ms to the bronze table of the run's topic.
func expire(env *sinktask.TaskRun, cfg *config.Sink, lake objstore.Bucket, path string) {
	if cfg.BronzeRetention <= 0 {
		return
	}

	every := min(max(cfg.BronzeRetention/expireChecks, minExpire), maxExpire)
	env.Polls.Repeat(every, func(ctx context.Context) (time.Duration, error) {
		t := env.Runner.Tables.Opened(lake, path)
		if t == nil {
			return every, nil
		}

		n, err := expireOnce(ctx, cfg, t, env.Task.ID.Topic)
		switch {
		case ctx.Err() != nil, errors.Is(err, delta.ErrConflict): // a compaction came first
		case err != nil:
			env.Log.Warn("cannot delete the records that are older than bronze.retention.ms; retrying later", "table", path, "error", err)
		case n > 0:
			env.Log.Info("deleted records that are older than bronze.retention.ms", "table", path, "records", n)
		}

		return every, nil
	})
}

// expireOnce removes the records that are old and merged, and returns their number. It sends no requests unless some are old.
func expireOnce(ctx context.Context, cfg *config.Sink, t *delta.Table, topic string) (int64, error) {
	before, due := time.Now().Add(-cfg.BronzeRetention), false
	for f := range t.Cached().Files() {
		due = due || f.ModificationTime < before.UnixMilli()
	}
	if !due || !lease.Held(ctx) {
		return 0, nil
	}

	s, err := t.Snapshot(ctx)
	if err != nil {
		return 0, err
	}
	merged, err := layout.Of(cfg, topic).MergedOffsets(ctx, s)
	if err != nil || len(merged) == 0 {
		return 0, err
	}
	return bronze.Expire(ctx, s, topic, before, merged)
}
