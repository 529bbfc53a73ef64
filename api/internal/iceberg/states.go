package iceberg

import (
	"context"
	"errors"
	"sort"
	"sync"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/iceberg/export"
)

// Sinks returns the states of each sink that currently writes any.
type Sinks func(ctx context.Context) ([]consistent.Store, error)

// sink is a sink that writes states.
type sink struct {
	consistent.Store
	reader *consistent.Reader
}

// state returns the state with a number. The last state of a table that has failed outlasts its own Object, as part of the newest one.
func (s sink) state(ctx context.Context, number int64) (*consistent.Object, error) {
	object, err := s.Read(ctx, number)
	if !errors.Is(err, consistent.ErrNone) {
		return object, err
	}
	newest, err := s.reader.Newest(ctx)
	if err != nil {
		return nil, err
	}

	for _, earlier := range newest.Earlier {
		if earlier.Number == number {
			return &consistent.Object{Connector: newest.Connector, State: earlier}, nil
		}
	}

	return nil, consistent.ErrNone
}

// sinkList keeps the Reader of each sink from one request to the next.
type sinkList struct {
	find Sinks // nil: there are none

	mu      sync.Mutex
	readers map[string]*consistent.Reader
}

// current returns the sinks that write states, and forgets all others.
func (l *sinkList) current(ctx context.Context) ([]sink, error) {
	if l.find == nil {
		return nil, nil
	}
	stores, err := l.find(ctx)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	var sinks []sink
	readers := map[string]*consistent.Reader{}
	for _, s := range stores {
		reader := l.readers[s.Connector]
		if reader == nil {
			reader = consistent.NewReader(s)
		}
		readers[s.Connector] = reader
		sinks = append(sinks, sink{s, reader})
	}

	l.readers = readers
	return sinks, nil
}

// tableStates finds the states of one table for one load.
type tableStates struct {
	sinks *sinkList
	path  string

	// Newest sets these if a state has the table.
	store consistent.Store
	state *consistent.State
}

var _ export.States = (*tableStates)(nil)

// Newest implements export.States.
func (t *tableStates) Newest(ctx context.Context) (consistent.Table, bool, error) {
	sinks, err := t.sinks.current(ctx)
	if err != nil {
		return consistent.Table{}, false, err
	}

	t.state = nil
	for _, s := range sinks {
		object, err := s.reader.Newest(ctx)
		// A damaged state must not fail every table of the lake. Other errors pass, and must not be answered with parts of transactions.
		if errors.Is(err, consistent.ErrNone) || errors.Is(err, consistent.ErrUnreadable) {
			continue
		}
		if err != nil {
			return consistent.Table{}, false, err
		}

		// Two sinks know a table if one has taken it over from the other.
		state := object.Choose([]string{t.path})
		if state != nil && (t.state == nil || state.Time.After(t.state.Time)) {
			t.store = s.Store
			t.state = state
		}
	}

	if t.state == nil {
		return consistent.Table{}, false, nil
	}
	return t.state.Tables[t.path], true, nil
}

// maxStatesBack is the number of states in which AtMost searches, which takes eight reads. It looks for a state of some seconds ago.
const maxStatesBack = 255

// AtMost implements export.States.
func (t *tableStates) AtMost(ctx context.Context, limit int64) (version int64, found bool) {
	id := t.state.Tables[t.path].ID
	back := int(min(t.state.Number-1, maxStatesBack))

	// The versions of a table never decrease, so each match of the bisection is newer than the one before.
	sort.Search(back, func(i int) bool {
		object, err := t.store.Read(ctx, t.state.Number-1-int64(i))
		if err != nil {
			return true
		}

		state := object.Choose([]string{t.path})
		if state == nil || state.Tables[t.path].ID != id {
			return true
		}
		if state.Tables[t.path].Version > limit {
			return false
		}

		version = state.Tables[t.path].Version
		found = true
		return true
	})
	return version, found
}
