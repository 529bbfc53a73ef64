package erase

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
)

// The old entries of a Delta log have the smallest and largest values of files, which may be erased ones. So an erasure *cuts* the log: it
// deletes all entries before a checkpoint.

// Cutting a log frees its version numbers, so a commit that was under way can still be stored before its beginning, with erased values in
// its statistics. A writer that learns of this deletes the commit. One that has died or given up on its request cannot, so the Eraser
// looks again after 2 s, 4 s, 8 s and so on.
const (
	firstRecheck, lastRecheck = 2 * time.Second, 24 * time.Hour
	recheckTimeout            = time.Minute
)

// versionDigits is the length of the version with which the name of a file in the log begins.
const versionDigits = 20

// cutLog is a log that an erasure has made begin with the version first.
type cutLog struct {
	lake          store.Bucket
	path, tableID string
	first         int64
	cutAt, due    time.Time
}

// dropLog deletes the log before a version that has a checkpoint, and schedules the search for late commits.
func (j *job) dropLog(ctx context.Context, first *delta.Snapshot) error {
	t := first.Table()
	log := &cutLog{lake: j.lake, path: t.Path(), tableID: first.Metadata.ID, first: first.Version}
	plan, err := log.plan(ctx)
	if err != nil {
		return err
	}
	if _, err := t.Cleanup(ctx, plan); err != nil {
		return err
	}

	log.cutAt = time.Now()
	log.due = log.cutAt.Add(firstRecheck)
	j.cutLogs[t.URL()] = log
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

// recheckLogs deletes the late commits in the logs that are due, and returns the time until it must be called again.
func (e *Eraser) recheckLogs(ctx context.Context) time.Duration {
	pause := lastRecheck
	for url, log := range e.cutLogs {
		if time.Until(log.due) <= 0 {
			if err := log.dropLateCommits(ctx); err != nil && ctx.Err() == nil {
				e.Log.Warn("cannot check for commits that have arrived after an erasure", "table", log.path, "error", err)
			}
			log.due = time.Now().Add(time.Since(log.cutAt))
		}

		if log.due.Sub(log.cutAt) > lastRecheck {
			delete(e.cutLogs, url)
		}
		pause = min(pause, time.Until(log.due))
	}

	return pause
}

func (l *cutLog) dropLateCommits(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()

	plan, err := l.plan(ctx)
	if err != nil {
		return err
	}
	if len(plan.Delete) == 0 {
		return nil
	}

	// The files may also belong to a new table at that path, or to a backup from before the erasure.
	t, err := delta.Open(ctx, l.lake, l.path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	if err != nil {
		return err
	}
	if s := t.Cached(); s.Metadata.ID != l.tableID || s.ErasedVersions().Successor != l.first {
		return nil
	}

	_, err = t.Cleanup(ctx, plan)
	return err
}
