package checks

import (
	"cmp"
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/evolve"
)

// The sample has the first rows of the largest files and of the newest ones.
const largestFiles, newestFiles, rowsOfFile = 8, 4, 2048

// sampledColumn is a hidden column, and what the sample has shown of it.
type sampledColumn struct {
	// name is that in the table, and source that in the source.
	name, source          string
	covered               cover
	hasValues, isReadable bool
}

// sampleReadable returns the columns that are readable in some rows of a table although they have a cover. Columns have their names in the
// source.
func sampleReadable(ctx context.Context, s *delta.Snapshot, covers map[string]cover) (readable []string, err error) {
	var columns []*sampledColumn
	for _, col := range evolve.New(s.Schema(), evolve.Policy{}).Source {
		if covered := covers[col.Source]; covered != nil {
			columns = append(columns, &sampledColumn{name: col.Name, source: col.Source, covered: covered})
		}
	}

	if len(columns) == 0 {
		return nil, nil
	}
	byAge := slices.SortedFunc(s.Files(), func(a, b *delta.Add) int { return cmp.Compare(b.ModificationTime, a.ModificationTime) })
	for _, file := range largestAndNewest(byAge) {
		if err := sampleFile(ctx, s, file, columns, nil); err != nil {
			return nil, err
		}
	}

	for _, c := range columns {
		if err := c.findValues(ctx, s, byAge); err != nil {
			return nil, err
		}
		if c.isReadable {
			readable = append(readable, c.source)
		}
	}
	return readable, nil
}

// largestAndNewest returns the files of a sample, given all that it may have, the newest first.
func largestAndNewest(byAge []*delta.Add) []*delta.Add {
	if len(byAge) <= largestFiles+newestFiles {
		return byAge
	}
	files := slices.Clone(byAge)
	slices.SortStableFunc(files[newestFiles:], func(a, b *delta.Add) int { return cmp.Compare(b.Size, a.Size) })
	return files[:largestFiles+newestFiles]
}

// findValues looks for values of a column that has been NULL in all rows of the sample. It may be sparse, or newer than most rows.
func (c *sampledColumn) findValues(ctx context.Context, s *delta.Snapshot, byAge []*delta.Add) error {
	if c.hasValues {
		return nil
	}
	boundsOf, err := rows.FileBounds(s)
	if err != nil {
		return err
	}

	at := s.Schema().Index(c.name)
	var withValues, unknown []*delta.Add
	for _, file := range byAge {
		n, _ := file.NumRecords()
		switch nulls := boundsOf(file)[at].Nulls; {
		case nulls < 0:
			unknown = append(unknown, file)
		case nulls < n:
			withValues = append(withValues, file)
		}
	}

	isSet := rows.Not{Of: rows.Term{Column: c.name, Op: rows.IsNull}}
	for _, file := range slices.Concat(largestAndNewest(withValues), largestAndNewest(unknown)) {
		if err := sampleFile(ctx, s, file, []*sampledColumn{c}, isSet); err != nil || c.hasValues {
			return err
		}
	}
	return nil
}

// sampleFile looks at the first rows of a file for which a predicate holds, which may be nil.
func sampleFile(ctx context.Context, s *delta.Snapshot, file *delta.Add, columns []*sampledColumn, where rows.Predicate) error {
	o := rows.Options{Files: []*delta.Add{file}, Where: where, Parallel: 1, BatchRows: rowsOfFile}
	for _, c := range columns {
		o.Columns = append(o.Columns, c.name)
	}
	read, err := o.Schema(s)
	if err != nil {
		return err
	}

	for b, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return err
		}

		for i, c := range columns {
			for row := 0; !c.isReadable && row < int(b.Record.NumRows()); row++ {
				if v := columnar.ValueAt(b.Record.Column(i), read.Fields[i].Type, row); v.State == connectors.Present {
					c.hasValues = true
					c.isReadable = !c.covered(&v)
				}
			}
		}

		if b.Record.NumRows() > 0 {
			break
		}
	}

	return nil
}
