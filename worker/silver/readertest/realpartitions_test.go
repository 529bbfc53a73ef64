//go:build real

package readertest

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/engines"
)

// TestRealReadersSeePartitionColumns reads each partition of silver tables with a filter on its column.
func TestRealReadersSeePartitionColumns(t *testing.T) {
	python := engines.Start(t, "python")
	partitionedHistory(t, func() objstore.Bucket { return directoryLake(t) }, func(p *pipeline, column string) {
		counts := map[string]int64{}
		for a := range p.snapshot(silverPath).Files() {
			value, _, _ := a.PartitionValues.Get(column)
			n, _ := a.NumRecords()
			if a.DeletionVector != nil {
				n -= a.DeletionVector.Cardinality
			}
			counts[value] += n
		}

		for value, count := range counts {
			where := fmt.Sprintf("%s = '%s'", column, value)
			var first []string
			for _, engine := range []string{"delta-rs", "duckdb", "polars"} {
				lines, err := python.Ask(engines.Request{Do: "read", Engine: engine, Path: p.directory(silverPath), Where: where})
				p.must(err)
				if first == nil {
					first = lines
				}
				if int64(len(lines)) != count || !slices.Equal(lines, first) {
					t.Errorf("%s reads %d rows where %s, want %d that are equal in all engines", engine, len(lines), where, count)
				}
			}
		}
	})
}
