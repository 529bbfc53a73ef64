package delta

import "context"

// Checksum returns a checksum of the commit that made this version, or 0 if the commit was not read.
func (s *Snapshot) Checksum() uint64 { return s.sum }

// HasCommit reports whether the log has a version with the given Checksum. A copy with other commits does not.
func (t *Table) HasCommit(ctx context.Context, version int64, checksum uint64) (bool, error) {
	_, same, err := t.has(ctx, &Snapshot{Version: version, sum: checksum})
	return same, err
}
