package table

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// ErrReplaced is returned when a table has been deleted or recreated.
var ErrReplaced = errors.New("the silver table was deleted or recreated by another writer")

// Birth distinguishes a table from another one created later at the same path. The zero Birth matches any table.
type Birth struct {
	table *delta.Table
	id    string // from the table's metadata
	// first describes the commit that created the table. gone is set if log cleanup has removed that commit.
	first objstore.Info
	gone  bool
}

// BirthOf returns the birth of a table.
func BirthOf(ctx context.Context, s *delta.Snapshot) (Birth, error) {
	b := Birth{table: s.Table(), id: s.Metadata.ID}
	var err error
	b.first, b.gone, err = b.commit(ctx, 0)
	return b, err
}

// Known reports whether b identifies a table.
func (b *Birth) Known() bool { return b.table != nil }

// commit stats the log file of a version.
func (b *Birth) commit(ctx context.Context, version int64) (info objstore.Info, gone bool, err error) {
	info, err = b.table.Bucket().Stat(ctx, fmt.Sprintf("%s/_delta_log/%020d.json", b.table.Path(), version))
	if errors.Is(err, objstore.ErrNotFound) {
		return info, true, nil
	}
	return info, false, err
}

// Check returns ErrReplaced if the table was deleted or recreated; committing to a deleted table would leave a log without a
// beginning. It usually costs one Stat of the first commit. last is the latest version seen, or -1.
func (b *Birth) Check(ctx context.Context, last int64) error {
	if !b.Known() {
		return nil
	}

	info, gone, err := b.commit(ctx, 0)
	if err != nil {
		return err
	}
	if !gone && !b.gone && info.Size == b.first.Size && info.ModTime.Equal(b.first.ModTime) {
		return nil
	}
	if gone && b.gone && last >= 0 {
		if _, lost, err := b.commit(ctx, last); err != nil || !lost {
			return err
		}
	}

	// The log was cleaned up, or it is another table.
	path := b.table.Path()
	t, err := delta.Open(ctx, b.table.Bucket(), path)
	if errors.Is(err, delta.ErrNotTable) {
		return fmt.Errorf("%w: there is no longer a table at %s", ErrReplaced, path)
	}
	if err != nil {
		return err
	}

	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}
	if s.Metadata.ID != b.id {
		return fmt.Errorf("%w: the table at %s has id %s, it was %s", ErrReplaced, path, s.Metadata.ID, b.id)
	}
	b.first, b.gone = info, gone
	return nil
}
