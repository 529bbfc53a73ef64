package gather

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/record"
	"sluice.io/sluice/worker/silver/table/stored"
)

// ReadEach reads the stored row of each item, and calls use with both in order of file and row. If columns is not nil, it reads only
// those. Columns that the running merge adds are NULL.
func ReadEach[T any](ctx context.Context, t *known.Table, columns []string, items []T, locate func(T) (file uint32, row int64),
	use func(item T, r *record.ImageReader, row int) error) error {
	if len(items) == 0 {
		return nil
	}

	type request struct {
		file uint32
		row  int64
		item int
	}

	type fileRead struct {
		path     string
		requests []request
		rows     []int64 // without duplicates
		reader   *record.ImageReader
	}

	requests := make([]request, len(items))
	for i, item := range items {
		file, row := locate(item)
		requests[i] = request{file, row, i}
	}

	slices.SortFunc(requests, func(a, b request) int { return cmp.Or(cmp.Compare(a.file, b.file), cmp.Compare(a.row, b.row)) })
	var reads []*fileRead
	var wanted []stored.Wanted

	for len(requests) > 0 {
		f, n := &fileRead{path: t.Index.File(requests[0].file).Path}, 0
		for ; n < len(requests) && requests[n].file == requests[0].file; n++ {
			f.rows = append(f.rows, requests[n].row)
		}

		f.rows = slices.Compact(f.rows)
		f.requests, requests = requests[:n], requests[n:]
		reads = append(reads, f)
		wanted = append(wanted, stored.Wanted{Path: f.path, Rows: slices.Values(f.rows)})
	}

	// All reads end before the first call of use, which may change the table's columns.
	reader := stored.Reader{
		Files:      t.Files(),
		Schema:     t.Columns.Schema,
		Columns:    columns,
		Memory:     t.RowMemory,
		IsReserved: true,
		LentBytes:  t.LentBytes,
	}

	err := reader.Read(ctx, wanted, func(piece stored.Piece) error {
		reads[piece.File].reader = record.NewImageReader(piece.Record, columns, t.Columns, t.State.Topics)
		return nil
	})
	if err != nil {
		return err
	}

	for _, f := range reads {
		k := 0
		for _, r := range f.requests {
			for f.rows[k] != r.row {
				k++
			}
			if err := use(items[r.item], f.reader, k); err != nil {
				return fmt.Errorf("row %d of %s: %w", r.row, f.path, err)
			}
		}
	}

	return nil
}
