package silver

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// LostColumns finds the columns of one table that its source has dropped or renamed, so that newer rows have NULL in them. The zero value
// is ready.
type LostColumns struct {
	// sourceNames are those of the columns in the state with this number, of the table with this ID.
	sourceNames []string
	state       int64
	tableID     string
}

// Find returns the lost columns of a version. There are none if it is not a silver table.
func (l *LostColumns) Find(ctx context.Context, s *delta.Snapshot) (columns []string, err error) {
	if _, ok := s.Property(table.PropKeys); !ok {
		return nil, nil
	}

	err = l.read(ctx, s)
	if errors.Is(err, objstore.ErrNotFound) { // Only the latest states are kept.
		err = l.readNewest(ctx, s.Table())
	}
	if err != nil {
		return nil, err
	}

	for _, f := range s.Schema().Fields {
		if slices.Contains(l.sourceNames, columnar.SourceName(&f)) {
			columns = append(columns, f.Name)
		}
	}

	return columns, nil
}

// read reads the state of a version, unless it was the last one.
func (l *LostColumns) read(ctx context.Context, s *delta.Snapshot) error {
	number := stateNumber(s, progress.Of(s, ""))
	if number == l.state && s.Metadata.ID == l.tableID {
		return nil
	}

	st, err := mergestate.NewStore(s.Table().Bucket(), s.Table().Path()).Peek(ctx, number)
	if err != nil {
		return err
	}
	*l = LostColumns{sourceNames: drift.Lost(st.Findings), state: number, tableID: s.Metadata.ID}
	return nil
}

// readNewest reads the newest state of a table. If that is missing too, the table's own task reports it.
func (l *LostColumns) readNewest(ctx context.Context, t *delta.Table) error {
	newest, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}
	if err := l.read(ctx, newest); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	return nil
}
