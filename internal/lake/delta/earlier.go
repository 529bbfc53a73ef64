package delta

import "context"

// Advance returns a later version of the table of s. It applies the commits in between if they are few, which costs no request if the Table
// has just read them. Otherwise it is like SnapshotAt.
func (s *Snapshot) Advance(ctx context.Context, version int64) (*Snapshot, error) {
	if version == s.Version {
		return s, nil
	}
	if version < s.Version || version-s.Version > keepRecent {
		return s.table.SnapshotAt(ctx, version)
	}

	next := s
	for c, err := range s.table.Commits(ctx, s.Version+1, version) {
		if err == nil {
			next, err = next.next(c.Version, c.Actions, c.Timestamp)
		}
		if err != nil { // The log may have been cleaned up to a checkpoint, from which the version can still be read.
			return s.table.SnapshotAt(ctx, version)
		}
	}

	return next, nil
}

// HasFiles reports whether the files of s still exist. Vacuum may delete them long before the log of the version expires. The files that
// the later snapshot newest uses as well are not checked.
func (s *Snapshot) HasFiles(ctx context.Context, newest *Snapshot) (bool, error) {
	files := fileCheck{newest: newest, kept: newest.objectKeys()}
	return files.complete(ctx, s)
}
