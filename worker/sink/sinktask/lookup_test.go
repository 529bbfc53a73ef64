package sinktask

import (
	"context"
	"errors"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver"
)

// busyMerger merges until it is told to stop.
type busyMerger struct {
	TableMerger
	began, end chan struct{}
}

func (m *busyMerger) Merge(context.Context, []silver.Batch) (silver.Result, error) {
	m.began <- struct{}{}
	<-m.end
	return silver.Result{Committed: true}, nil
}

func (m *busyMerger) Close(context.Context) error { return nil }

// TestLookUpsTakeTurns checks that key lookups wait while a merge changes the index, that callers that cannot wait get
// an error, and that a watcher that has stopped is forgotten.
func TestLookUpsTakeTurns(t *testing.T) {
	t.Parallel()
	r := &Runner{OpenTables: newOpenTables()}
	m := &busyMerger{began: make(chan struct{}), end: make(chan struct{})}
	s := &sharedMerger{
		index:       newIndexBudget(mib, newIndexes()).Join(nil),
		TableMerger: m,
		at:          tableAt{"lake", "silver/a"},
		of:          r.OpenTables,
		turn:        make(chan struct{}, 1),
		find:        func([]connectors.Value) (rows.Place, error) { return rows.Place{Row: 7}, nil },
	}

	r.OpenTables.merged[s.at] = s
	news, stop := r.OpenTables.watch("lake", []string{"silver/a", "silver/b"})
	if p, err := r.Find(t.Context(), "lake", "silver/a", nil); err != nil || p.Row != 7 {
		t.Errorf("%+v, %v", p, err)
	}
	if _, err := r.Find(t.Context(), "lake", "silver/b", nil); !errors.Is(err, ErrNotHere) {
		t.Errorf("a table that is merged elsewhere: %v", err)
	}

	done := make(chan error, 1)
	go func() { _, err := s.Merge(context.Background(), nil); done <- err }()
	<-m.began
	short, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
	defer cancel()

	if _, err := r.Find(short, "lake", "silver/a", nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("during a merge: %v", err)
	}

	close(m.end)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if _, err := r.Find(t.Context(), "lake", "silver/a", nil); err != nil {
		t.Errorf("after the merge: %v", err)
	}

	stop()
	r.OpenTables.committed(s.at)
	if err := s.Close(t.Context()); err != nil || len(r.OpenTables.merged)+len(r.OpenTables.watchers) != 0 || len(news) != 0 {
		t.Errorf("%v, %d tables, %d watchers", err, len(r.OpenTables.merged), len(r.OpenTables.watchers))
	}
}
