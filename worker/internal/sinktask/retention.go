package sinktask

import (
	"context"
	"errors"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/lifecycle"
	"sluice.io/sluice/worker/silver"
	silverprogress "sluice.io/sluice/worker/silver/progress"
)

// A bronze table is examined expireChecks times within its retention, but no more often than minExpire and no less than maxExpire.
const expireChecks, minExpire, maxExpire = 10, 250 * time.Millisecond, 10 * time.Minute

// expire applies bronze.retention.ms to the bronze table of the run's topic.
func (u *run) expire(cfg *config.Sink, lake store.Bucket, path string) {
	if cfg.BronzeRetention <= 0 {
		return
	}
	every := min(max(cfg.BronzeRetention/expireChecks, minExpire), maxExpire)
	u.polls.Repeat(every, func(ctx context.Context) (time.Duration, error) {
		t := u.rt.tables.Opened(lake, path)
		if t == nil {
			return every, nil
		}
		n, err := expireOnce(ctx, cfg, t, u.task.ID.Topic)
		switch {
		case ctx.Err() != nil, errors.Is(err, delta.ErrConflict): // a compaction came first
		case err != nil:
			u.log.Warn("cannot delete the records that are older than bronze.retention.ms; retrying later", "table", path, "error", err)
		case n > 0:
			u.log.Info("deleted records that are older than bronze.retention.ms", "table", path, "records", n)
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
	if !due {
		return 0, nil
	}
	s, err := t.Snapshot(ctx)
	if err != nil {
		return 0, err
	}
	merged, err := mergedOffsets(ctx, cfg, s, topic)
	if err != nil || len(merged) == 0 {
		return 0, err
	}
	return bronze.Expire(ctx, s, topic, before, merged)
}

// mergedOffsets returns the offsets below which silver does not need the records of a topic in the bronze table s any more.
func mergedOffsets(ctx context.Context, cfg *config.Sink, s *delta.Snapshot, topic string) (map[int32]int64, error) {
	if cfg.SilverTable(topic) == "" {
		return bronze.Offsets(s, cfg.Name, topic), nil
	}
	done, err := progressOf(ctx, cfg, s, topic)
	path := s.Table().Path()
	if err != nil || done == nil || done.At(path) < 0 {
		return nil, err
	}
	return bronze.OffsetsAt(ctx, s.Table(), min(done.At(path), s.Version), cfg.Name, topic, done.Offsets(path, topic))
}

// progressOf returns how far silver has merged a topic from the bronze table s, or nil if it needs all of it.
func progressOf(ctx context.Context, cfg *config.Sink, s *delta.Snapshot, topic string) (*silverprogress.Progress, error) {
	if done := taskProgress(cfg, s, topic); done != nil { // it begins again with a rebuild (pathRouter)
		return done, nil
	}
	lake, path := s.Table().Bucket(), cfg.SilverTable(topic)
	if stored, err := lifecycle.Read(ctx, lake, path); err != nil || stored.Rebuilds() {
		return nil, err
	}
	table, err := delta.Open(ctx, lake, path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if !silver.Follows(table.Cached(), s.Table().Path(), s.Metadata.ID) {
		return nil, nil
	}
	return silverprogress.Of(table.Cached(), cfg.Name), nil
}

// Begins says where the bronze tables begin, if retention has deleted records.
func (p *past) Begins(ctx context.Context) (string, error) {
	var all []string
	for _, path := range p.feeds {
		t, err := delta.Open(ctx, p.lake, path)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return "", err
		}
		if text := bronze.DescribeBegins(t.Cached()); text != "" {
			all = append(all, text)
		}
	}
	return strings.Join(all, ", "), nil
}
