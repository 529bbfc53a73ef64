package bronze

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/privacy/scrub"
)

// sampleFiles is the number of files whose first rows SampleColumns reads.
const sampleFiles = 8

// SampleColumns returns those of some columns that the rows in a sample of a topic's events have. The sample includes the oldest and the
// newest file.
func SampleColumns(ctx context.Context, s *delta.Snapshot, topic string, names []string) (found []string, err error) {
	files := slices.SortedFunc(s.Files(), optimize.Age)
	n := min(len(files), sampleFiles)
	for i := range n {
		f := files[i*(len(files)-1)/max(n-1, 1)]
		o := deltarows.Options{Columns: []string{"topic", "before", "after"}, Files: []*delta.Add{f}, Parallel: 1, BatchRows: windowRows}
		for b, err := range deltarows.Scan(ctx, s, o) {
			if err != nil {
				return nil, fmt.Errorf("read %s of %s: %w", f.Path, s.Table().URL(), err)
			}

			for row := range int(b.Record.NumRows()) {
				text := func(col int) string { return columnar.ValueAt(b.Record.Column(col), schema.Of(schema.String), row).Str }
				for _, name := range names {
					if text(0) == topic && !slices.Contains(found, name) && (scrub.Has(text(1), name) || scrub.Has(text(2), name)) {
						found = append(found, name)
					}
				}
			}

			break
		}
	}

	return found, nil
}
