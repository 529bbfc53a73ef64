package delta

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// CleanupPlan lists the files of the log that are no longer needed.
type CleanupPlan struct {
	// Keep is the version of the checkpoint with which the log will begin.
	Keep int64
	// Delete are keys, oldest version first. Each commit is followed by the files that belong to it.
	Delete []string
}

// PlanCleanup returns what the log no longer needs: everything before the newest checkpoint that is older than
// delta.logRetentionDuration, rounded to midnight UTC. That checkpoint, its commit and everything later stay. The
// checkpoint is read first, since an unreadable one is no basis for a clean-up. If there is nothing to do the plan is
// empty.
func (t *Table) PlanCleanup(ctx context.Context, s *Snapshot, now time.Time) (CleanupPlan, error) {
	cutoff := now.Add(-s.retention(PropLogRetention, defaultLogRetention)).UTC().Truncate(24 * time.Hour)
	return t.planCleanup(ctx, s, now, cutoff, func(_ int64, committed time.Time) bool { return committed.Before(cutoff) })
}

// planCleanup plans a log that begins with the newest readable checkpoint that is allowed. Sidecars and compactions that were written
// after cutoff stay in any case.
func (t *Table) planCleanup(ctx context.Context, s *Snapshot, now, cutoff time.Time,
	allowed func(version int64, committed time.Time) bool,
) (CleanupPlan, error) {
	plan := CleanupPlan{Keep: -1}
	if s.keepsLog() {
		return plan, nil
	}

	fail := func(err error) (CleanupPlan, error) {
		return CleanupPlan{Keep: -1}, fmt.Errorf("plan the clean-up of the log of %s: %w", t.URL(), err)
	}
	protected, err := s.protectedBefore()
	if err != nil {
		return fail(err)
	}

	l, err := t.listLog(ctx, 0, true)
	if err != nil {
		return fail(err)
	}

	for _, c := range l.checkpoints {
		info, ok := l.commits[c.version]
		if c.version > s.Version || !ok || !allowed(c.version, info.ModTime) {
			continue
		}

		r := newReplay(t, nil)
		if err := t.readCheckpoint(ctx, r, c); err != nil {
			if ctx.Err() != nil {
				return fail(err)
			}
			t.log.Warn("a checkpoint cannot be read, so the log before it is not deleted", "table", t.URL(), "version", c.version, "error", err)
			continue
		}

		plan.Keep = c.version
		break
	}

	if plan.Keep <= 0 || plan.Keep < protected {
		return CleanupPlan{Keep: -1}, nil
	}
	keep, err := t.liveSidecars(ctx, l, plan.Keep)
	if err != nil {
		return fail(err)
	}

	prefix := t.key(logDir)
	for info, err := range t.bucket.List(ctx, prefix, "") {
		if err != nil {
			return fail(err)
		}

		name := strings.TrimPrefix(info.Key, prefix)
		if side, ok := strings.CutPrefix(name, "_sidecars/"); ok {
			// The sidecars of a checkpoint that is being written are not referred to yet, so they get a day of grace.
			if !keep[side] && now.Sub(info.ModTime) > 24*time.Hour && info.ModTime.Before(cutoff) {
				plan.Delete = append(plan.Delete, info.Key)
			}
			continue
		}

		f, ok := parseLogName(name)
		if !ok {
			continue
		}

		switch {
		case f.kind == compactedFile:
			// A compaction that starts at or before the checkpoint is useless.
			ok = f.version <= plan.Keep && info.ModTime.Before(cutoff)
		default:
			ok = f.version < plan.Keep
		}

		if ok {
			plan.Delete = append(plan.Delete, info.Key)
		}
	}

	return plan, nil
}

// protectedBefore returns the version before which commits may only be deleted all at once, together with the
// checkpoints that protect them, or 0. Their protocol is one that readers of the newest version need not support
// (PROTOCOL.md, "Checkpoint Protection").
func (s *Snapshot) protectedBefore() (int64, error) {
	v, ok := s.Property(PropProtectedBefore)
	if !ok || !s.Protocol.Has(FeatureCheckpointProtection) {
		return 0, nil
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("property %s is %q, not a version", PropProtectedBefore, v)
	}
	return n, nil
}

// liveSidecars returns the sidecars of the checkpoints that stay.
func (t *Table) liveSidecars(ctx context.Context, l *logListing, from int64) (map[string]bool, error) {
	keep := map[string]bool{}
	for _, c := range l.checkpoints {
		if c.version < from {
			continue
		}

		for _, f := range c.files {
			var side []*Sidecar
			collect := func(a *Actions) error { side = append(side, a.Sidecars...); return nil }

			if strings.HasSuffix(f.info.Key, ".json") {
				data, err := t.bucket.Get(ctx, f.info.Key)
				if err != nil {
					return nil, err
				}

				var p parser
				a, err := p.commit(data)
				if err != nil {
					return nil, err
				}
				_ = collect(a)
			} else if err := t.readParquetActions(ctx, f.info, collect); err != nil {
				return nil, err
			}

			for _, s := range side {
				keep[s.Path[strings.LastIndexByte(s.Path, '/')+1:]] = true
			}
		}
	}

	return keep, nil
}

// Cleanup executes a plan, oldest files first, so that an interrupted clean-up leaves a log without gaps.
func (t *Table) Cleanup(ctx context.Context, plan CleanupPlan) (deleted int, err error) {
	for _, key := range plan.Delete {
		if err := t.bucket.Delete(ctx, key); err != nil {
			return deleted, fmt.Errorf("clean up the log of %s: %w", t.URL(), err)
		}
		deleted++
	}
	return deleted, nil
}
