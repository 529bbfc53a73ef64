package rows

import (
	"context"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
)

// largeGroup is the mean number of rows from which row groups are kept. Smaller ones take less space, and are read faster, if they are
// joined.
const largeGroup = 8192

// largeRow is the mean size of rows in bytes from which their pages are kept. Small pages cost bronze about 0.7 bytes for each row.
const largeRow = 32

// recompress writes the row groups of some files to w, and reports whether it could. Otherwise it has written nothing.
//
// It is a shortcut for compaction, which copies Parquet pages instead of decoding the rows. So it cannot leave out deleted rows, or join
// small row groups.
func recompress(ctx context.Context, s *delta.Snapshot, files []*delta.Add, w *columnar.Writer) (bool, error) {
	if len(files) == 0 || len(s.Metadata.PartitionColumns) > 0 {
		return false, nil
	}

	var rows, size int64
	for _, f := range files {
		if f.DeletionVector != nil {
			return false, nil
		}
		n, _ := f.NumRecords()
		rows += n
		size += f.Size
	}

	if size < rows*largeRow {
		return false, nil
	}

	// Each file has at least one row group, so small files are ruled out without reading their footers.
	var opened []*columnar.File
	groups := int64(len(files))
	for _, f := range files {
		if rows < groups*largeGroup {
			break
		}

		file, err := OpenFile(ctx, s.Table(), f)
		if err != nil {
			return false, err
		}
		opened = append(opened, file)
		groups += int64(len(file.Meta().RowGroups) - 1)
	}

	if rows < groups*largeGroup {
		return false, nil
	}

	done, err := w.Recompress(opened)
	if err != nil {
		return false, noteMissing(ctx, s.Table(), files[done], fileError(s.Table(), files[done].Path, err))
	}
	return done == len(files), nil
}
