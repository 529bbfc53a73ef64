package sink

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/sink/layout"
	"sluice.io/sluice/worker/internal/taskkit/lifecycle"
	"sluice.io/sluice/worker/silver"
	silverprogress "sluice.io/sluice/worker/silver/progress"
)

// TaskProgress returns the progress that the task of a topic has stored in the bronze table s, or nil if the task has only one table,
// which stores the progress itself.
func TaskProgress(cfg *config.Sink, s *delta.Snapshot, topic string) *silverprogress.Progress {
	template := cfg.SilverTable(topic)
	if !config.PathNeedsRow(template) {
		return nil
	}
	return silverprogress.OfTask(s, cfg.Name, template)
}

// MergedOffsets returns the offsets below which silver does not need the records of a topic in the bronze table s any more.
func MergedOffsets(ctx context.Context, cfg *config.Sink, s *delta.Snapshot, topic string) (map[int32]int64, error) {
	if cfg.SilverTable(topic) == "" {
		return bronze.Offsets(s, cfg.Name, topic), nil
	}
	done, err := silverProgress(ctx, cfg, s, topic)
	path := s.Table().Path()
	if err != nil || done == nil || done.At(path) < 0 {
		return nil, err
	}

	merged := min(done.At(path), s.Version)
	if lacks, err := bronze.RefetchedAfter(ctx, s, merged); lacks || err != nil {
		return nil, err
	}
	return bronze.OffsetsAt(ctx, s.Table(), merged, cfg.Name, topic, done.Offsets(path, topic))
}

// silverProgress returns how far silver has merged a topic from the bronze table s, or nil if it needs all of it.
func silverProgress(ctx context.Context, cfg *config.Sink, s *delta.Snapshot, topic string) (*silverprogress.Progress, error) {
	if done := TaskProgress(cfg, s, topic); done != nil { // it begins again with a rebuild (pathRouter)
		if isCopied, err := copiesOwnRows(ctx, cfg, s, topic); isCopied || err != nil {
			return nil, err
		}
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

// copiesOwnRows reports whether one of the tables of a topic may be being rebuilt from its own rows. That rebuild starts over if bronze
// loses a record, and then needs those that it has merged again.
func copiesOwnRows(ctx context.Context, cfg *config.Sink, s *delta.Snapshot, topic string) (bool, error) {
	for _, path := range layout.Of(cfg, topic).TablesIn(s) {
		if !cfg.For(topic).At(path).Appends() {
			continue
		}

		stored, err := lifecycle.Read(ctx, s.Table().Bucket(), path)
		if err != nil || stored.Rebuilds() {
			return stored.Rebuilds(), err
		}
	}

	return false, nil
}
