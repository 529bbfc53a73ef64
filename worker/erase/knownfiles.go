package erase

import (
	"context"
	"errors"
	"hash/maphash"

	"sluice.io/sluice/internal/lake/delta"
)

// knownFiles has the data files and change files that a table has had since an erasure. The newest version is not enough to tell, since it
// lacks change files, and a checkpoint omits the tombstones of files that were compacted soon. So knownFiles reads each commit once.
//
// A busy table gets a file a second, and this is kept for a day, so it holds only hashes.
type knownFiles struct {
	seed   maphash.Seed
	hashes map[uint64]struct{}
	next   int64 // the first commit that has not been read
	// hasSkipped reports that commits have expired unread. Their files are then known only when they are removed.
	hasSkipped bool
}

// newKnownFiles begins with the files that the erasure has left, as of the version first.
func newKnownFiles(first int64, kept uses) *knownFiles {
	k := &knownFiles{seed: maphash.MakeSeed(), hashes: map[uint64]struct{}{}, next: first}
	k.add(kept)
	return k
}

func (k *knownFiles) add(files uses) {
	for key := range files {
		k.hashes[maphash.String(k.seed, key)] = struct{}{}
	}
}

func (k *knownFiles) has(key string) bool {
	_, found := k.hashes[maphash.String(k.seed, key)]
	return found
}

// catchUp reads the new commits. It keeps its progress if it fails, and skips those that have expired.
func (k *knownFiles) catchUp(ctx context.Context, t *delta.Table) error {
	err := k.readCommits(ctx, t)
	if !errors.Is(err, delta.ErrVersionNotFound) {
		return err
	}

	oldest, err := t.Cached().OldestVersion(ctx)
	if err != nil {
		return err
	}
	k.next = max(k.next, oldest+1) // Its own commit may be gone as well.
	k.hasSkipped = true
	return k.readCommits(ctx, t)
}

func (k *knownFiles) readCommits(ctx context.Context, t *delta.Table) error {
	for commit, err := range t.Commits(ctx, k.next, -1) {
		if err != nil {
			return err
		}

		files := uses{}
		for _, f := range commit.Adds {
			files.add(t, f.Path, nil)
		}
		for _, f := range commit.CDC {
			files.add(t, f.Path, nil)
		}

		if k.hasSkipped {
			for _, f := range commit.Removes {
				files.add(t, f.Path, nil)
			}
		}

		k.add(files)
		k.next = commit.Version + 1
	}

	return nil
}
