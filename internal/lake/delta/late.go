package delta

import (
	"context"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// Deleting the beginning of a log frees its version numbers. Suppose that a writer is frozen just before it writes version 7, and that an
// erasure meanwhile makes version 12 the first one. The write of version 7 then succeeds. Nobody reads that commit, but its statistics may
// have the erased values, so the writer deletes it again.

// slowCommit is the duration from which a commit may have outlasted an erasure. That waits much longer for a writer that does not answer.
const slowCommit = time.Second

// since returns the time that has passed, including that for which the machine was suspended, when its monotonic clock stops.
func (t *Table) since(then time.Time) time.Duration {
	now := t.now()
	return max(now.Sub(then), now.Round(0).Sub(then))
}

// confirmWritten checks that a version which was just written is part of the log, and otherwise deletes it. A slow commit cannot rely on
// confirmBase, because its base may be the late commit of another writer.
//
// The base is the version before it, which was last known to be the newest at baseNewestAt. confirmBase checks that it still exists, since
// a log is deleted oldest first.
func (t *Table) confirmWritten(ctx context.Context, version int64, baseNewestAt, began time.Time) error {
	baseErr := t.confirmBase(ctx, version-1, baseNewestAt)
	if baseErr == nil && t.since(began) < slowCommit {
		return nil
	}

	isLate, err := t.withdrawIfLate(ctx, version)
	if err != nil {
		return fmt.Errorf("%w: %w", objstore.ErrUnknownOutcome, err)
	}
	if isLate { // The outcome is unknown, since the writer may also have been frozen after a write that was in time.
		return fmt.Errorf("%w: version %d expired while it was being written", objstore.ErrUnknownOutcome, version)
	}
	return baseErr
}

// withdrawIfLate deletes a version that was just written if the log begins after it, and reports whether it does.
func (t *Table) withdrawIfLate(ctx context.Context, version int64) (isLate bool, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), confirmTimeout) // A writer that wakes up has usually lost its task.
	defer cancel()

	// The hint is _last_checkpoint. The log can begin after this version only if it has a later checkpoint.
	if h, err := t.readHint(ctx); err == nil && (h == nil || h.Version <= version) { // This usual case needs no listing.
		return false, nil
	}

	first, err := t.firstReadable(ctx)
	if err != nil {
		return false, err
	}
	if first <= version {
		return false, nil
	}

	if err := t.bucket.Delete(ctx, t.key(logDir+versionName(version)+".json")); err != nil {
		return true, fmt.Errorf("delete version %d, which was written after it had expired: %w", version, err)
	}
	return true, nil
}

// firstReadable returns the version of the first checkpoint if commits before it are missing, and otherwise 0.
func (t *Table) firstReadable(ctx context.Context) (int64, error) {
	prefix := t.key(logDir)
	next := int64(0) // The log has all commits below it.
	for info, err := range t.bucket.List(ctx, prefix, "") {
		if err != nil {
			return 0, fmt.Errorf("list the log of %s: %w", t.URL(), err)
		}

		name := strings.TrimPrefix(info.Key, prefix)
		f, ok := parseLogName(name)
		isCheckpoint := ok && (f.kind == checkpointV1 || f.kind == checkpointPart || f.kind == checkpointV2)
		switch {
		case name == versionName(next)+".json":
			next++
		case isCheckpoint && next < f.version:
			return f.version, nil
		case isCheckpoint:
			return 0, nil
		}
	}

	return 0, nil
}
