package sql

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
)

// States chooses the versions of tables so that readers see only whole transactions. All readers use it: queries through Options.States,
// and those that follow tables through Choose. A nil States chooses the newest versions. It is safe for concurrent use.
type States struct {
	stores   func(context.Context) ([]consistent.Store, error)
	versions stateVersions
	// smallTable is the size in bytes below which scanning a table for a key is faster than waiting for the next state.
	smallTable int64

	mu    sync.Mutex
	sinks map[sinkName]*stateSink
}

// NewStates returns a States for the sinks that stores returns. That function is called for each choice, so it should be cheap.
func NewStates(stores func(context.Context) ([]consistent.Store, error)) *States {
	return &States{stores: stores, smallTable: 1 << 20}
}

// Choose returns the versions to read of some tables, given their newest versions. The tables of each sink are read at the newest state
// that contains all of them. They keep their newest versions if there is no such state, or if its versions are gone. So do tables that
// belong to no sink.
func (s *States) Choose(ctx context.Context, newest []*delta.Snapshot) (Choice, error) {
	c := Choice{Tables: slices.Clone(newest)}
	if s == nil || len(newest) == 0 {
		return c, nil
	}
	groups, err := s.groups(ctx, newest)
	if err != nil {
		return Choice{}, err
	}

	for _, g := range groups {
		state, chosen, err := s.chooseFor(ctx, g)
		switch {
		case isGone(err):
			c.Lost = err.Error()
		case err != nil:
			return Choice{}, err
		case state != nil:
			c.add(g, state, chosen)
		}
	}

	return c, nil
}

// stateGroup is the part of a reader's tables that belongs to one sink.
type stateGroup struct {
	sink   *stateSink
	object *consistent.Object
	// These have an element for each table: its position among the reader's tables, its path in the sink's lake, and its newest version.
	positions []int
	paths     []string
	newest    []*delta.Snapshot
}

// groups reads the newest Object of each sink, and assigns the tables to the sinks that know them.
func (s *States) groups(ctx context.Context, newest []*delta.Snapshot) ([]*stateGroup, error) {
	sinks, err := s.currentSinks(ctx)
	if err != nil {
		return nil, err
	}

	var groups []*stateGroup
	for _, sink := range sinks {
		if !slices.ContainsFunc(newest, func(t *delta.Snapshot) bool { return sink.pathOf(t) != "" }) {
			continue
		}

		object, err := sink.reader.Newest(ctx)
		if errors.Is(err, consistent.ErrNone) {
			continue
		}
		if err != nil {
			return nil, err
		}
		groups = append(groups, &stateGroup{sink: sink, object: object})
	}

	// If a table has moved from one sink to another, both may know it. The sink that wrote last is the one that has it now.
	slices.SortStableFunc(groups, func(a, b *stateGroup) int { return b.object.Time.Compare(a.object.Time) })
	for i, table := range newest {
		owner := slices.IndexFunc(groups, func(g *stateGroup) bool { return g.object.Knows(g.sink.pathOf(table)) })
		if owner < 0 {
			continue
		}
		g := groups[owner]
		g.positions = append(g.positions, i)
		g.paths = append(g.paths, g.sink.pathOf(table))
		g.newest = append(g.newest, table)
	}

	return slices.DeleteFunc(groups, func(g *stateGroup) bool { return len(g.paths) == 0 }), nil
}

// currentSinks returns the sinks that have states now, and forgets the others.
func (s *States) currentSinks(ctx context.Context) ([]*stateSink, error) {
	stores, err := s.stores(ctx)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	var sinks []*stateSink
	current := map[sinkName]*stateSink{}
	for _, store := range stores {
		name := sinkName{store.Lake.URL(), store.Connector}
		if current[name] != nil {
			continue
		}
		current[name] = s.sinks[name]
		if current[name] == nil {
			current[name] = newStateSink(store)
		}
		sinks = append(sinks, current[name])
	}

	s.sinks = current
	return sinks, nil
}

// chooseFor returns the state for the tables of a sink, and their versions in it. The state is nil if none contains the tables. The
// error is a *goneError if one of its versions can no longer be read.
func (s *States) chooseFor(ctx context.Context, g *stateGroup) (*consistent.State, []*delta.Snapshot, error) {
	state, chosen, err := s.load(ctx, g)
	if !isGone(err) {
		return state, chosen, err
	}
	if g.object.Has(g.paths) { // The sink is about to publish the version that maintenance has created.
		g.sink.awaitNext(ctx, g.object.Number)
	}

	g.object, err = g.sink.reader.Newest(ctx)
	if err == nil {
		state, chosen, err = s.load(ctx, g)
	}
	if errors.Is(err, consistent.ErrNone) {
		return nil, nil, nil
	}
	return state, chosen, err
}

// load is one attempt of chooseFor.
func (s *States) load(ctx context.Context, g *stateGroup) (*consistent.State, []*delta.Snapshot, error) {
	state := g.object.Choose(g.paths)
	if state == nil {
		return nil, nil, nil
	}

	chosen := make([]*delta.Snapshot, len(g.paths))
	for i, path := range g.paths {
		var err error
		chosen[i], err = s.versions.load(ctx, g.newest[i], g.object, state, path)
		if err != nil {
			return nil, nil, err
		}
	}

	return state, chosen, nil
}

// add records that the tables of a sink are read at a state.
func (c *Choice) add(g *stateGroup, state *consistent.State, chosen []*delta.Snapshot) {
	behind := false
	for i, table := range chosen {
		c.Tables[g.positions[i]] = table
		behind = behind || table.Version < g.newest[i].Version
	}
	if behind && (c.BehindSince.IsZero() || state.Time.Before(c.BehindSince)) {
		c.BehindSince = state.Time
	}

	missing := slices.IndexFunc(g.paths, func(path string) bool { return !g.object.Has([]string{path}) })
	if missing >= 0 {
		path := g.paths[missing]
		c.Holds = append(c.Holds, Hold{Time: state.Time, Table: path, Reason: cmp.Or(g.object.Missing[path], "the sink gives no reason")})
	}
	if len(chosen) < len(c.Tables) {
		return
	}

	c.State = state
	if missing < 0 {
		c.newest = g.sink
		c.number = g.object.Number
	}
}

// noteExpired is called if a scan has found that a version has expired, so that the next query does not choose it again.
func (s *States) noteExpired(table *delta.Snapshot) {
	if s != nil {
		s.versions.markGone(table)
	}
}

// awaitMerged is for the lookup of a key that was merged after the state of a choice. The key index cannot say where the row was before,
// and the next state is usually due sooner than a scan would end.
func (s *States) awaitMerged(ctx context.Context, c Choice, table *delta.Snapshot) {
	if c.newest != nil && table.SizeBytes() >= s.smallTable {
		c.newest.awaitNext(ctx, c.number)
	}
}
