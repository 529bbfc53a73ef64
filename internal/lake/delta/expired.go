package delta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

// ExpiredError is the error for a version that a table once had, but whose log or data files have been deleted. It wraps
// ErrVersionNotFound.
type ExpiredError struct {
	Table string // URL of the table
	// Version is the requested version, or -1 if it was requested by the time At.
	Version int64
	At      time.Time
	// Oldest is the oldest version that can be read, or -1 if it is not known. Only after ExplainExpiry does that take the data files
	// into account. OldestAt is the time of its commit, if that is known.
	Oldest   int64
	OldestAt time.Time

	table *Table
}

// Error implements error.
func (e *ExpiredError) Error() string {
	what := fmt.Sprintf("version %d of %s has expired", e.Version, e.Table)
	if e.Version < 0 {
		what = fmt.Sprintf("the versions of %s up to %s have expired", e.Table, e.At.UTC().Format(time.RFC3339Nano))
	}

	switch {
	case e.Oldest < 0:
		return what + ": read a newer version"
	case e.OldestAt.IsZero():
		return fmt.Sprintf("%s: the oldest version that can be read is %d", what, e.Oldest)
	}

	return fmt.Sprintf("%s: the oldest version that can be read is %d, from %s", what, e.Oldest, e.OldestAt.UTC().Format(time.RFC3339Nano))
}

// Unwrap returns ErrVersionNotFound.
func (e *ExpiredError) Unwrap() error { return ErrVersionNotFound }

func (t *Table) expired(version, oldest int64) *ExpiredError {
	return &ExpiredError{Table: t.URL(), Version: version, Oldest: oldest, table: t}
}

const (
	// explainTimeout limits the search for the oldest readable version.
	explainTimeout = 15 * time.Second
	// explainRequests limits its concurrent requests.
	explainRequests = 16
	// checkedSuccessors is the number of later versions that must have their files too, for a version to count as the oldest.
	checkedSuccessors = 8
)

// ExplainExpiry prepares the error of opening a version for a user. If it is an ExpiredError, the result names the oldest version whose
// data files exist as well, since vacuum may delete them long before the log expires. Other errors are returned as they are.
//
// The search reads several versions, so tasks that handle the error themselves do not call it.
func ExplainExpiry(ctx context.Context, err error) error {
	e, ok := errors.AsType[*ExpiredError](err)
	if !ok || e.table == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()

	files, failed := newFileCheck(ctx, e.table)
	if failed != nil {
		return err
	}
	return files.withOldest(ctx, *e, e.Oldest)
}

// ExplainExpiry prepares the error of reading the rows of a snapshot for a user. If a file was not found because only older versions
// than the newest one use it, the result is an ExpiredError. Other errors are returned as they are: a file that the newest version is
// missing is damage, and not expiry.
func (s *Snapshot) ExplainExpiry(ctx context.Context, err error) error {
	if !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()

	files, failed := newFileCheck(ctx, s.table)
	if failed != nil || files.newest.Version <= s.Version || files.newest.Metadata.ID != s.Metadata.ID {
		return err
	}
	if complete, failed := files.complete(ctx, s); complete || failed != nil {
		return err
	}
	return files.withOldest(ctx, *s.table.expired(s.Version, -1), s.Version+1)
}

// OldestReadable returns the version back to which time travel reaches, given both the log and the data files. The time of its commit is
// zero if it cannot be read. The search opens a logarithmic number of versions, and fails if it takes more than 15 seconds.
func (t *Table) OldestReadable(ctx context.Context) (version int64, committed time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()

	files, err := newFileCheck(ctx, t)
	if err != nil {
		return -1, time.Time{}, err
	}
	first, err := files.newest.OldestVersion(ctx)
	if err != nil {
		return -1, time.Time{}, err
	}
	return files.oldest(ctx, first)
}

// fileCheck finds out which old versions of a table still have their files.
type fileCheck struct {
	newest *Snapshot
	// kept contains the keys of the files that the newest version uses, and of those that were found.
	kept map[string]bool
}

