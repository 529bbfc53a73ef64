package delta

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unsafe"

	"sluice.io/sluice/internal/lake/objstore"
)

// lookEvery is how often we check that a log without new commits is still the same, and that a log with new commits
// still has its beginning.
const lookEvery = 10 * time.Second

// sumOf returns a checksum of a commit's bytes, which is never 0.
func sumOf(data []byte) uint64 { return hash64(unsafe.String(unsafe.SliceData(data), len(data))) | 1 }

// Confirm is like Snapshot, for callers that start or start again. It always asks the store whether the table is still
// the same, and returns ErrReplaced if not.
func (t *Table) Confirm(ctx context.Context) (*Snapshot, error) {
	t.compared.Store(0)
	return t.Snapshot(ctx)
}

// DropDelay is the least time between the commit that sets PropHistoryDropped and the deletion of the log before it.
const DropDelay = 250 * time.Millisecond

// Doubt makes the next Snapshot notice it if the table's history was dropped. Otherwise a reader that has missed the deleted commits takes
// its version for the newest one for some seconds. That costs one more request, at most once in DropDelay.
func (t *Table) Doubt() {
	if last := t.compared.Load(); t.now().UnixNano()-last >= int64(DropDelay) {
		t.compared.CompareAndSwap(last, 0)
	}
}

// stands reports whether the log still has what s was read from: its newest commit, byte by byte, and its beginning. A
// folder may be deleted, moved, or filled with an older copy or another table at any time, and nobody reads a version
// that is written after a gap.
func (t *Table) stands(ctx context.Context, s *Snapshot) (bool, error) {
	if _, same, err := t.has(ctx, s); !same || err != nil {
		return false, err
	}
	now := t.now()
	if last := t.rooted.Load(); last != 0 && now.UnixNano()-last < int64(lookEvery) {
		return true, nil
	}

	// The newest commit may be all that a deletion has left. Commit 0 is eventually deleted if there are checkpoints;
	// then there is the hint.
	for _, name := range []string{versionName(0) + ".json", "_last_checkpoint"} {
		_, err := t.bucket.Stat(ctx, t.key(logDir+name))
		if errors.Is(err, objstore.ErrNotFound) {
			continue
		}
		if err != nil {
			return false, fmt.Errorf("check the log of %s: %w", t.URL(), err)
		}
		t.rooted.Store(now.UnixNano())
		return true, nil
	}

	// People delete a damaged hint, so any checkpoint also counts as a beginning.
	prefix := t.key(logDir)
	for info, err := range t.bucket.List(ctx, prefix, "") {
		if err != nil {
			return false, fmt.Errorf("list the log of %s: %w", t.URL(), err)
		}
		f, ok := parseLogName(strings.TrimPrefix(info.Key, prefix))
		if ok && info.Size > 0 && (f.kind == checkpointV1 || f.kind == checkpointPart || f.kind == checkpointV2) {
			t.rooted.Store(now.UnixNano())
			return true, nil
		}
	}

	return false, nil
}

// has reports whether the log has a commit with the version of s, and whether it is the one that s was read from.
func (t *Table) has(ctx context.Context, s *Snapshot) (there, same bool, err error) {
	data, err := t.bucket.Get(ctx, t.key(logDir+versionName(s.Version)+".json"))
	if errors.Is(err, objstore.ErrNotFound) {
		return false, false, nil
	}
	if err != nil {
		return false, false, fmt.Errorf("read version %d of %s: %w", s.Version, t.URL(), err)
	}
	return true, s.sum == 0 || s.sum == sumOf(data), nil
}

// newestKnown returns the newest known snapshot, which is base or a later one, after checking that the log still continues
// from it.
func (t *Table) newestKnown(ctx context.Context, base *Snapshot) (*Snapshot, error) {
	newest := base
	if c := t.Cached(); c != nil && c.Version >= base.Version {
		newest = c
	}
	if ok, err := t.stands(ctx, newest); ok || err != nil {
		return newest, err
	}
	return t.reread(ctx, newest)
}

// reread reads a table whose log no longer has what we know of it. If the log was only cleaned up, the table can still
// be used. Otherwise the error is ErrReplaced and says what is there now.
func (t *Table) reread(ctx context.Context, known *Snapshot) (*Snapshot, error) {
	at := t.now()
	t.mu.Lock()
	clear(t.recent) // commits of the old log
	t.mu.Unlock()

	// Uses a separate Table: nothing may enter this one before the log is known to be the same.
	s, err := newTable(t.bucket, t.path, []Option{WithLogger(t.log), WithClock(t.now)}).load(ctx, -1)
	switch {
	case errors.Is(err, ErrNotTable):
		err = fmt.Errorf("%w: the table no longer exists", ErrReplaced)
	case err != nil:
	case s.Metadata.ID != known.Metadata.ID || s.Version < known.Version:
		err = fmt.Errorf("%w: it has id %s and version %d, and had id %s and version %d", ErrReplaced, s.Metadata.ID, s.Version,
			known.Metadata.ID, known.Version)
	default:
		there, same, herr := t.has(ctx, known)
		if herr == nil && (same || !there) {
			c := *s
			c.table = t
			t.compared.Store(at.UnixNano())
			t.publish(&c, at)
			return &c, nil
		}

		if err = herr; err == nil {
			err = fmt.Errorf("%w: version %d is no longer the same commit%s", ErrReplaced, known.Version, t.writerOf(ctx, known.Version))
		}
	}

	t.replaced.Store(errors.Is(err, ErrReplaced))
	return nil, fmt.Errorf("delta table %s: %w", t.URL(), err)
}

// Replaced reports whether a snapshot has failed with ErrReplaced, so that whoever keeps the Table should open its path again.
func (t *Table) Replaced() bool { return t.replaced.Load() }

// writerOf says who replaced a commit, in words that follow a sentence. A writer that checks whether a version is free
// and then writes it overwrites what came in between.
func (t *Table) writerOf(ctx context.Context, version int64) string {
	var p parser
	a, err := t.readCommit(ctx, &p, version)
	if err != nil || a.CommitInfo == nil || a.CommitInfo.EngineInfo == "" || a.CommitInfo.EngineInfo == EngineInfo {
		return ""
	}
	return fmt.Sprintf(": it was overwritten by %s, which does not commit safely to this storage. Let it write only while no other writer "+
		"is running", a.CommitInfo.EngineInfo)
}

// still returns ErrReplaced unless the log still has what s was read from.
func (t *Table) still(ctx context.Context, s *Snapshot) error {
	ok, err := t.stands(ctx, s)
	if err == nil && !ok {
		err = fmt.Errorf("%w%s", ErrReplaced, t.writerOf(ctx, s.Version))
	}
	return err
}
