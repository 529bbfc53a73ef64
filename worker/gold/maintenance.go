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
func (m *Maintainer) maintain(ctx context.Context) error {
	ctx = outage.With(ctx, nil) // A failure here costs no state, so it must not hold up the next step.
	if s := m.table.Cached(); s.NumFiles() > compactAfter {
		due := dueFiles(s)
		_, err := optimize.Run(ctx, m.table, optimize.Options{Keep: func(f *delta.Add) bool { return due[f.Path] }})
		if err != nil && ctx.Err() == nil {
			m.Logger.Warn("compaction of a gold table failed; retrying later", "table", m.Path, "error", err)
		}
	}

	m.replaceMisread(ctx)
	if s := m.table.Cached(); s.Version/checkpointInterval > m.checkpoint/checkpointInterval {
		m.checkpoint = s.Version
		if _, err := m.table.Checkpoint(ctx, s, delta.CheckpointOptions{Brief: true}); err != nil && ctx.Err() == nil {
			m.Logger.Warn("a checkpoint of a gold table failed; retrying later", "table", m.Path, "error", err)
		}
	}
	return ctx.Err()
}

// replaceMisread takes one step toward a table without files that Spark misreads.
func (m *Maintainer) replaceMisread(ctx context.Context) {
	var err error
	m.isReplacing, err = m.surveyed.ReplaceSome(ctx, m.table, new(optimize.Result))
	if err != nil && ctx.Err() == nil {
		m.Logger.Warn("compaction of a gold table failed; retrying later", "table", m.Path, "error", err)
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