func newFileCheck(ctx context.Context, t *Table) (*fileCheck, error) {
	newest, err := t.Confirm(ctx)
	if err != nil {
		return nil, err
	}
	return &fileCheck{newest: newest, kept: newest.objectKeys()}, nil
}

// withOldest returns e with the oldest readable version that is not before from.
func (c *fileCheck) withOldest(ctx context.Context, e ExpiredError, from int64) error {
	e.table = nil
	e.Oldest, e.OldestAt, _ = c.oldest(ctx, from) // The error is useful without that version, too.
	return &e
}

// oldest returns the oldest readable version that is not before from, or -1 with an error. Vacuum deletes files in the order in which
// commits have removed them, so the readable versions are the newest ones.
func (c *fileCheck) oldest(ctx context.Context, from int64) (version int64, committed time.Time, err error) {
	readable := func(version int64) (bool, error) {
		keys, err := c.keysFrom(ctx, version)
		if errors.Is(err, ErrVersionNotFound) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		return c.exist(ctx, keys)
	}

	version = from
	ok, err := readable(from)
	if err == nil && !ok {
		version, err = bisect(from, c.newest.Version, readable)
	}
	if err != nil {
		return -1, time.Time{}, err
	}

	committed, _ = c.newest.table.commitTime(ctx, c.newest, version) // The number is enough if the time cannot be read.
	return version, committed, nil
}

// keysFrom returns the keys of the files that a version and its checkedSuccessors use. A single version would mislead the search, because
// one that is empty or has just been compacted stays readable when a vacuum has ended those after it.
func (c *fileCheck) keysFrom(ctx context.Context, version int64) (map[string]bool, error) {
	if version >= c.newest.Version {
		return nil, nil
	}

	t := c.newest.table
	s, err := t.SnapshotAt(ctx, version)
	if err != nil {
		return nil, err
	}

	keys := s.objectKeys()
	for commit, err := range t.Commits(ctx, version+1, min(version+checkedSuccessors, c.newest.Version)) {
		if err != nil {
			return nil, err
		}
		for _, f := range commit.Actions.Adds {
			t.addObjectKeys(keys, f)
		}
	}

	return keys, nil
}

// complete reports whether all files of a snapshot exist that the newest version no longer uses.
func (c *fileCheck) complete(ctx context.Context, s *Snapshot) (bool, error) {
	return c.exist(ctx, s.objectKeys())
}

// exist reports whether some files exist. It modifies keys.
func (c *fileCheck) exist(ctx context.Context, keys map[string]bool) (bool, error) {
	maps.DeleteFunc(keys, func(key string, _ bool) bool { return c.kept[key] })
	var missing atomic.Bool
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(explainRequests)

	for key := range keys {
		if missing.Load() || ctx.Err() != nil {
			break
		}

		g.Go(func() error {
			_, err := c.newest.table.bucket.Stat(ctx, key)
			if errors.Is(err, objstore.ErrNotFound) {
				missing.Store(true)
				return nil
			}
			return err
		})
	}

	interrupted := ctx.Err()
	if err := errors.Join(g.Wait(), interrupted); err != nil || missing.Load() {
		return false, err
	}
	maps.Copy(c.kept, keys)
	return true, nil
}

// objectKeys returns the keys of the data files and deletion vectors of a snapshot that are in its bucket.
func (s *Snapshot) objectKeys() map[string]bool {
	keys := map[string]bool{}
	for f := range s.Files() {
		s.table.addObjectKeys(keys, f)
	}
	return keys
}

func (t *Table) addObjectKeys(keys map[string]bool, f *Add) {
	if key, err := t.ObjectKey(f.Path); err == nil {
		keys[key] = true
	}
	if f.DeletionVector == nil {
		return
	}
	if key, err := dv.Key(t.bucket.URL(), t.path, *f.DeletionVector); err == nil { // An inline vector has no key.
		keys[key] = true
	}
}
