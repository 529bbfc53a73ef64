package erase

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// errMayHaveKeys ends the search of old versions at one that has a key of the erasure, or that cannot be searched for it.
var errMayHaveKeys = errors.New("an old version may contain the keys")

// neverHadKeys reports whether it is certain that no old version of a table has the keys. That needs the whole log of each table, and all
// files that have left it: the log has statistics of them, and gold tables may have their rows.
func (sr *search) neverHadKeys(ctx context.Context) (bool, error) {
	err := sr.inOldVersions(ctx)
	for _, doubt := range []error{errMayHaveKeys, objstore.ErrNotFound, delta.ErrVersionNotFound, delta.ErrGap} {
		if errors.Is(err, doubt) {
			return false, nil
		}
	}
	return err == nil, err
}

func (sr *search) inOldVersions(ctx context.Context) error {
	for _, t := range sr.sc.silver {
		if err := sr.inOldSilver(ctx, t); err != nil {
			return err
		}
	}

	for _, t := range sr.sc.bronze {
		if err := sr.inExpiredBronze(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// inOldSilver searches every file that a silver table has ever had.
func (sr *search) inOldSilver(ctx context.Context, t *delta.Table) error {
	sr.step("searching the old versions of %s", t.Path())
	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}
	if admin.KeyDefinition(s) != admin.KeyDefinition(sr.own.Cached()) || admin.Rebuilds(s) > 0 || s.NumFiles() == 0 {
		return errMayHaveKeys // its files may have other columns than those that are compared
	}

	files := []*delta.Add{}
	seen := map[string]bool{}
	err = eachCommit(ctx, s, func(e delta.CommitEntry) error {
		for _, f := range e.Adds {
			if !seen[f.Path] {
				seen[f.Path] = true
				files = append(files, f)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	found := false
	err = admin.EachOrigin(ctx, s, files, func(_ *delta.Add, _ int64, o admin.Origin) {
		found = found || has(sr.keys, o.Key) || sr.given[o.Shown]
	})
	if found {
		return errMayHaveKeys
	}
	return err
}

// inExpiredBronze searches the files that retention has removed from a bronze table. They may have events that never became rows.
func (sr *search) inExpiredBronze(ctx context.Context, t *delta.Table) error {
	sr.step("searching the expired records of %s", t.Path())
	wanted := func(h fold.Hash) bool { return has(sr.keys, h) }
	take := func(r *connectors.Record, changes []connectors.Change) error {
		if wanted(sr.recordKey(r)) {
			return errMayHaveKeys
		}
		for i := range changes {
			if key, former := sr.table.Of(&changes[i]); wanted(key) || wanted(former) {
				return errMayHaveKeys
			}
		}
		return nil
	}

	return eachCommit(ctx, t.Cached(), func(e delta.CommitEntry) error {
		if len(e.Removes) == 0 || len(e.Adds) > 0 { // a compaction keeps the records
			return nil
		}
		before, err := t.SnapshotAt(ctx, e.Version-1)
		if err != nil {
			return err
		}

		removed := map[string]bool{}
		for _, f := range e.Removes {
			removed[f.Path] = true
		}
		return sr.each(ctx, before, func(f *delta.Add) bool { return removed[f.Path] }, wanted, take)
	})
}

// eachCommit calls f with all commits up to a version. It returns errMayHaveKeys if the log no longer has the first ones.
func eachCommit(ctx context.Context, s *delta.Snapshot, f func(delta.CommitEntry) error) error {
	next := int64(0)
	for e, err := range s.Table().Commits(ctx, 0, s.Version) {
		if err != nil {
			return err
		}
		if e.Version != next {
			return errMayHaveKeys
		}

		next++
		if err := f(e); err != nil {
			return err
		}
	}

	return nil
}
