package delta

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// These table properties limit the versions that a table keeps.
const (
	// PropVersionsMax is the number of versions to keep. 0 means no limit.
	PropVersionsMax = lakeformat.PropVersionsMax
	// PropVersionsRetention is the number of milliseconds for which a version is kept after it was replaced.
	PropVersionsRetention = lakeformat.PropVersionsRetention
)

// MinVersionAge is how long a version stays readable after it was replaced, whatever the limit is. Queries and writers rely on it.
const MinVersionAge = 30 * time.Minute

// VersionLimit says which versions of a table expire. The age of a version is the time since the next one was committed.
type VersionLimit struct {
	// Max is the number of versions to keep, and MaxAge the age at which a version expires in any case. 0 means no limit.
	Max    int64
	MaxAge time.Duration
	// MinAge overrides both: younger versions never expire.
	MinAge time.Duration
}

// VersionLimit returns the limit in the table's properties. ok is false if there is none, or if the table's log must not be cleaned up.
func (s *Snapshot) VersionLimit() (limit VersionLimit, ok bool) {
	limit = VersionLimit{
		Max:    max(s.intProperty(PropVersionsMax, 0), 0),
		MaxAge: s.retention(PropDeletedFileRetention, defaultDeletedFileRetention),
		MinAge: MinVersionAge,
	}

	ms := s.intProperty(PropVersionsRetention, 0)
	if ms > 0 && ms < limit.MaxAge.Milliseconds() {
		limit.MaxAge = time.Duration(ms) * time.Millisecond
	}
	if (limit.Max == 0 && ms <= 0) || s.keepsLog() {
		return VersionLimit{MinAge: MinVersionAge}, false
	}
	return limit, true
}

// FileRetention returns the limits after which the files that a commit has replaced may be deleted, whether or not versions expire.
func (s *Snapshot) FileRetention() VersionLimit {
	if limit, ok := s.VersionLimit(); ok {
		return limit
	}
	return VersionLimit{MaxAge: s.retention(PropDeletedFileRetention, defaultDeletedFileRetention), MinAge: MinVersionAge}
}

// KeptFor returns how long a replaced version is kept in a table that commits at an interval. MaxAge must be set.
func (l VersionLimit) KeptFor(interval time.Duration) time.Duration {
	kept := l.MaxAge
	if l.Max > 0 && interval < l.MaxAge/time.Duration(l.Max) {
		kept = interval * time.Duration(l.Max)
	}
	return max(kept, l.MinAge)
}

func (s *Snapshot) keepsLog() bool {
	v, _ := s.Property(PropEnableLogCleanup)
	return strings.EqualFold(v, "false")
}

// PlanExpiry is like PlanCleanup for a VersionLimit: the log will begin with the newest checkpoint that the limit allows. If the table
// commits so rarely that versions would outlive MaxAge by more than an eighth, PlanExpiry writes a checkpoint for that purpose.
//
// next is the time at which more versions will expire without further commits, or zero if none will.
func (t *Table) PlanExpiry(ctx context.Context, s *Snapshot, limit VersionLimit, now time.Time) (
	plan CleanupPlan, next time.Time, err error,
) {
	if s.keepsLog() {
		return CleanupPlan{Keep: -1}, next, nil
	}

	maxAge := max(limit.MaxAge, limit.MinAge)
	allowed := func(version int64, committed time.Time) bool {
		age := now.Sub(committed)
		surplus := limit.Max > 0 && s.Version-version+1 >= limit.Max
		if surplus && age < limit.MinAge && next.IsZero() {
			next = committed.Add(limit.MinAge)
		}
		return (surplus && age >= limit.MinAge) || (limit.MaxAge > 0 && age >= maxAge)
	}

	plan, err = t.planCleanup(ctx, s, now, now.Add(-limit.MinAge), allowed)
	if err != nil || limit.MaxAge <= 0 {
		return plan, next, err
	}

	oldest := plan.Keep
	if oldest < 0 {
		oldest, err = t.oldestInLog(ctx, s.Version)
		if err != nil {
			return plan, next, err
		}
	}

	replaced, found, err := t.statLog(ctx, oldest+1, ".json")
	if err != nil || !found || oldest >= s.Version {
		return plan, next, err
	}

	due := replaced.ModTime.Add(maxAge + maxAge/8)
	if !due.After(now) {
		if err := t.checkpointAsOf(ctx, oldest+1, s.Version, now.Add(-maxAge)); err != nil {
			return plan, next, err
		}
		due = now.Add(maxAge / 8)
		plan, err = t.planCleanup(ctx, s, now, now.Add(-limit.MinAge), allowed)
	}

	if next.IsZero() || due.Before(next) {
		next = due
	}
	return plan, next, err
}

