package erase

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/gold"
)

// The old entries of a Delta log have the smallest and largest values of files, which may be erased ones. So an erasure *cuts* the log: it
// deletes all entries before a checkpoint.

// Cutting a log frees its version numbers, so a commit that was under way can still be stored before its beginning, with erased values in
// its statistics.

// versionDigits is the length of the version with which the name of a file in the log begins.
const versionDigits = 20

// cutLog is a log that an erasure has made begin with the version first.
type cutLog struct {
	lake  objstore.Bucket
	path  string
	first int64
	known *knownFiles
}

// dropLog deletes the log before a version that has a checkpoint, and schedules the search for late commits and uploads.
func (j *job) dropLog(ctx context.Context, first *delta.Snapshot, kept uses) error {
	t := first.Table()
	log := &cutLog{lake: j.lake, path: t.Path(), first: first.Version, known: newKnownFiles(first.Version, kept)}
	plan, err := log.plan(ctx)
	if err != nil {
		return err
	}
	if _, err := t.Cleanup(ctx, plan); err != nil {
		return err
	}

	j.scheduleRechecks(t.URL(), t, log.dropLateWrites) // They replace those of an earlier erasure.
	return nil
}

// plan lists the files before the first version, oldest first, so that an interrupted deletion leaves no gap.
func (l *cutLog) plan(ctx context.Context) (delta.CleanupPlan, error) {
	prefix := l.path + "/" + logFolder
	plan := delta.CleanupPlan{Keep: l.first}
	for info, err := range l.lake.List(ctx, prefix, "") {
		if err != nil {
			return plan, fmt.Errorf("list the log of %s: %w", l.path, err)
		}

		name := strings.TrimPrefix(info.Key, prefix)
		version, err := strconv.ParseInt(name[:min(versionDigits, len(name))], 10, 64)
		if err != nil {
			continue
		}
		if version >= l.first {
			break
		}
		plan.Delete = append(plan.Delete, info.Key)
	}

	return plan, nil
}

// dropLateWrites deletes the commits and data files that were begun before the log was cut, and have arrived since.
func (l *cutLog) dropLateWrites(ctx context.Context, t *delta.Table) error {
	if t.Cached().ErasedVersions().Successor != l.first { // The table may be a backup from before the erasure.
		return nil
	}

	plan, err := l.plan(ctx)
	if err != nil {
		return err
	}
	if _, err := t.Cleanup(ctx, plan); err != nil {
		return err
	}
	if err := gold.DeleteStaleCheckpoint(ctx, t); err != nil {
		return err
	}
	return dropStrays(ctx, t, l.known, l.predates)
}
