package stored

import (
	"context"
	"fmt"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/rowcache"
)

// source reads rows of one data file, from its copy or from the lake. A copy may vanish at any time.
type source struct {
	files   *table.Files
	path    string
	options columnar.ReadOptions
	query   *rowcache.Query

	add    *delta.Add
	layout *rowcache.Layout
	file   *table.File // nil until the lake is needed
}

// open finds the layout of the file. It is the same with and without a copy, so a retry writes the same pieces (D4).
func (s *source) open(ctx context.Context) error {
	if add, ok := s.files.Snap.File(s.path); ok {
		s.add = add
		s.layout = s.files.RowCache.Layout(add)
	}
	if s.layout != nil {
		return nil
	}

	if err := s.openInLake(ctx); err != nil {
		return err
	}
	s.layout = rowcache.LayoutOf(s.file.Meta())
	return nil
}

func (s *source) openInLake(ctx context.Context) (err error) {
	if s.file == nil {
		s.file, err = s.files.Open(ctx, s.path)
	}
	return err
}

// bufferBytes estimates the memory that reading some rows takes besides their own.
func (s *source) bufferBytes(rows []int64) int64 {
	if s.file == nil && s.layout.FavorsCopy(s.query, rows) {
		return 0
	}
	return s.layout.BufferBytes(s.query, rows)
}

// read returns some ascending rows.
func (s *source) read(ctx context.Context, rows []int64) (arrow.Record, error) {
	if rec := s.files.RowCache.Read(s.add, s.query, rows); rec != nil {
		batch := columnar.Batch{Record: rec}
		err := s.files.AddPartition(s.path, &batch, s.options.Target)
		return batch.Record, err
	}

	if err := s.openInLake(ctx); err != nil {
		return nil, err
	}
	rec, err := s.file.ReadRowsAt(ctx, s.options, rows)
	if err != nil {
		return nil, fmt.Errorf("read rows of %s: %w", s.path, err)
	}

	s.files.RowCache.NoteRead(s.files.Snap, s.add, s.layout, s.query, rows)
	return rec, nil
}
