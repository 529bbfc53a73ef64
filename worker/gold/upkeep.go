package gold

import (
	"cmp"
	"context"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/worker/tableio/outage"
)

const (
	// compactAfter is the number of files that causes a compaction, and checkpointInterval the number of versions between
	// checkpoints.
	compactAfter       = 24
	checkpointInterval = 100
	// fewRows is the size below which files count as equal.
	fewRows = 1000
)

// maintain compacts the table and writes a checkpoint, now and then. What fails is done the next time.
func (k *Keeper) maintain(ctx context.Context) error {
	ctx = outage.With(ctx, nil) // A failure here costs no state, so it must not hold up the next step.
	if s := k.table.Cached(); s.NumFiles() > compactAfter {
		due := dueFiles(s)
		_, err := optimize.Run(ctx, k.table, optimize.Options{Keep: func(f *delta.Add) bool { return due[f.Path] }})
		if err != nil && ctx.Err() == nil {
			k.Logger.Warn("compaction of a gold table failed; retrying later", "table", k.Path, "error", err)
		}
	}

	k.replaceMisread(ctx)
	if s := k.table.Cached(); s.Version/checkpointInterval > k.checkpoint/checkpointInterval {
		k.checkpoint = s.Version
		if _, err := k.table.Checkpoint(ctx, s, delta.CheckpointOptions{Brief: true}); err != nil && ctx.Err() == nil {
			k.Logger.Warn("a checkpoint of a gold table failed; retrying later", "table", k.Path, "error", err)
		}
	}
	return ctx.Err()
}

// replaceMisread takes one step toward a table without files that Spark misreads.
func (k *Keeper) replaceMisread(ctx context.Context) {
	var err error
	k.isReplacing, err = k.surveyed.ReplaceSome(ctx, k.table, new(optimize.Result))
	if err != nil && ctx.Err() == nil {
		k.Logger.Warn("compaction of a gold table failed; retrying later", "table", k.Path, "error", err)
	}
}

// dueFiles returns the paths of the files that are worth a rewrite, so that its cost follows the changes: those that have lost
// a quarter of their rows, and the small ones up to the last that is no larger than all smaller ones together.
func dueFiles(s *delta.Snapshot) map[string]bool {
	live := func(f *delta.Add) int64 {
		n, _ := f.LiveRecords()
		return max(n, fewRows)
	}

	files := slices.SortedFunc(s.Files(), func(a, b *delta.Add) int { return cmp.Compare(live(a), live(b)) })
	small, sum := 0, int64(0)
	for i, f := range files {
		if live(f) <= sum {
			small = i + 1
		}
		sum += live(f)
	}

	due := map[string]bool{}
	for i, f := range files {
		all, _ := f.NumRecords()
		due[f.Path] = i < small || 4*live(f) <= 3*all
	}
	return due
}
