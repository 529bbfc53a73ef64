package gold

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/tableio"
)

// sources is the Catalog of a gold query: the tables of the lake, opened once.
type sources struct {
	lake    objstore.Bucket
	states  *sql.States
	tables  map[string]*delta.Table
	missing map[string]*missingSource
	choice  sql.Choice // the last one
	// forced reports whether the current step reads the newest versions although there is a state.
	forced bool
}

// missingSource is a table that the query waits for, such as that of an empty topic.
type missingSource struct {
	err    error
	opener tableio.Opener
}

// Table implements sql.Catalog.
func (s *sources) Table(ctx context.Context, name []string) (*delta.Table, error) {
	path := sql.Path(name)
	if t := s.tables[path]; t != nil {
		return t, nil
	}

	if known := s.missing[path]; known != nil {
		if _, err := known.opener.Open(ctx, s.lake, path); errors.Is(err, delta.ErrNotTable) {
			return nil, known.err
		}
	}

	t, err := sql.Lake{Bucket: s.lake}.Table(ctx, name)
	switch {
	case err == nil:
		s.tables[path] = t
	case errors.Is(err, delta.ErrNotTable):
		s.missing[path] = &missingSource{err: err}
	}
	return t, err
}

// choose sets the choice to the versions that the next step reads.
func (s *sources) choose(ctx context.Context) error {
	var newest []*delta.Snapshot
	for _, path := range slices.Sorted(maps.Keys(s.tables)) {
		snap, err := s.tables[path].Snapshot(ctx)
		if err != nil {
			return err
		}
		newest = append(newest, snap)
	}

	// No state can list later versions than the newest ones, so an idle table does not have to read the states, unless it has to
	// notice that they can be read again.
	if s.choice.Lost == "" && maps.Equal(versionsOf(newest), versionsOf(s.choice.Tables)) {
		return nil
	}
	choice, err := s.states.Choose(ctx, newest)
	if err == nil {
		s.choice = choice
	}
	return err
}

// chosen returns the chosen versions of some sources, in their order.
func (s *sources) chosen(like []*delta.Snapshot) []*delta.Snapshot {
	byPath := map[string]*delta.Snapshot{}
	for _, snap := range s.choice.Tables {
		byPath[snap.Table().Path()] = snap
	}
	var out []*delta.Snapshot
	for _, snap := range like {
		out = append(out, byPath[snap.Table().Path()])
	}
	return out
}

// checkAhead returns ErrAhead if the chosen state is before versions that a table reflects. Versions that this node cannot see at all are
// left to checkVisible.
func (s *sources) checkAhead(reflected versions) error {
	for _, snap := range s.choice.Tables {
		path := snap.Table().Path()
		was := reflected[path]
		if was.ID == snap.Metadata.ID && snap.Version < was.Number && was.Number <= snap.Table().Cached().Version {
			return fmt.Errorf("%w: it reflects version %d of %s, and the state has version %d", ErrAhead, was.Number, path, snap.Version)
		}
	}
	return nil
}

// forceErasures chooses the newest versions if a source has erased rows since the versions that a table reflects, and reports whether it
// has done so. It is for a table that is ahead of its state, which must not keep erased rows while it waits for the next one.
func (s *sources) forceErasures(reflected versions) bool {
	var newest []*delta.Snapshot
	for _, chosen := range s.choice.Tables {
		snap := chosen.Table().Cached()
		newest = append(newest, snap)
		s.forced = s.forced || reflected[snap.Table().Path()].Number < snap.ErasedVersions().Successor
	}

	if s.forced {
		s.choice = sql.Choice{Tables: newest, Lost: "rows were erased while the table was ahead of the last state"}
	}
	return s.forced
}
