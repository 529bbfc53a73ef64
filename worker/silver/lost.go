package silver

import (
	"context"
	"slices"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/table"
)

// LostColumns returns the columns of a table that its source has dropped or renamed, so that newer rows have NULL in them. There are
// none if it is not a silver table.
func LostColumns(ctx context.Context, s *delta.Snapshot) (columns []string, err error) {
	if _, ok := s.Property(table.PropKeys); !ok {
		return nil, nil
	}
	st, err := StateAt(ctx, s)
	if err != nil {
		return nil, err
	}

	lost := drift.Lost(st.Findings)
	for _, f := range s.Schema().Fields {
		if slices.Contains(lost, columnar.SourceName(&f)) {
			columns = append(columns, f.Name)
		}
	}

	return columns, nil
}
