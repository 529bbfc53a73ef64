package vacuum

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/guard"
)

// expiryBatch is the number of log files that expire together. It limits memory, and the work that an interruption loses.
const expiryBatch = 2000

// Expired is the result of Expire.
type Expired struct {
	// Oldest is the version with which the log now begins. It is set only if LogFiles is positive.
	Oldest int64
	// Files counts data files, deletion vectors, change data files and Iceberg files. LogFiles counts commits and checkpoints.
	Files, LogFiles int
	// Next is the time at which more versions will expire without further commits, or zero if none will.
	Next time.Time
}

// Expire deletes the versions of a table that are beyond a limit: first the files that their commits removed and that no remaining
// version needs, and then the commits. Since the commits go last, the next call completes an interrupted one.
//
// Data files are never selected by their age, so those that a writer has yet to commit are safe. s must be the newest snapshot.
func Expire(ctx context.Context, s *delta.Snapshot, limit delta.VersionLimit, now time.Time) (Expired, error) {
	res, err := expire(ctx, s, limit, now)
	if err != nil {
		return res, fmt.Errorf("expire old versions of %s: %w", s.Table().URL(), err)
	}
	return res, nil
}

func expire(ctx context.Context, s *delta.Snapshot, limit delta.VersionLimit, now time.Time) (res Expired, err error) {
	t := s.Table()
	if err := s.CheckMaintainable(); err != nil {
		return res, err
	}
	plan, next, err := t.PlanExpiry(ctx, s, limit, now)
	res.Next = next
	if err != nil || len(plan.Delete) == 0 {
		return res, err
	}

	res.Oldest = plan.Keep
	kept, err := retainedFrom(ctx, s, plan.Keep, time.Time{})
	if err != nil {
		return res, err
	}

	for batch := range slices.Chunk(plan.Delete, expiryBatch) {
		removed, err := removedBy(ctx, t, batch)
		if err != nil {
			return res, err
		}

		// A RESTORE may have brought files back in the meantime.
		if err := kept.update(ctx); err != nil {
			return res, err
		}
		removed = slices.DeleteFunc(removed, func(key string) bool { return kept.keys[key] })
		if err := deleteAll(ctx, t, removed); err != nil {
			return res, err
		}

		res.Files += len(removed)
		n, err := t.Cleanup(ctx, delta.CleanupPlan{Keep: plan.Keep, Delete: batch})
		res.LogFiles += n
		if err != nil {
			return res, err
		}
	}

	exports, err := expiredForIceberg(ctx, kept, now.Add(-limit.MinAge))
	if err != nil {
		return res, err
	}
	res.Files += len(exports)
	return res, deleteAll(ctx, t, exports)
}

// removedBy returns the keys of the files that the commits among some log files have removed, and of their change data. It leaves out
// files outside the table's directory, which belong to another table.
func removedBy(ctx context.Context, t *delta.Table, logKeys []string) ([]string, error) {
	var mu sync.Mutex
	keys := map[string]bool{}
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(parallel)

	for _, key := range logKeys {
		name, isJSON := strings.CutSuffix(path.Base(key), ".json")
		version, err := strconv.ParseInt(name, 10, 64)
		if !isJSON || err != nil {
			continue
		}

		g.Go(func() error {
			for c, err := range t.Commits(ctx, version, version) {
				_, damaged := errors.AsType[*delta.CorruptError](err)
				if damaged || errors.Is(err, delta.ErrVersionNotFound) {
					return nil // Another node was faster, or the files are left to a vacuum.
				}
				if err != nil {
					return err
				}

				mu.Lock()
				err = addReplaced(keys, t, c.Actions)
				mu.Unlock()
				return err
			}

			return nil
		})
	}

	if err := g.Wait(); err != nil {
		return nil, err
	}
	var own []string
	for key := range keys {
		if strings.HasPrefix(key, folderOf(t)) && !strings.Contains("/"+key, "/_delta_log/") {
			own = append(own, key)
		}
	}

	return own, nil
}

func deleteAll(ctx context.Context, t *delta.Table, keys []string) error {
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(parallel)
	for _, key := range keys {
		g.Go(func() error { return t.Bucket().Delete(ctx, key) })
	}
	return g.Wait()
}

// folderOf returns the prefix of the keys in a table's directory.
func folderOf(t *delta.Table) string {
	if t.Path() == "" {
		return ""
	}
	return t.Path() + "/"
}
