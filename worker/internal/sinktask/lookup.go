package sinktask

import (
	"context"
	"errors"
	"sync"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/delta/rows"
	"sluice.io/sluice/worker/silver"
)

// ErrNotHere reports that no task of this node merges a table.
var ErrNotHere = errors.New("the table is not merged on this node")

// openTables holds the silver tables that tasks of this node merge, by lake and path. Others can look up rows in their
// key indexes. It also knows who watches the commits to any table.
type openTables struct {
	mu       sync.Mutex
	merged   map[tableAt]*sharedMerger
	watchers map[tableAt][]chan<- struct{}
}

// tableAt is a table: its lake's URL, and its path there.
type tableAt struct{ lake, path string }

func newOpenTables() *openTables {
	return &openTables{merged: map[tableAt]*sharedMerger{}, watchers: map[tableAt][]chan<- struct{}{}}
}

// Find returns the place of the row with this key, in a table that this node merges. The error is ErrNotHere if it does
// not, and silver.ErrNoPlace if the index does not know the place.
func (r *Runner) Find(ctx context.Context, lake, path string, key []connectors.Value) (rows.Place, error) {
	r.open.mu.Lock()
	m := r.open.merged[tableAt{lake, path}]
	r.open.mu.Unlock()
	if m == nil {
		return rows.Place{}, ErrNotHere
	}
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return rows.Place{}, ctx.Err()
	}
	return m.find(key)
}

// watch signals on news each commit by this node to some tables of a lake, until stop is called. news buffers one signal.
func (t *openTables) watch(lake string, paths []string) (news <-chan struct{}, stop func()) {
	c := make(chan struct{}, 1)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range paths {
		at := tableAt{lake, p}
		t.watchers[at] = append(t.watchers[at], c)
	}
	return c, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, p := range paths {
			at := tableAt{lake, p}
			var left []chan<- struct{}
			for _, w := range t.watchers[at] {
				if w != c {
					left = append(left, w)
				}
			}
			t.watchers[at] = left
			if left == nil {
				delete(t.watchers, at)
			}
		}
	}
}

// committed notifies those who watch a table.
func (t *openTables) committed(at tableAt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.watchers[at] {
		select {
		case w <- struct{}{}:
		default: // it has not heard of the last one yet
		}
	}
}

// sharedMerger guards a Merger, which only one goroutine may use at a time.
type sharedMerger struct {
	tableMerger
	at   tableAt
	of   *openTables
	find func(key []connectors.Value) (rows.Place, error)
	turn chan struct{}
}

// share allows others to look up rows in a table that a task has opened, until the task closes it.
func (t *openTables) share(m *silver.Merger, lake, path string) tableMerger {
	s := &sharedMerger{tableMerger: m, at: tableAt{lake, path}, of: t, find: m.Find, turn: make(chan struct{}, 1)}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.merged[s.at] = s
	return s
}

func (s *sharedMerger) take() func() {
	s.turn <- struct{}{}
	return func() { <-s.turn }
}

// Merge implements tableMerger.
func (s *sharedMerger) Merge(ctx context.Context, batches []silver.Batch) (silver.Result, error) {
	defer s.take()()
	return s.tableMerger.Merge(silver.WithLender(ctx, func() func() {
		<-s.turn
		return func() { s.turn <- struct{}{} }
	}), batches)
}

// Follow implements tableMerger.
func (s *sharedMerger) Follow(ctx context.Context, feed, table string, topics []int64, newest int64) error {
	defer s.take()()
	return s.tableMerger.Follow(ctx, feed, table, topics, newest)
}

// Stats implements tableMerger.
func (s *sharedMerger) Stats() silver.Stats {
	defer s.take()()
	return s.tableMerger.Stats()
}

// Flush implements tableMerger.
func (s *sharedMerger) Flush(ctx context.Context) error {
	defer s.take()()
	return s.tableMerger.Flush(ctx)
}

// Idle implements tableMerger.
func (s *sharedMerger) Idle(ctx context.Context) error {
	defer s.take()()
	return s.tableMerger.Idle(ctx)
}

// Close implements tableMerger.
func (s *sharedMerger) Close(ctx context.Context) error {
	s.of.mu.Lock()
	if s.of.merged[s.at] == s {
		delete(s.of.merged, s.at)
	}
	s.of.mu.Unlock()
	defer s.take()()
	return s.tableMerger.Close(ctx)
}

// Refresh implements tableMerger.
func (s *sharedMerger) Refresh(ctx context.Context) (*delta.Snapshot, error) {
	defer s.take()()
	return s.tableMerger.Refresh(ctx)
}
