package layout

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/progress"
)

// This file says how much of a topic's bronze table silver has merged, which decides, for example, what bronze may expire. Silver stores
// its progress as a version of that bronze table, so the offsets are looked up at that version. No offsets means that all records are still
// needed.

// MergedOffsets returns the offsets below which silver does not need the topic's records in progressTable any more.
func (t Topic) MergedOffsets(ctx context.Context, progressTable *delta.Snapshot) (map[int32]int64, error) {
	if t.Path() == "" {
		return bronze.Offsets(progressTable, t.sink.Name, t.name), nil
	}

	done, err := t.SilverProgress(ctx, progressTable)
	if err != nil {
		return nil, err
	}
	path := progressTable.Table().Path()
	if done == nil || done.At(path) < 0 {
		return nil, nil
	}

	return t.OffsetsMergedWith(ctx, progressTable, min(done.At(path), progressTable.Version), done.Offsets(path, t.name))
}

// OffsetsMergedWith is MergedOffsets for a table that has merged a version of progressTable. If that version has expired, it returns
// stored.
func (t Topic) OffsetsMergedWith(ctx context.Context, progressTable *delta.Snapshot, merged int64,
	stored map[int32]int64) (map[int32]int64, error) {
	// After a reset of the offsets, a later version may have lower offsets than the merged one, and silver lacks those records.
	isRefetched, err := bronze.RefetchedAfter(ctx, progressTable, merged)
	if err != nil {
		return nil, err
	}
	if isRefetched {
		return nil, nil
	}
	return bronze.OffsetsAt(ctx, progressTable.Table(), merged, t.sink.Name, t.name, stored)
}

// SilverProgress returns how far silver has merged the topic from progressTable, or nil if it needs all of it.
func (t Topic) SilverProgress(ctx context.Context, progressTable *delta.Snapshot) (*progress.Progress, error) {
	needsAll, err := t.rebuildNeedsAll(ctx, progressTable)
	if err != nil {
		return nil, err
	}
	if needsAll {
		return nil, nil
	}
	if t.HasManyTables() {
		return t.TaskProgress(progressTable), nil
	}

	table, err := t.onlyTable(In(ctx, progressTable.Table().Bucket()))
	if err != nil {
		return nil, err
	}
	// Silver's progress does not count if it refers to an earlier bronze table at the same path.
	if table == nil || !silver.Follows(table, progressTable.Table().Path(), progressTable.Metadata.ID) {
		return nil, nil
	}
	return progress.Of(table, t.sink.Name), nil
}

// TaskProgress returns the progress that the topic's task has stored in progressTable, or nil if the task has only one table,
// which stores the progress itself.
func (t Topic) TaskProgress(progressTable *delta.Snapshot) *progress.Progress {
	if !t.HasManyTables() {
		return nil
	}
	return progress.OfTask(progressTable, t.sink.Name, t.Path())
}

// rebuildNeedsAll reports whether a table of the topic is being rebuilt, and needs records that the stored progress has passed.
func (t Topic) rebuildNeedsAll(ctx context.Context, progressTable *delta.Snapshot) (bool, error) {
	for _, path := range t.TablesIn(progressTable) {
		// The progress of a task with many tables begins again with a rebuild, which suffices for keyed tables. An appended table may be
		// rebuilt from its own rows. That starts over if bronze loses a record, and then needs those that it has merged again.
		if t.HasManyTables() && !t.sink.For(t.name).At(path).Appends() {
			continue
		}

		stored, err := lifecycle.Read(ctx, progressTable.Table().Bucket(), path)
		if err != nil {
			return false, err
		}
		if stored.Rebuilds() {
			return true, nil
		}
	}

	return false, nil
}
