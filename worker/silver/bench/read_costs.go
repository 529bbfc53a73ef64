package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/parquet"
)

// readCosts holds the megabytes that queries must read from a table of orders.
type readCosts struct {
	// pastDays has an element for each day but the last, and keys one for each of a sample of orders.
	pastDays, keys     []float64
	lastDay, sum, size float64
	files              int
}

// dataFile is what a reader can know about a data file without reading its rows.
type dataFile struct {
	add    *delta.Add
	bounds map[string]rows.ColumnBounds
	meta   *parquet.Meta
}

// query reads some columns of the rows in which an integer or timestamp column is between two values, inclusively.
type query struct {
	column   string
	from, to int64
	reads    []string // nil for all columns
}

// measureReads calculates what queries must read from the table in dir, which has the first orders of a shop.
func measureReads(ctx context.Context, dir string, s *shop, orders int64) (readCosts, error) {
	files, err := dataFiles(ctx, dir)
	if err != nil {
		return readCosts{}, fmt.Errorf("read the statistics of %s: %w", dir, err)
	}

	cost := func(q query) (mb float64) {
		for _, f := range files {
			mb += float64(f.bytesRead(q)) / 1e6
		}
		return mb
	}

	day := func(first int64) query {
		return query{"created_at", s.createdUs(first), s.createdUs(first + s.perDay - 1), []string{"created_at", "amount"}}
	}
	c := readCosts{files: len(files), lastDay: cost(day(orders - s.perDay))}
	c.sum = cost(query{"id", math.MinInt64, math.MaxInt64, []string{"amount"}})
	for first := orders - 2*s.perDay; first >= 0; first -= s.perDay {
		c.pastDays = append(c.pastDays, cost(day(first)))
	}

	for id := int64(0); id < orders; id += max(1, orders/1000) {
		c.keys = append(c.keys, cost(query{column: "id", from: id, to: id}))
	}
	for _, f := range files {
		c.size += float64(f.add.Size+f.vectorBytes()) / 1e6
	}
	return c, nil
}

func dataFiles(ctx context.Context, dir string) ([]dataFile, error) {
	b, err := file.Open(filepath.Dir(dir))
	if err != nil {
		return nil, err
	}
	t, err := delta.Open(ctx, b, filepath.Base(dir))
	if err != nil {
		return nil, err
	}

	snap := t.Cached()
	boundsOf, err := rows.FileBounds(snap)
	if err != nil {
		return nil, err
	}

	var files []dataFile
	for add := range snap.Files() {
		opened, err := rows.OpenFile(ctx, t, add)
		if err != nil {
			return nil, err
		}
		f := dataFile{add: add, bounds: map[string]rows.ColumnBounds{}, meta: opened.Meta()}
		for i, bounds := range boundsOf(add) {
			f.bounds[snap.Schema().Fields[i].Name] = bounds
		}
		files = append(files, f)
	}

	return files, nil
}

func (f *dataFile) vectorBytes() int64 {
	if f.add.DeletionVector == nil {
		return 0
	}
	return int64(f.add.DeletionVector.SizeInBytes)
}

// bytesRead returns the size of the column chunks that a query cannot skip, and of the deletion vector. Like delta-rs and Polars, it
// skips no row group of a file that has a deletion vector.
func (f *dataFile) bytesRead(q query) int64 {
	b := f.bounds[q.column]
	if (b.Min.State == connectors.Present && b.Min.Int > q.to) || (b.Max.State == connectors.Present && b.Max.Int < q.from) {
		return 0
	}

	filtered := slices.IndexFunc(f.meta.Leaves, func(leaf *parquet.Node) bool { return leaf.Name == q.column })
	bytes := f.vectorBytes()
	for _, group := range f.meta.RowGroups {
		if f.add.DeletionVector == nil && q.excludes(&group.Columns[filtered]) {
			continue
		}
		for i, leaf := range f.meta.Leaves {
			if q.reads == nil || slices.Contains(q.reads, leaf.Name) {
				bytes += group.Columns[i].Compressed
			}
		}
	}

	return bytes
}

// excludes reports whether the statistics of a chunk of the query's column show that no row matches.
func (q query) excludes(chunk *parquet.ColumnChunk) bool {
	if len(chunk.Min) != 8 || len(chunk.Max) != 8 {
		return false
	}
	return int64(binary.LittleEndian.Uint64(chunk.Min)) > q.to || int64(binary.LittleEndian.Uint64(chunk.Max)) < q.from
}
