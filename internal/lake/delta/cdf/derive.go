package cdf

import (
	"context"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// touchedFile is a data file whose rows a commit changes. before is nil if the commit adds the file, and after is nil if it removes the
// file. Otherwise they differ in their deletion vectors.
type touchedFile struct {
	before, after *delta.Add
}

// changedRows are the rows of a data file that have one type of change.
type changedRows struct {
	rows.Single
	changeType string
}

// touchedFiles returns the files whose rows the actions of a version change. s is any version of the table.
func touchedFiles(ctx context.Context, s *delta.Snapshot, version int64, adds []*delta.Add,
	removes []*delta.Remove) ([]touchedFile, error) {
	removed := map[string]*delta.Remove{}
	for _, x := range removes {
		if x.DataChange {
			removed[x.Path] = x
		}
	}

	var files []touchedFile
	for _, a := range adds {
		if !a.DataChange {
			continue
		}
		file := touchedFile{after: a}
		if x := removed[a.Path]; x != nil {
			file.before = &delta.Add{Path: x.Path, DeletionVector: x.DeletionVector}
			delete(removed, a.Path)
		}
		files = append(files, file)
	}

	for _, x := range removes {
		if removed[x.Path] != x {
			continue
		}
		a, err := removedFile(ctx, s, version, x)
		if err != nil {
			return nil, err
		}
		files = append(files, touchedFile{before: a})
	}

	return files, nil
}

// removedFile returns a removed file as an Add. Old writers omit optional members of a remove; then the previous
// version has them.
func removedFile(ctx context.Context, s *delta.Snapshot, version int64, x *delta.Remove) (*delta.Add, error) {
	if x.Size >= 0 && (x.PartitionValues.Len() > 0 || len(s.Metadata.PartitionColumns) == 0) {
		return &delta.Add{Path: x.Path, PartitionValues: x.PartitionValues, Size: x.Size, DeletionVector: x.DeletionVector}, nil
	}
	previous, err := s.Table().SnapshotAt(ctx, version-1)
	if err != nil {
		return nil, fmt.Errorf("version %d removes %s without partition values: %w", version, x.Path, err)
	}

	a, ok := previous.File(x.Path)
	if !ok {
		return nil, fmt.Errorf("version %d removes %s, which version %d does not have", version, x.Path, version-1)
	}
	return a, nil
}

// changes reads the deletion vectors of the file, and returns the rows that the commit deletes and inserts.
func (f touchedFile) changes(ctx context.Context, t *delta.Table) ([]changedRows, error) {
	before, err := vectorOf(ctx, t, f.before)
	if err != nil {
		return nil, err
	}
	after, err := vectorOf(ctx, t, f.after)
	if err != nil {
		return nil, err
	}

	switch {
	case f.before == nil:
		return []changedRows{{rows.Single{File: f.after, Drop: after}, Insert}}, nil
	case f.after == nil:
		return []changedRows{{rows.Single{File: f.before, Drop: before}, Delete}}, nil
	}

	var out []changedRows
	if deleted := minus(after, before); deleted != nil {
		out = append(out, changedRows{rows.Single{File: f.after, Only: deleted}, Delete})
	}
	if restored := minus(before, after); restored != nil {
		out = append(out, changedRows{rows.Single{File: f.after, Only: restored}, Insert})
	}
	return out, nil
}

// vectorOf returns the deleted rows of a file, or nil if there are none or a is nil.
func vectorOf(ctx context.Context, t *delta.Table, a *delta.Add) (*roaring64.Bitmap, error) {
	if a == nil {
		return nil, nil
	}
	return rows.DeletedRows(ctx, t, a)
}

// minus returns the rows in a that are not in b, or nil if there are none.
func minus(a, b *roaring64.Bitmap) *roaring64.Bitmap {
	if a == nil || a.IsEmpty() {
		return nil
	}
	if b == nil {
		return a
	}

	d := roaring64.AndNot(a, b)
	if d.IsEmpty() {
		return nil
	}
	return d
}
