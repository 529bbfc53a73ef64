package gold

import (
	"context"
	"fmt"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// prepare binds the query to its sources. It returns ErrWaiting while one of them replaces a table that base reflects, and is not complete.
func (m *Maintainer) prepare(ctx context.Context, base *delta.Snapshot, o sql.Options) (*sql.Query, error) {
	bind := func(o sql.Options) (*sql.Query, error) { return sql.Prepare(ctx, m.Query, m.sources, o) }
	q, err := keepingTypes(base, m.Query, o, bind)
	if err != nil || base == nil {
		return q, err
	}

	recreated := false
	known := origins(base)
	for _, s := range q.Tables() {
		path := s.Table().Path()
		if was, ok := known[path]; !ok || was.ID == s.Metadata.ID {
			continue
		}

		recreated = true
		stored, err := lifecycle.Read(ctx, m.Lake, path)
		if err != nil {
			return nil, err
		}
		if stored.Incomplete || awaitsFirstResult(s) {
			return nil, fmt.Errorf("%w: %s is being recreated and does not have all its rows yet", ErrWaiting, path)
		}

		// The table may have become complete only after the query was bound to it.
		if _, err := s.Table().Snapshot(ctx); err != nil {
			return nil, err
		}
	}

	if !recreated {
		return q, nil
	}
	return keepingTypes(base, m.Query, o, bind)
}

// awaitsFirstResult reports whether a table is a gold table that was created, and has not been computed yet.
func awaitsFirstResult(s *delta.Snapshot) bool {
	_, created := s.Property(propPath)
	_, computed := s.Property(propQuery)
	return created && !computed
}
