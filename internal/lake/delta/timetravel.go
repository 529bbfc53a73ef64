package delta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"sort"
	"strconv"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// Commits iterates over the commits from version from to version to (to < 0: to the newest), oldest first, and reads
// ahead. A missing version ends it with an error that wraps ErrVersionNotFound.
func (t *Table) Commits(ctx context.Context, from, to int64) iter.Seq2[CommitEntry, error] {
	return func(yield func(CommitEntry, error) bool) {
		if from >= 0 && to >= from && to-from < keepRecent {
			t.few(ctx, from, to, yield)
			return
		}
		l, err := t.listCommits(ctx, max(from, 0), to)
		if err != nil {
			yield(CommitEntry{}, err)
			return
		}

		last := to
		if last < 0 {
			last = l.last
			if last < from {
				return
			}
		}

		l.compacted = nil // each commit by itself
		for seg, res := range t.readSegments(ctx, l.plan(max(from, 0)-1, last)) {
			if res.err != nil {
				if errors.Is(res.err, objstore.ErrNotFound) {
					res.err = fmt.Errorf("version %d of %s: %w", seg.first, t.URL(), ErrVersionNotFound)
				}
				yield(CommitEntry{}, res.err)
				return
			}

			a := res.actions[0]
			e := CommitEntry{Version: seg.first, Timestamp: seg.at, Actions: a}

			if ci := a.CommitInfo; ci != nil {
				switch {
				case ci.InCommitTimestamp != nil:
					e.Timestamp = timeOfMs(*ci.InCommitTimestamp)
				case e.Timestamp.IsZero() && ci.Timestamp != 0:
					e.Timestamp = timeOfMs(ci.Timestamp)
				}
			}

			if !yield(e, nil) {
				return
			}
		}
	}
}

// listCommits returns a listing that contains the commits from version from to version to (to < 0: to the newest).
func (t *Table) listCommits(ctx context.Context, from, to int64) (*logListing, error) {
	if to < 0 {
		return t.listTail(ctx, from)
	}
	return t.listRange(ctx, from, to)
}

// few yields a few commits without listing the log, and recent ones from memory. That is how a follower reads a table
// with a commit every second.
func (t *Table) few(ctx context.Context, from, to int64, yield func(CommitEntry, error) bool) {
	var p parser
	for v := from; v <= to; v++ {
		a := t.remembered(v)
		if a == nil {
			var err error
			a, err = t.readCommit(ctx, &p, v)
			if err != nil {
				if errors.Is(err, objstore.ErrNotFound) {
					err = fmt.Errorf("version %d of %s: %w", v, t.URL(), ErrVersionNotFound)
				}
				yield(CommitEntry{}, err)
				return
			}
		}

		e := CommitEntry{Version: v, Actions: a}
		if ci := a.CommitInfo; ci != nil && ci.InCommitTimestamp != nil {
			e.Timestamp = timeOfMs(*ci.InCommitTimestamp)
		} else if ci != nil && ci.Timestamp != 0 {
			e.Timestamp = timeOfMs(ci.Timestamp)
		}
		if !yield(e, nil) {
			return
		}
	}
}

// HistoryEntry is a commit as DESCRIBE HISTORY shows it.
type HistoryEntry struct {
	Version int64
	// Timestamp is the time that VersionAsOf uses: the in-commit timestamp, or else the time of the commit's file.
	Timestamp time.Time
	Info      *CommitInfo // nil if the commit has none
	// Adds, Removes and CDC are numbers of file actions. Rows is the number of rows in added files according to their
	// statistics, without files that only got another deletion vector.
	Adds, Removes, CDC int
	Rows               int64
	Txns               []*Txn
}

