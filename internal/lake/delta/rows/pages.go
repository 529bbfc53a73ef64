package rows

import (
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// The merges of a silver table read single stored rows if it is a history, or if updates omit values. Small pages make that cheaper, but
// DuckDB spends about 20 µs on each page. So the fewer columns a merge reads, the smaller their pages can be. These numbers of rows slow
// down a scan of all columns by about a tenth.
const (
	anyColumnPageRows  = 6144
	largeValuePageRows = 2048
	stampPageRows      = 1024
)

// largeValueBytes is the size from which a value suggests that updates will omit it. PostgreSQL does so in rows of more than 2 kB.
const largeValueBytes = 1000

const (
	columnSequence    = "_cdc_sequence"
	columnEndSequence = "_cdc_end_sequence" // Only a history has it.
	columnCarried     = "_cdc_carried"      // A table gets it when an update first omits a value.
)

// isMerged reports whether a table is a silver table whose rows change.
func isMerged(s *delta.Snapshot) bool {
	_, silver := s.Property(propKeys)
	return silver && !s.PropertyIs(lakeformat.PropAppend)
}

// smallPages is the columnar.WriterOptions.SmallPages of such a table. Large values count before any update has omitted one, since most
// rows are written by then.
func smallPages(first arrow.Record) map[string]int {
	rows := map[string]int{}
	for i, column := range first.Columns() {
		if hasLargeValue(column) {
			rows[first.ColumnName(i)] = largeValuePageRows
		}
	}

	isHistory := first.Schema().HasField(columnEndSequence)
	switch {
	case len(rows) > 0 && !isHistory: // A merge reads these together with an omitted value.
		rows[columnSequence] = stampPageRows
		rows[columnCarried] = stampPageRows
	case isHistory || first.Schema().HasField(columnCarried):
		for i := range first.Columns() {
			if name := first.ColumnName(i); rows[name] == 0 {
				rows[name] = anyColumnPageRows
			}
		}
	}

	return rows
}

// hasLargeValue reports whether a column has a large string or binary.
func hasLargeValue(column arrow.Array) bool {
	texts, ok := column.(interface{ ValueOffsets() []int32 })
	if !ok || column.Len() == column.NullN() {
		return false
	}

	offsets := texts.ValueOffsets()
	for i, end := range offsets[1:] {
		if end-offsets[i] >= largeValueBytes {
			return true
		}
	}
	return false
}
