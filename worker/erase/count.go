package erase

import (
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
)

// countVisible returns how many of some rows no deletion vector hides.
func countVisible(ctx context.Context, t *delta.Table, places map[*delta.Add][]int64) (n int, err error) {
	for f, positions := range places {
		deleted, err := rows.DeletedRows(ctx, t, f)
		if err != nil {
			return 0, err
		}
		for _, at := range positions {
			if deleted == nil || !deleted.Contains(uint64(at)) {
				n++
			}
		}
	}

	return n, nil
}

// countLive returns how many of the rows at some ascending positions are current: neither deleted, nor marked as deleted, nor ended.
func countLive(ctx context.Context, s *delta.Snapshot, places map[*delta.Add][]int64) (n int, err error) {
	if len(places) == 0 {
		return 0, nil
	}

	options := rows.Options{Columns: []string{}, Files: slices.Collect(maps.Keys(places)), Positions: true, Reuse: true}
	for _, name := range []string{lakeformat.ColDeleted, lakeformat.ColEndSequence} {
		if s.Schema().Index(name) >= 0 {
			options.Columns = append(options.Columns, name)
		}
	}

	read, err := options.Schema(s)
	if err != nil {
		return 0, err
	}

	for batch, err := range rows.Scan(ctx, s, options) {
		if err != nil {
			return 0, err
		}

		for row, at := range batch.Positions {
			if _, isWanted := slices.BinarySearch(places[batch.File], at); isWanted && !isPast(batch, read, row) {
				n++
			}
		}
	}

	return n, nil
}

// isPast reports whether a row is a soft delete or a version that has ended.
func isPast(batch rows.Batch, columns schema.Schema, row int) bool {
	valueOf := func(name string) (v connectors.Value) {
		if i := columns.Index(name); i >= 0 {
			v = columnar.ValueAt(batch.Record.Column(i), columns.Fields[i].Type, row)
		}
		return v
	}
	return valueOf(lakeformat.ColDeleted).Int != 0 || valueOf(lakeformat.ColEndSequence).Str != ""
}