// History returns the newest limit commits that the log still has, newest first. If limit <= 0 it returns all.
func (t *Table) History(ctx context.Context, limit int) ([]HistoryEntry, error) {
	l, err := t.listNewest(ctx, limit)
	if err != nil {
		return nil, err
	}

	if l.last < 0 {
		if len(l.checkpoints) > 0 {
			return nil, nil
		}
		return nil, t.notATable(ctx, l)
	}

	from := l.last
	for from > 0 && (limit <= 0 || l.last-from+1 < int64(limit)) {
		if _, ok := l.commits[from-1]; !ok {
			break
		}
		from--
	}

	since := int64(0) // the first version whose in-commit timestamp counts
	if s, err := t.Snapshot(ctx); err == nil {
		since = s.ictSince()
	}
	files := map[int64]time.Time{}
	for _, c := range monotone(l.times()) {
		files[c.version] = c.at
	}

	var out []HistoryEntry
	for e, err := range t.remainingCommits(ctx, from, l.last) {
		if err != nil {
			return nil, err
		}
		if at := files[e.Version]; !at.IsZero() && (e.Version < since || e.CommitInfo == nil || e.CommitInfo.InCommitTimestamp == nil) {
			e.Timestamp = at
		}

		h := HistoryEntry{
			Version:   e.Version,
			Timestamp: e.Timestamp,
			Info:      e.CommitInfo,
			Adds:      len(e.Adds),
			Removes:   len(e.Removes),
			CDC:       len(e.CDC),
			Txns:      e.Txns,
		}

		for _, a := range e.Adds {
			if n, ok := a.NumRecords(); ok && a.DeletionVector == nil {
				h.Rows += n
			}
		}

		out = append(out, h)
	}

	slices.Reverse(out)
	return out, nil
}

// listNewest returns a listing that contains the newest n commits, or all if n <= 0. It begins a window earlier, since the time of a
// commit may depend on those before it (see monotone).
func (t *Table) listNewest(ctx context.Context, n int) (*logListing, error) {
	h, err := t.readHint(ctx)
	if err != nil {
		return nil, err
	}

	if h != nil && h.Version >= shortLog && n > 0 && int64(n) < h.Version-window {
		l, err := t.listTail(ctx, h.Version-int64(n)-window)
		if err != nil || l.last >= h.Version {
			return l, err
		}
	}

	return t.list(ctx, 0)
}

// remainingCommits is like Commits, but skips the commits that a cleanup deletes in the meantime.
func (t *Table) remainingCommits(ctx context.Context, from, to int64) iter.Seq2[CommitEntry, error] {
	return func(yield func(CommitEntry, error) bool) {
		for next := from; next <= to; next++ {
			for e, err := range t.Commits(ctx, next, to) {
				if errors.Is(err, ErrVersionNotFound) {
					break
				}
				if !yield(e, err) || err != nil {
					return
				}
				next++
			}
		}
	}
}

// ictSince returns the first version whose in-commit timestamp counts: 0 if the table always had them, and
// math.MaxInt64 if it has none.
func (s *Snapshot) ictSince() int64 {
	if !s.PropertyIs(PropEnableICT) {
		return math.MaxInt64
	}
	if v, err := strconv.ParseInt(s.Metadata.Configuration[PropICTEnablementVersion], 10, 64); err == nil {
		return v
	}
	return 0
}

// commitTime is the time of a version for time travel.
type commitTime struct {
	version int64
	at      time.Time
}

// VersionAsOf returns the newest version at a given time. It uses in-commit timestamps if the table has them. For
// versions without them it uses the modification times of the commits' files, adjusted to rise: a file that was copied
// later than its successor counts as one millisecond after its predecessor. A time after the newest commit selects the
// newest version, and a time before the oldest readable one is ErrVersionNotFound: an ExpiredError if there were older ones.
//
// In a long log it first narrows the versions down by bisection, and adjusts only the times of their neighbours.
func (t *Table) VersionAsOf(ctx context.Context, at time.Time) (int64, error) {
	newest, err := t.Snapshot(ctx)
	if err != nil {
		return 0, err
	}
	l, err := t.listAround(ctx, newest, at)
	if err != nil {
		return 0, err
	}

	oldest := int64(0)
	switch {
	case l.from == 0 && !l.partial:
		oldest = l.oldest()
	case l.first != l.from: // The log begins in this window, or after it.
		oldest, err = t.oldestInLog(ctx, newest.Version)
		if err != nil {
			return 0, err
		}
	}

	times := slices.DeleteFunc(l.times(), func(c commitTime) bool { return c.version < oldest })
	var version int64
	if newest.PropertyIs(PropEnableICT) {
		version, err = t.versionByICT(ctx, newest, times, at)
	} else {
		version, err = t.pick(monotone(times), at)
	}

	if oldest > 0 && errors.Is(err, ErrVersionNotFound) {
		e := t.expired(-1, oldest)
		e.At = at
		e.OldestAt, _ = t.commitTime(ctx, newest, oldest) // The number is enough if the time cannot be read.
		return 0, e
	}
	return version, err
}

