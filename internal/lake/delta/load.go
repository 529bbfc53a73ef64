package delta

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// load reads a snapshot from scratch: the newest version if target < 0, and target otherwise.
//
// It lists the log from the version in the hint, takes the newest complete checkpoint that can be read, and then the
// commits after it. It works around a bad hint or checkpoint as long as the commits allow it.
func (t *Table) load(ctx context.Context, target int64) (*Snapshot, error) {
	h, err := t.readHint(ctx)
	if err != nil {
		return nil, err
	}

	from := int64(0)
	if h != nil && (target < 0 || h.Version <= target) {
		from = h.Version
	}
	if h != nil && h.Version >= shortLog && from == 0 {
		if s, err := t.loadOld(ctx, target, h.Version); s != nil || err != nil {
			return s, err
		}
	}

	for {
		l, err := t.listFromHint(ctx, from)
		if err != nil {
			return nil, err
		}

		s, err := t.build(ctx, l, target)
		tooNew := target > l.last && l.last >= shortLog && errors.Is(err, ErrVersionNotFound)
		if err == nil || from == 0 || tooNew || ctx.Err() != nil || errors.Is(err, ErrUnsupported) {
			if err == nil && h != nil && s.checkpoint < 0 && h.Version <= s.Version {
				t.log.Warn("_last_checkpoint refers to a checkpoint that does not exist", "table", t.URL(), "checkpoint", h.Version)
			}
			return s, err
		}

		t.log.Warn("cannot read the table from the checkpoint in _last_checkpoint; listing the whole log",
			"table", t.URL(), "checkpoint", from, "error", err)
		from = 0
	}
}

// build returns the snapshot for a listing.
func (t *Table) build(ctx context.Context, l *logListing, target int64) (*Snapshot, error) {
	if l.last < 0 && len(l.checkpoints) == 0 {
		return nil, t.notATable(ctx, l)
	}
	newest := l.last
	if len(l.checkpoints) > 0 {
		newest = max(newest, l.checkpoints[0].version)
	}

	if target > newest {
		// The listing may lag behind, so look for the commit itself.
		if _, err := t.bucket.Stat(ctx, t.key(logDir+versionName(target)+".json")); err != nil {
			return nil, fmt.Errorf("version %d of %s: %w: the newest is %d", target, t.URL(), ErrVersionNotFound, newest)
		}
	}

	var firstErr error
	for _, c := range l.checkpoints {
		if target >= 0 && c.version > target {
			continue
		}

		r := newReplay(t, nil)
		err := t.readCheckpoint(ctx, r, c)
		if err == nil {
			r.s.Version, r.s.checkpoint = c.version, c.version
			r.s.Timestamp = c.files[0].info.ModTime
			var base *Snapshot
			base, err = t.replayCommits(ctx, l, r, target)
			if err == nil {
				return base, nil
			}
		}

		if ctx.Err() != nil || errors.Is(err, ErrUnsupported) || errors.Is(err, objstore.ErrPermission) {
			return nil, err
		}
		if firstErr == nil {
			firstErr = err
		}
		t.log.Warn("a checkpoint can't be used, trying an older one", "table", t.URL(), "version", c.version, "error", err)
	}

	if l.from > 0 {
		if firstErr == nil {
			firstErr = fmt.Errorf("no complete checkpoint of version %d or newer", l.from)
		}
		return nil, firstErr
	}

	if l.first > 0 || l.first < 0 {
		if firstErr != nil {
			return nil, firstErr
		}
		if target >= 0 && target < l.oldest() {
			return nil, t.expired(target, l.oldest())
		}
		if target >= 0 {
			return nil, fmt.Errorf("version %d of %s: %w: it is older than the oldest version in the log", target, t.URL(), ErrVersionNotFound)
		}

		what := "there is no checkpoint"
		if len(l.incomplete) > 0 {
			c := l.incomplete[0]
			what = fmt.Sprintf("the %d-part checkpoint %d has only %d of its parts", c.files[0].parts, c.version, len(c.files))
		}
		return nil, fmt.Errorf("open delta table %s: %w: its oldest commit is %d and %s", t.URL(), ErrGap, l.first, what)
	}

	base, err := t.replayCommits(ctx, l, newReplay(t, nil), target)
	if err != nil && firstErr != nil {
		return nil, fmt.Errorf("%w (and without the checkpoint: %w)", firstErr, err)
	}
	return base, err
}

// notATable returns the reason why there is no table.
func (t *Table) notATable(ctx context.Context, l *logListing) error {
	if l.from > 0 {
		return fmt.Errorf("no log from version %d on", l.from)
	}
	if t.path != "" {
		if _, err := t.bucket.Stat(ctx, t.path); err == nil {
			return fmt.Errorf("%s: %w: it is a file, not a directory", t.URL(), ErrNotTable)
		}
	}
	if l.others > 0 {
		return fmt.Errorf("%s: %w: its _delta_log has no commit and no complete checkpoint", t.URL(), ErrNotTable)
	}

	for _, err := range t.bucket.List(SkimLogs(ctx), t.key(""), "") {
		if err != nil {
			return fmt.Errorf("open delta table %s: %w", t.URL(), err)
		}
		return fmt.Errorf("%s: %w: the directory has no _delta_log", t.URL(), ErrNotTable)
	}

	return fmt.Errorf("%s: %w: the location is empty or does not exist", t.URL(), ErrNotTable)
}

