package silver

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/evolve"
)

// storedValues implements gather.StoredValues for one attempt at a merge. It is only asked before a column's files are rewritten.
type storedValues struct {
	ctx  context.Context
	snap *delta.Snapshot
	// err is why a column could not be read. The attempt must then be discarded.
	err error
}

// HasLargeInteger implements gather.StoredValues.
func (s *storedValues) HasLargeInteger(col *evolve.Column) bool {
	if s.snap.Schema().Fields[col.At].Type.Kind != schema.Long { // This merge has widened it.
		return false
	}

	const largest = 1 << 53
	isLarge := rows.Or{
		rows.Term{Column: col.Name, Op: rows.Gt, Value: connectors.Int(schema.Long, largest)},
		rows.Term{Column: col.Name, Op: rows.Lt, Value: connectors.Int(schema.Long, -largest)},
	}
	return s.has(col, isLarge, func(connectors.Value) bool { return true })
}

// HasText implements gather.StoredValues.
func (s *storedValues) HasText(col *evolve.Column) bool {
	isFilled := rows.Term{Column: col.Name, Op: rows.Ne, Value: connectors.Text("")}
	return s.has(col, isFilled, func(v connectors.Value) bool { return !evolve.IsPlaceholder(&v) })
}

// has reports whether a column has a value that passes both tests. The first one skips files by their statistics.
func (s *storedValues) has(col *evolve.Column, where rows.Predicate, test func(connectors.Value) bool) bool {
	for b, err := range rows.Scan(s.ctx, s.snap, rows.Options{Columns: []string{col.Name}, Where: where, Parallel: 1, Reuse: true}) {
		if err != nil {
			s.err = fmt.Errorf("read column %s to choose its type: %w", col.Name, err)
			return true
		}

		for row := range int(b.Record.NumRows()) {
			if test(columnar.ValueAt(b.Record.Column(0), col.Type, row)) {
				return true
			}
		}
	}

	return false
}