// listAround returns a listing that contains the version that was the newest at a time, unless that has expired.
func (t *Table) listAround(ctx context.Context, newest *Snapshot, at time.Time) (*logListing, error) {
	if newest.Version < shortLog {
		return t.list(ctx, 0)
	}

	// The search is over every window-th version, since the listing covers those in between.
	end := newest.Version/window + 1
	ms, err := strconv.ParseInt(newest.Metadata.Configuration[PropICTEnablementTime], 10, 64)
	since := newest.ictSince()
	byFileTime := since == math.MaxInt64 || (err == nil && at.UnixMilli() < ms)
	isLater := func(step int64) (bool, error) {
		version := step * window
		if hasICT := version >= since; hasICT == byFileTime { // The two kinds of time must not be compared.
			return hasICT, nil
		}
		committed, err := t.commitTime(ctx, newest, version)
		if errors.Is(err, objstore.ErrNotFound) { // It has expired, so it is older than all that remain.
			return false, nil
		}
		return committed.After(at), err
	}

	later, err := bisect(-1, end, isLater)
	if err != nil {
		return nil, err
	}
	return t.listRange(ctx, max(later-2, 0)*window, min(later*window, newest.Version))
}

// commitTime returns the in-commit timestamp of a version if it counts, and otherwise the modification time of its commit.
func (t *Table) commitTime(ctx context.Context, newest *Snapshot, version int64) (time.Time, error) {
	name := logDir + versionName(version) + ".json"
	if version < newest.ictSince() {
		info, err := t.bucket.Stat(ctx, t.key(name))
		if err != nil {
			return time.Time{}, fmt.Errorf("read version %d of %s: %w", version, t.URL(), err)
		}
		return info.ModTime, nil
	}

	a, err := t.readCommit(ctx, &parser{}, version)
	if err != nil {
		return time.Time{}, err
	}
	if a.CommitInfo == nil || a.CommitInfo.InCommitTimestamp == nil {
		return time.Time{}, corrupt(t.URL(), version, name, errors.New("in-commit timestamps are enabled and it has none"))
	}
	return timeOfMs(*a.CommitInfo.InCommitTimestamp), nil
}

// times returns the commits with the modification times of their files.
func (l *logListing) times() []commitTime {
	var out []commitTime
	for v, info := range l.commits {
		out = append(out, commitTime{v, info.ModTime})
	}
	slices.SortFunc(out, func(a, b commitTime) int { return cmp.Compare(a.version, b.version) })
	return out
}

func monotone(times []commitTime) []commitTime {
	for i := 1; i < len(times); i++ {
		if !times[i].at.After(times[i-1].at) {
			times[i].at = times[i-1].at.Add(time.Millisecond)
		}
	}
	return times
}

func (t *Table) pick(times []commitTime, at time.Time) (int64, error) {
	i := sort.Search(len(times), func(i int) bool { return times[i].at.After(at) })
	if i == 0 {
		first := "there is no commit"
		if len(times) > 0 {
			first = fmt.Sprintf("the oldest version that can be read is %d, from %s", times[0].version, times[0].at.UTC().Format(time.RFC3339Nano))
		}
		return 0, fmt.Errorf("%s at %s: %w: %s", t.URL(), at.UTC().Format(time.RFC3339Nano), ErrVersionNotFound, first)
	}
	return times[i-1].version, nil
}

// versionByICT searches the commits with in-commit timestamps, which rise. The others are searched by file time.
func (t *Table) versionByICT(ctx context.Context, s *Snapshot, times []commitTime, at time.Time) (int64, error) {
	from := s.ictSince()
	if from > 0 {
		ms, err := strconv.ParseInt(s.Metadata.Configuration[PropICTEnablementTime], 10, 64)
		if err == nil && at.UnixMilli() < ms {
			n := sort.Search(len(times), func(i int) bool { return times[i].version >= from })
			return t.pick(monotone(times[:n]), at)
		}
	}

	i := sort.Search(len(times), func(i int) bool { return times[i].version >= from })
	times = times[i:]
	var failed error
	n := sort.Search(len(times), func(i int) bool {
		if failed != nil {
			return true
		}
		times[i].at, failed = t.commitTime(ctx, s, times[i].version)
		return times[i].at.After(at)
	})

	if failed != nil {
		return 0, failed
	}
	if n == 0 {
		return t.pick(times[:min(1, len(times))], at)
	}
	return times[n-1].version, nil
}

// SnapshotAsOf returns the table as it was at a time (VersionAsOf).
func (t *Table) SnapshotAsOf(ctx context.Context, at time.Time) (*Snapshot, error) {
	v, err := t.VersionAsOf(ctx, at)
	if err != nil {
		return nil, err
	}
	return t.SnapshotAt(ctx, v)
}
