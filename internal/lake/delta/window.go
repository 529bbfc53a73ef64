package delta

// This file finds the part of a long log that a reader needs, at a cost that does not depend on the length of the log. Object storage
// lists from a start key. A local disk would read the whole directory for that, so there the files are looked up by name.

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
)

const (
	// shortLog is the version up to which a log is simply listed as a whole, which finds every kind of checkpoint and every gap.
	shortLog = 1000
	// window is the number of versions that are examined at a time. It is a little more than the usual interval of checkpoints.
	window = 128
	// widestWindow is how far a checkpoint is searched for before the whole log is listed.
	widestWindow = 64 * window
)

func (t *Table) onDisk() bool { return strings.HasPrefix(t.bucket.URL(), "file:") }

// listTail returns the log from a version to its end. On a local disk it omits compactions, and checkpoints without the classic name.
func (t *Table) listTail(ctx context.Context, from int64) (*logListing, error) {
	if from < shortLog || !t.onDisk() {
		return t.list(ctx, from)
	}

	l := newListing(from)
	for v := from; ; v++ {
		found, err := t.lookUp(ctx, l, v)
		if err != nil {
			return nil, err
		}
		if found {
			continue
		}

		continues, err := t.hasCommitAfter(ctx, v)
		if err != nil {
			return nil, err
		}
		if !continues && v > from {
			slices.Reverse(l.checkpoints)
			return l, nil
		}

		// Either a writer has just added commits, or the log has a gap, which only a listing can describe.
		found, err = t.lookUp(ctx, l, v)
		if err != nil {
			return nil, err
		}
		if !found {
			return t.list(ctx, from)
		}
	}
}

// listRange returns the versions from first to last of the log, with the omissions of listTail.
func (t *Table) listRange(ctx context.Context, first, last int64) (*logListing, error) {
	if !t.onDisk() {
		return t.listBetween(ctx, first, last, false)
	}
	l := newListing(first)
	l.partial = true

	for v := first; v <= last; v++ {
		if _, err := t.lookUp(ctx, l, v); err != nil {
			return nil, err
		}
	}

	slices.Reverse(l.checkpoints)
	return l, nil
}

// lookUp appends the commit of a version and its classic checkpoint to a listing, and reports whether the commit exists.
func (t *Table) lookUp(ctx context.Context, l *logListing, version int64) (bool, error) {
	commit, found, err := t.statLog(ctx, version, ".json")
	if err != nil || !found {
		return false, err
	}
	l.commits[version] = commit
	l.last = version
	if l.first < 0 {
		l.first = version
	}

	info, found, err := t.statLog(ctx, version, ".checkpoint.parquet")
	if found && info.Size > 0 {
		l.checkpoints = append(l.checkpoints, checkpointSet{version, []logFile{{kind: checkpointV1, version: version, info: info}}})
	}
	return true, err
}

// statLog describes the file of the log that has a version and a suffix.
func (t *Table) statLog(ctx context.Context, version int64, suffix string) (info objstore.Info, found bool, err error) {
	info, err = t.bucket.Stat(ctx, t.key(logDir+versionName(version)+suffix))
	if errors.Is(err, objstore.ErrNotFound) {
		return info, false, nil
	}
	if err != nil {
		return info, false, fmt.Errorf("read the log of %s: %w", t.URL(), err)
	}
	return info, true, nil
}

// hasCommitAfter reports whether the log continues after a missing commit. A writer must not take such a gap for the end of the log. It
// tries each version of the next window, and then ever more distant ones.
func (t *Table) hasCommitAfter(ctx context.Context, missing int64) (bool, error) {
	for distance := int64(1); distance < 1<<24 && missing < math.MaxInt64-distance; distance += 1 + distance/window*window/4 {
		if _, found, err := t.statLog(ctx, missing+distance, ".json"); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// listFromHint returns the log from the checkpoint that the hint names.
func (t *Table) listFromHint(ctx context.Context, version int64) (*logListing, error) {
	if version >= shortLog && t.onDisk() {
		l, err := t.listTail(ctx, version)
		if err != nil || len(l.checkpoints) > 0 {
			return l, err
		}
	}
	return t.list(ctx, version)
}

// loadOld reads a version before the newest checkpoint of a long log. It returns nil without an error if only a listing of the whole log
// can tell how to read it.
func (t *Table) loadOld(ctx context.Context, target, newest int64) (*Snapshot, error) {
	for span := int64(window); span <= widestWindow; span *= 8 {
		l, err := t.listRange(ctx, max(target-span, 0), target)
		if err != nil {
			return nil, err
		}

		if len(l.checkpoints) > 0 || l.first == 0 {
			s, err := t.build(ctx, l, target)
			if err == nil || ctx.Err() != nil || errors.Is(err, ErrUnsupported) {
				return s, err
			}
			break
		}

		if l.first != l.from { // The log begins in this window, or after it.
			oldest, err := t.oldestInLog(ctx, newest)
			if err != nil {
				return nil, err
			}
			if target < oldest {
				return nil, t.expired(target, oldest)
			}
			break
		}
	}

	return nil, nil
}

// oldestInLog returns the oldest version that the log can reconstruct: 0, or that of its oldest checkpoint.
func (t *Table) oldestInLog(ctx context.Context, newest int64) (int64, error) {
	if _, found, err := t.statLog(ctx, 0, ".json"); found || err != nil {
		return 0, err
	}

	if newest >= shortLog {
		// A cleanup deletes the oldest commits first, so the remaining ones are consecutive.
		first, err := bisect(0, newest, func(v int64) (bool, error) {
			_, found, err := t.statLog(ctx, v, ".json")
			return found, err
		})
		if err != nil {
			return 0, err
		}

		for span := int64(window); span <= widestWindow; span *= 8 {
			l, err := t.listRange(ctx, first, min(first+span, newest))
			if err != nil {
				return 0, err
			}
			if len(l.checkpoints) > 0 {
				return l.oldest(), nil
			}
		}
	}

	l, err := t.listLog(ctx, 0, true)
	if err != nil {
		return 0, err
	}
	return l.oldest(), nil
}

// bisect returns the first version after low for which holds is true, given that it is false for low and true for high.
func bisect(low, high int64, holds func(version int64) (bool, error)) (int64, error) {
	for high-low > 1 {
		middle := low + (high-low)/2
		ok, err := holds(middle)
		if err != nil {
			return 0, err
		}

		if ok {
			high = middle
		} else {
			low = middle
		}
	}

	return high, nil
}
