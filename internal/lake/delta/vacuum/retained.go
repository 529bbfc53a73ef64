package vacuum

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// retained contains the files that the versions from some boundary up to the newest one need.
type retained struct {
	newest *delta.Snapshot
	// keys are the object keys of data files, deletion vectors and change data files.
	keys map[string]bool
	// deletes are the prefixes of the Iceberg delete files for those deletion vectors.
	deletes map[string]bool
}

// retainedFrom returns the files that the versions from boundary to s need.
//
// A file of such a version is either part of s, or was removed by a later commit. The files that the boundary itself removed count as
// well, because readers of its changes need them, unless it was committed before changesSince.
func retainedFrom(ctx context.Context, s *delta.Snapshot, boundary int64, changesSince time.Time) (*retained, error) {
	r := &retained{newest: s, keys: map[string]bool{}, deletes: map[string]bool{}}
	for a := range s.Files() {
		if err := r.add(a); err != nil {
			return nil, err
		}
	}

	for c, err := range s.Table().Commits(ctx, boundary, s.Version) {
		if err != nil {
			return nil, err
		}
		if c.Version == boundary && c.Timestamp.Before(changesSince) {
			continue
		}
		if err := r.addCommit(c.Actions); err != nil {
			return nil, err
		}
	}

	return r, ctx.Err()
}

// update adds the files of the versions that were committed since the last call.
func (r *retained) update(ctx context.Context) error {
	t := r.newest.Table()
	s, err := t.Confirm(ctx)
	if err != nil || s.Version == r.newest.Version {
		return err
	}

	for c, err := range t.Commits(ctx, r.newest.Version+1, s.Version) {
		if err != nil {
			return err
		}
		if err := r.addCommit(c.Actions); err != nil {
			return err
		}
	}

	r.newest = s
	return ctx.Err()
}

func (r *retained) add(a *delta.Add) error {
	if a.DeletionVector != nil {
		r.deletes[lakeformat.DeletesPrefix(a.Path, a.DVID())] = true
	}
	return addKeys(r.keys, r.newest.Table(), a.Path, a.DeletionVector)
}

func (r *retained) addCommit(c *delta.Actions) error {
	for _, a := range c.Adds {
		if err := r.add(a); err != nil {
			return err
		}
	}

	for _, x := range c.Removes {
		if x.DeletionVector != nil {
			r.deletes[lakeformat.DeletesPrefix(x.Path, x.DVID())] = true
		}
	}
	return addReplaced(r.keys, r.newest.Table(), c)
}

// addReplaced adds the keys of the files that a commit mentions and its version does not contain: removed files and change data.
func addReplaced(keys map[string]bool, t *delta.Table, c *delta.Actions) error {
	for _, x := range c.Removes {
		if err := addKeys(keys, t, x.Path, x.DeletionVector); err != nil {
			return err
		}
	}

	for _, x := range c.CDC {
		if err := addKeys(keys, t, x.Path, nil); err != nil {
			return err
		}
	}
	return nil
}

// InLog returns a function for Options.Protect that protects the files of every version in the log of s. It reads the whole log, so it
// is meant for tables with a delta.VersionLimit, whose files Expire deletes together with their versions.
func InLog(ctx context.Context, s *delta.Snapshot, now time.Time) (func(key string) bool, error) {
	oldest, err := s.OldestVersion(ctx)
	if err != nil {
		return nil, fmt.Errorf("vacuum %s: %w", s.Table().URL(), err)
	}

	// Without an end, what the last commit of an idle table has removed would stay forever.
	limit, _ := s.VersionLimit()
	r, err := retainedFrom(ctx, s, oldest, now.Add(-max(limit.MaxAge, DefaultRetention)))
	if err != nil {
		return nil, fmt.Errorf("vacuum %s: %w", s.Table().URL(), err)
	}
	return func(key string) bool { return r.keys[key] }, nil
}
