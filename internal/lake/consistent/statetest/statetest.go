// Package statetest writes the states of a sink for the tests of readers.
package statetest

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// Reason is why the tables that are given to Publish as missing are not in a state.
const Reason = "it is being copied"

// Sink stands for a sink that sets transactions.source.
type Sink struct {
	consistent.Store
	tb   testing.TB
	last *consistent.Object
}

// New returns a Sink that has not written a state yet.
func New(tb testing.TB, lake objstore.Bucket, connector string) *Sink {
	return &Sink{Lake: lake, Connector: connector, tb: tb, last: &consistent.Object{Connector: connector}}
}

// Stores is the argument of sql.NewStates for a lake with only this sink.
func (s *Sink) Stores(context.Context) ([]consistent.Store, error) {
	return []consistent.Store{s.Store}, nil
}

// Capture returns a state with the newest versions of some tables, without writing it.
func (s *Sink) Capture(paths ...string) consistent.State {
	s.tb.Helper()
	state := consistent.State{Time: time.Now(), Tables: map[string]consistent.Table{}}
	for _, path := range paths {
		t, err := delta.Open(s.tb.Context(), s.Lake, path)
		if err != nil {
			s.tb.Fatal(err)
		}
		state.Tables[path] = consistent.Table{ID: t.Cached().Metadata.ID, Version: t.Cached().Version}
	}

	return state
}

// Publish writes a state. missing are the paths of the sink's tables that are not in it.
func (s *Sink) Publish(state consistent.State, missing ...string) {
	s.tb.Helper()
	reasons := map[string]string{}
	for _, path := range missing {
		reasons[path] = Reason
	}
	s.last = s.last.Next(state, reasons)
	if err := s.Write(s.tb.Context(), s.last); err != nil {
		s.tb.Error(err)
	}
}
