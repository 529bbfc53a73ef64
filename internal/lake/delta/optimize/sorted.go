package optimize

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat/sortorder"
)

// isSorted reports whether the owner of a table has sorted a file. Joining it with another one would undo that.
func isSorted(s *delta.Snapshot, f *delta.Add) bool {
	tag := f.Tags[sortorder.Tag]
	return tag != "" && tag == sortorder.Of(s.Metadata.Configuration).Fingerprint()
}

// keepSorted gives the copy of a single sorted file the tag and the small row groups of its original.
func keepSorted(ctx context.Context, s *delta.Snapshot, b Bin, write *rows.WriteOptions) error {
	original := b.Files[0]
	if len(b.Files) > 1 || !isSorted(s, original) {
		return nil
	}

	file, err := rows.OpenFile(ctx, s.Table(), original)
	if err != nil {
		return err
	}

	for _, group := range file.Meta().RowGroups {
		write.RowGroupRows = max(write.RowGroupRows, group.NumRows)
	}
	write.Tags = map[string]string{sortorder.Tag: original.Tags[sortorder.Tag]}
	return nil
}