// segment is a part of the log to read: a commit, or a compaction of several.
type segment struct {
	first, last int64
	compacted   bool
	at          time.Time
	name        string
}

// minCompacted is the number of commits that a compaction must cover to be read instead of them.
const minCompacted = 4

// plan returns the segments for the commits after version base.
func (l *logListing) plan(base, target int64) []segment {
	last := l.last
	if target >= 0 {
		last = target
	}

	var out []segment
	for v := base + 1; v <= last; {
		seg := segment{first: v, last: v, name: versionName(v) + ".json"}
		if info, ok := l.commits[v]; ok {
			seg.at = info.ModTime
		}

		for _, c := range l.compacted {
			if c.version == v && c.last <= last && c.last >= v+minCompacted-1 && c.last > seg.last {
				seg = segment{
					first:     v,
					last:      c.last,
					compacted: true,
					name:      versionName(v) + "." + versionName(c.last) + ".compacted.json",
				}
				if info, ok := l.commits[c.last]; ok {
					seg.at = info.ModTime
				}
			}
		}

		out = append(out, seg)
		v = seg.last + 1
	}

	return out
}

// replayCommits adds the commits after those in r, up to target or to the newest one.
func (t *Table) replayCommits(ctx context.Context, l *logListing, r *replay, target int64) (*Snapshot, error) {
	segs := l.plan(r.s.Version, target)
	for seg, res := range t.readSegments(ctx, segs) {
		if res.err != nil {
			return nil, t.segmentError(l, seg, res.err)
		}

		if seg.compacted {
			r.apply(res.actions[0])
			r.s.Version, r.s.Timestamp = seg.last, seg.at
			if len(res.actions) > 1 { // the last commit itself, for its commitInfo
				r.commit(seg.last, &Actions{CommitInfo: res.actions[1].CommitInfo, sum: res.actions[1].sum}, seg.at)
			}
			continue
		}

		for i, a := range res.actions { // several if a compaction was not trusted
			r.commit(seg.first+int64(i), a, seg.at)
			if !l.partial && seg.last > l.last-keepRecent {
				t.remember(seg.first+int64(i), a)
			}
		}
	}

	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("read delta table %s: %w", t.URL(), err)
	}
	if r.s.Version < 0 {
		return nil, fmt.Errorf("open delta table %s: %w: commit 0 is missing", t.URL(), ErrGap)
	}
	if r.s.Version == r.s.checkpoint {
		if err := t.timeOfCheckpoint(ctx, l, r); err != nil {
			return nil, err
		}
	}

	s, err := r.done(nil)
	if err != nil || target >= 0 {
		return s, err
	}

	// The listing may miss the newest commits if the store lists with a delay.
	return t.forward(ctx, s, run{}, false)
}

// timeOfCheckpoint sets the time of a snapshot that was read from a checkpoint alone to that of its commit, since the
// next in-commit timestamp must be later.
func (t *Table) timeOfCheckpoint(ctx context.Context, l *logListing, r *replay) error {
	s := r.s
	if info, ok := l.commits[s.Version]; ok {
		s.Timestamp = info.ModTime
	}
	if !s.PropertyIs(PropEnableICT) {
		return nil
	}

	var p parser
	a, err := t.readCommit(ctx, &p, s.Version)
	if err == nil {
		r.commit(s.Version, &Actions{CommitInfo: a.CommitInfo, sum: a.sum}, s.Timestamp)
		return nil
	}

	var damaged *CorruptError
	if !errors.Is(err, objstore.ErrNotFound) && !errors.As(err, &damaged) {
		return err
	}

	// The checkpoint is valid even if its commit is missing or damaged.
	if sum, err := t.ReadChecksum(ctx, s.Version); err == nil && sum.InCommitTimestamp != nil {
		s.ict, s.Timestamp = *sum.InCommitTimestamp, timeOfMs(*sum.InCommitTimestamp)
	}
	return nil
}

func (t *Table) segmentError(l *logListing, seg *segment, err error) error {
	if errors.Is(err, objstore.ErrNotFound) {
		if seg.first < l.last {
			return fmt.Errorf("read delta table %s: %w: commit %d is missing, and there are commits up to %d", t.URL(), ErrGap,
				seg.first, l.last)
		}
		return fmt.Errorf("version %d of %s: %w", seg.first, t.URL(), ErrVersionNotFound)
	}
	return err
}

// catchUp reads many commits after s. ErrGap and ErrVersionNotFound mean that some of them are missing, so that s
// cannot be continued.
func (t *Table) catchUp(ctx context.Context, s *Snapshot) (*Snapshot, error) {
	l, err := t.listTail(ctx, s.Version)
	if err != nil {
		return nil, err
	}

	r := newReplay(t, s)
	for seg, res := range t.readSegments(ctx, l.plan(s.Version, -1)) {
		if res.err != nil {
			return nil, t.segmentError(l, seg, res.err)
		}
		if seg.compacted {
			r.apply(res.actions[0])
			last := res.actions[len(res.actions)-1]
			r.commit(seg.last, &Actions{CommitInfo: last.CommitInfo, sum: last.sum}, seg.at)
			continue
		}

		for i, a := range res.actions {
			r.commit(seg.first+int64(i), a, seg.at)
			t.remember(seg.first+int64(i), a)
		}
	}

	return r.done(s)
}
