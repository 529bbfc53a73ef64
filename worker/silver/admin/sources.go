package admin

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// SourceTables returns the source tables that a silver table has rows of, or nil if they are not all known.
func SourceTables(ctx context.Context, s *delta.Snapshot) (tables []string, err error) {
	at, ok := s.Txn(progress.Of(s, "").StateID())
	if !ok || s.Schema().Index(lakeformat.ColSource) >= 0 {
		return nil, nil
	}
	st, err := mergestate.NewStore(s.Table().Bucket(), s.Table().Path()).Peek(ctx, at)
	if err != nil {
		return nil, err
	}

	for _, t := range st.Topics {
		if t.Table == "" || t.Mixed {
			return nil, nil
		}
		tables = append(tables, t.Table)
	}

	return tables, nil
}
