package admin

import (
	"context"
	"errors"
	"strings"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
)

// This file has what a rebuild needs if it copies the rows of the table that it replaces.

// PropRebuilding is set while the owners of partitions must not append to a table, because its rows are being copied. Its value is the
// subfolder of the rebuild. The commit that replaces the table removes it.
const PropRebuilding = lakeformat.PropRebuilding

// StopWriters sets PropRebuilding, unless the rebuild in a subfolder has ended. Commits that are under way conflict with that change.
func StopWriters(ctx context.Context, t *delta.Table, folder string) error {
	return editProperties(ctx, t, func(s *delta.Snapshot, properties map[string]string) error {
		current, _, err := ReadRebuild(ctx, t.Bucket(), t.Path())
		if current == folder && !WasReplacedBy(s, folder) {
			properties[PropRebuilding] = folder
		}
		return err
	})
}

// ResumeWriters removes PropRebuilding.
func ResumeWriters(ctx context.Context, t *delta.Table) error {
	return editProperties(ctx, t, func(_ *delta.Snapshot, properties map[string]string) error {
		delete(properties, PropRebuilding)
		return nil
	})
}

// FilesDigest returns a number that changes whenever a table gains or loses a row. It is not negative.
func FilesDigest(s *delta.Snapshot) int64 {
	var sum uint64
	for f := range s.Files() {
		sum += xxh3.HashString(f.Path + "\x00" + f.DVID())
	}
	return int64(sum >> 1)
}

// copiedOtherRows reports whether a rebuilt table has copied rows from a version of the old one that differs from now.
func copiedOtherRows(rebuilt *progress.Progress, now *delta.Snapshot) bool {
	// The copy has stored the FilesDigest of the old table with its progress. The result is negative if it has stored none.
	digest := rebuilt.At(progress.CopyFilesKey)
	return digest >= 0 && digest != FilesDigest(now) && !rebuildlog.IsPlaceholder(now)
}

// InheritImport adds what an import has chosen for the files of a table, such as their field IDs, to the properties of its replacement.
// An import is the copy of another writer's table with which silver.continue begins.
func InheritImport(properties, old map[string]string) {
	for name, value := range old {
		if strings.HasPrefix(name, lakeformat.PropContinued+".") {
			properties[name] = value
		}
	}
}

// describeCopiedRows adds the properties that say where its rows are from to the metadata of a rebuilt table.
func describeCopiedRows(m *delta.Metadata, rebuilt *progress.Progress, next, now *delta.Snapshot) error {
	if undo := rebuildlog.Of(now).Undo(); undo.HasRestored() { // The new table lacks the same records.
		rebuildlog.Properties(m.Configuration).SetUndo(undo)
	}

	if rebuilt.At(progress.CopyRowsKey) <= 0 {
		return nil
	}

	// The transform configs record with which masks, filters and types the rows were made, so that the next rebuild applies none of them
	// twice.
	configs, err := transformConfigsAfterCopy(next, now)
	if configs != "" {
		m.Configuration[PropTransformConfigs] = configs
	}
	return err
}

// IsMissing reports whether a file of a table is known not to exist, or to have another size than the log records.
func IsMissing(ctx context.Context, s *delta.Snapshot, f *delta.Add) bool {
	key, err := s.Table().ObjectKey(f.Path)
	if err != nil {
		return false
	}

	info, err := s.Table().Bucket().Stat(ctx, key)
	return errors.Is(err, objstore.ErrNotFound) || (err == nil && info.Size != f.Size)
}

// HasImportedRows reports whether a table has continued that of another writer.
func HasImportedRows(s *delta.Snapshot) bool {
	_, ok := s.Property(lakeformat.PropContinued)
	return ok
}
