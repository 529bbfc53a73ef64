package rows

import (
	"context"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/middleware"
)

// Place is the location of a row.
type Place struct {
	// Version is a version in which the row exists, or in which it does not.
	Version int64 `json:"version"`
	// File is the row's file as named in the log; empty: there is no such row.
	File string `json:"file,omitempty"`
	Row  int64  `json:"row"`
}

// Near reports whether small reads of a table's files are cheap.
func Near(t *delta.Table) bool { return middleware.IsLocal(t.Bucket()) }

// pointBlock is the number of bytes of a column to read at once when looking for a single row, which mostly skips
// pages.
const pointBlock = 4 << 10

// ReadAt returns the rows at ascending positions of a file, including deleted ones. For columns see Options.
func ReadAt(ctx context.Context, s *delta.Snapshot, a *delta.Add, at []int64, columns []string) (arrow.Record, error) {
	l, err := layoutOf(s)
	if err != nil {
		return nil, err
	}

	sc, err := newScanner(s.Table(), l, Options{Columns: columns, Parallel: 1, IncludeDeleted: true})
	if err != nil {
		return nil, err
	}
	parts, err := partitionValues(a, l, nil)
	if err != nil {
		return nil, sc.place(err)
	}

	f, err := openFile(ctx, s.Table(), a, Near(s.Table()))
	if err != nil {
		return nil, atVersion(err, s.Version)
	}
	o := columnar.ReadOptions{Target: &sc.read, Mapping: l.mapping}
	if Near(s.Table()) {
		o.Block = pointBlock
	}

	rec, err := f.ReadRowsAt(ctx, o, at)
	if err != nil {
		return nil, atVersion(fileError(s.Table(), a.Path, noteMissing(ctx, s.Table(), a, err)), s.Version)
	}
	return sc.complete(&opened{add: a, parts: parts}, rec, map[int]arrow.Array{})
}

// ReadLive is ReadAt for one row. It returns nil if the row is deleted.
func ReadLive(ctx context.Context, s *delta.Snapshot, a *delta.Add, row int64, columns []string) (arrow.Record, error) {
	var rec arrow.Record
	read := func() (err error) { rec, err = ReadAt(ctx, s, a, []int64{row}, columns); return err }
	gone, err := withDeleted(s.Table(), vectorReaders(ctx, s.Table(), a)[0], read)
	if err != nil || (gone != nil && gone.Contains(uint64(row))) {
		return nil, err
	}
	return rec, nil
}
