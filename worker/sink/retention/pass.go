package retention

import (
	"cmp"
	"context"
	"errors"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

const (
	// suggestedMax is the limit that the notices offer, and that applies while a disk is nearly full.
	suggestedMax = 1000
	// A table with a limit gets a pass after half as many commits as it keeps, within these bounds.
	minPassCommits, maxPassCommits = 50, 500
	// measureCommits is the least number of commits between two measurements of a table without a limit.
	measureCommits = 2 * suggestedMax
	// underWay is the minimum age of unused files that a vacuum deletes, whatever the table's retention is: a merge or
	// compaction may be about to commit a younger file.
	underWay = 30 * time.Minute
)

// pass does the work that is due for a table, if it exists, and schedules the next pass. It reads the log again, so that no snapshot
// with all tombstones stays in memory.
func (o *Options) pass(ctx context.Context, x *table, now time.Time) error {
	t, err := delta.Open(ctx, o.Lake, x.path)
	if errors.Is(err, delta.ErrNotTable) || (err == nil && o.Foreign != nil && o.Foreign(t.Cached())) {
		x.schedule = schedule{commits: 1}
		if o.VacuumEvery > 0 {
			x.at = now.Add(o.VacuumEvery)
		}
		return nil
	}

	if err != nil {
		return err
	}

	// Connectors that share a table would undo each other's settings in every pass.
	if !x.stored || x.path != o.Shared {
		if err := o.storeSettings(ctx, t); err != nil {
			// The table's own limit may be outdated. But a full disk fails every commit, and must not prevent what would free it.
			return errors.Join(err, o.relieve(ctx, x, t.Cached(), now))
		}
		x.stored = true
	}

	s := t.Cached()
	isCopied, err := isBeingCopied(ctx, s)
	if err != nil {
		return err
	}

	x.schedule = schedule{}
	if isCopied {
		x.noLaterThan(now.Add(min(o.MinAge, time.Minute)))
		return o.relieve(ctx, x, s, now)
	}

	limit, limited := s.VersionLimit()
	if limited {
		limit.MinAge = o.MinAge
		isSpared := rebuildlog.Of(s).SparesVersions(now) || (o.Spares != nil && o.Spares(x.path, now))
		if limit.Max > 0 && isSpared {
			limit.Max = 0
			x.noLaterThan(now.Add(o.MinAge))
		}

		if _, err := o.expire(ctx, x, s, limit, now); err != nil {
			return err
		}
		x.afterCommit = now.Add(max(limit.MaxAge/8, o.MinAge))
	}

	if err := o.expireEarly(ctx, x, s, now); err != nil {
		return err
	}
	if err := o.relieve(ctx, x, s, now); err != nil {
		return err
	}
	return o.vacuumAndMeasure(ctx, x, t.Cached(), now)
}

// isBeingCopied reports whether a table without bronze is being rebuilt. Its next owner would continue the copy from earlier versions.
func isBeingCopied(ctx context.Context, s *delta.Snapshot) (bool, error) {
	if !advice.IsOnlyCopy(s) {
		return false, nil
	}
	dir, _, err := admin.ReadRebuild(ctx, s.Table().Bucket(), s.Table().Path())
	return dir != "", err
}

// expire applies a limit to a table, and schedules the pass in which more versions will be due.
func (o *Options) expire(ctx context.Context, x *table, s *delta.Snapshot, limit delta.VersionLimit, now time.Time) (bool, error) {
	res, err := vacuum.Expire(ctx, s, limit, now)
	x.noLaterThan(res.Next)
	x.withinCommits(min(max(cmp.Or(limit.Max, suggestedMax)/2, minPassCommits), maxPassCommits))
	if res.LogFiles > 0 {
		x.shrunk = true
		o.Log.Debug("expired old versions", "table", x.path, "oldest", res.Oldest, "files", res.Files, "log files", res.LogFiles)
	}
	return res.LogFiles > 0, err
}

// expireEarly applies Options.ExpireBefore.
func (o *Options) expireEarly(ctx context.Context, x *table, s *delta.Snapshot, now time.Time) error {
	if x.expireBefore == 0 {
		return nil
	}
	if x.expireBefore > s.Version {
		x.withinCommits(1)
		return nil
	}

	first, err := s.Table().SnapshotAt(ctx, x.expireBefore)
	if errors.Is(err, delta.ErrVersionNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := s.Table().Checkpoint(ctx, first, delta.CheckpointOptions{Brief: true}); err != nil { // The log must begin with one.
		return err
	}

	_, err = o.expire(ctx, x, s, delta.VersionLimit{Max: s.Version - first.Version + 1, MinAge: o.MinAge}, now)
	return err
}

// relieve expires versions while the disk is nearly full, unless the user has asked to keep them all.
func (o *Options) relieve(ctx context.Context, x *table, s *delta.Snapshot, now time.Time) error {
	stored, _ := s.Property(delta.PropVersionsMax)
	keepsAll := o.VacuumEvery <= 0 || stored == "0" || (o.Versions.MaxGiven && o.Versions.Max == 0)
	if !x.diskFull || keepsAll {
		return nil
	}

	// A lower limit of the connector counts even if the disk has no room for the commit that stores it.
	limit := delta.VersionLimit{Max: min(cmp.Or(o.Versions.Max, suggestedMax), suggestedMax), MinAge: o.MinAge}
	expired, err := o.expire(ctx, x, s, limit, now)
	x.noLaterThan(now.Add(time.Minute)) // commits may have stopped, and would then never cause another pass
	if expired && !o.limitsCount() {
		o.Notices.Raise(o.expiredNotice(x.path))
	}
	return err
}

// vacuumAndMeasure vacuums a table if that is due, and updates its stored size and the notices that depend on it.
func (o *Options) vacuumAndMeasure(ctx context.Context, x *table, s *delta.Snapshot, now time.Time) error {
	usage, err := vacuum.ReadUsage(ctx, s)
	if err != nil {
		return err
	}

	// The schedule is stored with the table, so that restarts neither postpone a vacuum nor repeat it.
	vacuumed := max(usage.VacuumedMs, x.vacuumedMs)
	vacuumAt := time.UnixMilli(vacuumed).Add(o.VacuumEvery)
	if vacuumed == 0 {
		vacuumAt = time.UnixMilli(min(s.Metadata.CreatedTime, now.UnixMilli())).Add(o.VacuumEvery / firstVacuum)
	}

	if o.VacuumEvery > 0 && !vacuumAt.After(now) {
		if err := o.vacuum(ctx, s, now); err != nil {
			return err
		}
		vacuumed = now.UnixMilli()
		vacuumAt = now.Add(o.VacuumEvery)
		x.vacuumedMs = vacuumed
	}

	if o.VacuumEvery > 0 {
		x.noLaterThan(vacuumAt)
	}

	// Measuring lists every file, so a table that only grows is measured whenever its log has doubled.
	measureAt := func() int64 { return usage.Version + max(usage.Commits, measureCommits) }
	if x.shrunk || vacuumed != usage.VacuumedMs || s.Version >= measureAt() {
		justVacuumed := vacuumed != usage.VacuumedMs
		var indexed bool
		usage, indexed, err = vacuum.Survey(ctx, s, now)
		if err != nil {
			return err
		}
		if justVacuumed && indexed {
			if err := admin.VacuumIndex(ctx, s, now); err != nil {
				return err
			}
		}

		usage.VacuumedMs = vacuumed
		if err := vacuum.WriteUsage(ctx, s.Table(), usage); err != nil {
			return err
		}
		x.shrunk = false
	}

	x.withinCommits(measureAt() - s.Version)
	o.report(x.path, s, usage)
	return nil
}

// vacuum deletes the unused files of a table, and the part of its log that is past the retention.
func (o *Options) vacuum(ctx context.Context, s *delta.Snapshot, now time.Time) (err error) {
	t := s.Table()
	options := vacuum.Options{Least: underWay, Now: func() time.Time { return now }}
	_, limited := s.VersionLimit()
	if limited { // Only what no commit mentions is left to do.
		options.Least = vacuum.DefaultRetention
		options.Protect, err = vacuum.InLog(ctx, s, now)
		if err != nil {
			return err
		}
	}

	// A widening or a sort can take long, and commits its new files together at the end.
	if _, isSorted := s.Property(sortorder.Property); isSorted || evolve.HasDeferred(s.Schema()) {
		options.Least = vacuum.DefaultRetention
	}
	plan, err := vacuum.Make(ctx, s, options)
	if err != nil {
		return err
	}

	var files vacuum.Result
	if len(plan.Files) > 0 {
		files, err = vacuum.Execute(ctx, t, plan, options)
		if err != nil {
			return err
		}
	}

	var old delta.CleanupPlan
	if !limited {
		old, err = t.PlanCleanup(ctx, s, now)
		if err != nil {
			return err
		}
	}

	logFiles, err := t.Cleanup(ctx, old)
	if files.Deleted > 0 || logFiles > 0 {
		o.Log.Info("deleted files that no version within the retention needs", "table", t.Path(), "files", files.Deleted,
			"bytes", files.Bytes, "of the log", logFiles, "took", time.Since(now).Round(time.Millisecond))
	}
	return err
}