// checkpointAsOf writes a checkpoint of the last version between first and last that was committed by a time. first is known to be.
func (t *Table) checkpointAsOf(ctx context.Context, first, last int64, at time.Time) error {
	younger, err := bisect(first, last+1, func(version int64) (bool, error) {
		info, found, err := t.statLog(ctx, version, ".json")
		return found && info.ModTime.After(at), err
	})
	if err != nil {
		return err
	}

	s, err := t.SnapshotAt(ctx, younger-1)
	if err != nil {
		return err
	}
	_, err = t.Checkpoint(ctx, s, CheckpointOptions{Brief: true})
	return err
}

// OldestVersion returns the oldest version that the log of s can still reconstruct.
func (s *Snapshot) OldestVersion(ctx context.Context) (int64, error) {
	return s.table.oldestInLog(ctx, s.Version)
}

// expiredUntil returns the time, in Unix milliseconds, up to which the tombstones of a table with a limited number of versions belong
// to expired commits. It returns 0 for other tables, and if the time cannot be read, since a tombstone too many does no harm.
func (t *Table) expiredUntil(ctx context.Context, s *Snapshot) int64 {
	if limit, _ := s.VersionLimit(); limit.Max == 0 {
		return 0
	}

	prefix := t.key(logDir)
	for info, err := range t.bucket.List(ctx, prefix, "") {
		if err != nil {
			return 0
		}
		f, ok := parseLogName(strings.TrimPrefix(info.Key, prefix))
		if !ok || f.kind != commitFile {
			continue
		}

		a, err := t.readCommit(ctx, &parser{}, f.version)
		if err != nil || a.CommitInfo == nil {
			return 0
		}
		before := a.CommitInfo.Timestamp
		for _, r := range a.Removes { // Other writers date them before their commit.
			before = min(before, r.DeletionTimestamp)
		}
		return before - 1
	}

	return 0
}

const (
	// staleAfter is the time after which a writer no longer assumes that the version after its base is too young to have expired.
	staleAfter = time.Minute
	// confirmTimeout limits the check that follows the commit of such a writer.
	confirmTimeout = 30 * time.Second
)

// newestAt returns the last time at which a version was known to be the newest one, or zero.
func (t *Table) newestAt(version int64) time.Time {
	if c := t.cached.Load(); c != nil && c.Version == version {
		return c.verified
	}
	return time.Time{}
}

// confirmBase checks that the commit which was just written after base is part of the log. A writer that was paused may find a version
// free because it has expired, and nobody reads what it writes there. The log is deleted oldest first, so base is gone in that case.
//
// newestAt is when base was last known to be the newest version. On object storage, the request is saved if that was a moment ago.
func (t *Table) confirmBase(ctx context.Context, base int64, newestAt time.Time) error {
	if t.since(newestAt) < staleAfter && !t.onDisk() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), confirmTimeout)
	defer cancel()

	_, err := t.bucket.Stat(ctx, t.key(logDir+versionName(base)+".json"))
	if err == nil {
		return nil
	}
	if !errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("%w: check that version %d is still in the log: %w", objstore.ErrUnknownOutcome, base, err)
	}
	if h, err := t.readHint(ctx); err == nil && h != nil && h.Version == base { // The log consists of that checkpoint alone.
		return nil
	}
	return fmt.Errorf("%w: version %d expired while the next one was being written", objstore.ErrUnknownOutcome, base)
}
