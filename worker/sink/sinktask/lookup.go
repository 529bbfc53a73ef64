package sinktask

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/mergestate"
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
	r.OpenTables.mu.Lock()
	m := r.OpenTables.merged[tableAt{lake, path}]
	r.OpenTables.mu.Unlock()
	if m == nil {
		return rows.Place{}, ErrNotHere
	}

	m.index.Use()
	place, err := m.findInTurn(ctx, key)
	if !errors.Is(err, silver.ErrSuspended) {
		return place, err
	}

	select {
	case <-m.index.demand():
		return m.findInTurn(ctx, key)
	case <-time.After(reopenWait):
		return place, err
	case <-ctx.Done():
		return rows.Place{}, ctx.Err()
	}
}

// reopenWait is how long a lookup waits for a closed table to be opened. After that its caller scans the table.
const reopenWait = 3 * time.Second

func (s *sharedMerger) findInTurn(ctx context.Context, key []connectors.Value) (rows.Place, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return rows.Place{}, ctx.Err()
	}
	return s.find(key)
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
	TableMerger
	at    tableAt
	of    *openTables
	find  func(key []connectors.Value) (rows.Place, error)
	turn  chan struct{}
	index *IndexShare
}

// Share allows others to look up rows in a table that a task has opened, until the task closes it.
func (t *openTables) Share(m *silver.Merger, index *IndexShare, lake, path string) TableMerger {
	s := &sharedMerger{TableMerger: m, index: index, at: tableAt{lake, path}, of: t, find: m.Find, turn: make(chan struct{}, 1)}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.merged[s.at] = s
	return s
}

func (s *sharedMerger) take() func() {
	s.turn <- struct{}{}
	return func() { <-s.turn }
}

// Merge implements TableMerger.
func (s *sharedMerger) Merge(ctx context.Context, batches []silver.Batch) (silver.Result, error) {
	defer s.take()()
	return s.TableMerger.Merge(silver.WithLender(ctx, func() func() {
		<-s.turn
		return func() { s.turn <- struct{}{} }
	}), batches)
}

// Follow implements TableMerger.
func (s *sharedMerger) Follow(ctx context.Context, progressKey, table string, topics []int64, newest int64) error {
	defer s.take()()
	return s.TableMerger.Follow(ctx, progressKey, table, topics, newest)
}

// Stats implements TableMerger.
func (s *sharedMerger) Stats() silver.Stats {
	defer s.take()()
	return s.TableMerger.Stats()
}

// Flush implements TableMerger.
func (s *sharedMerger) Flush(ctx context.Context) error {
	defer s.take()()
	return s.TableMerger.Flush(ctx)
}

// Idle implements TableMerger.
func (s *sharedMerger) Idle(ctx context.Context) error {
	defer s.take()()
	return s.TableMerger.Idle(ctx)
}

// Close implements TableMerger.
func (s *sharedMerger) Close(ctx context.Context) error {
	s.of.mu.Lock()
	if s.of.merged[s.at] == s {
		delete(s.of.merged, s.at)
	}
	s.of.mu.Unlock()
	defer s.take()()
	return s.TableMerger.Close(ctx)
}

// Refresh implements TableMerger.
func (s *sharedMerger) Refresh(ctx context.Context) (*delta.Snapshot, error) {
	defer s.take()()
	return s.TableMerger.Refresh(ctx)
}

// Suspend implements TableMerger.
func (s *sharedMerger) Suspend() bool {
	defer s.take()()
	return s.TableMerger.Suspend()
}

// Reopen implements TableMerger.
func (s *sharedMerger) Reopen(ctx context.Context) error {
	defer s.take()()
	return s.TableMerger.Reopen(ctx)
}

// FitIndex implements TableMerger.
func (s *sharedMerger) FitIndex(ctx context.Context) {
	defer s.take()()
	s.TableMerger.FitIndex(ctx)
}

// TableMerger is the part of silver.Merger that a table task needs.
type TableMerger interface {
	Progress(progressKey string) int64
	Follow(ctx context.Context, progressKey, table string, topics []int64, newest int64) error
	Merge(ctx context.Context, batches []silver.Batch) (silver.Result, error)
	Stats() silver.Stats
	Copy() mergestate.Copy
	Final() (*delta.Snapshot, bool)
	AtRest() bool
	Flush(ctx context.Context) error
	Refresh(ctx context.Context) (*delta.Snapshot, error)
	Idle(ctx context.Context) error
	Close(ctx context.Context) error

	Suspend() bool
	Suspended() bool
	Reopen(ctx context.Context) error
	FitIndex(ctx context.Context)
	BufferBytes() int64
	ReleaseBuffers()
}

// isUpgrading implements silver.Options.Upgrading.
func (r *Runner) isUpgrading() bool { return !r.Options.Ownership.CanRequire(cluster.NextVersion) }

// mayUseNewForms implements silver.Options.MayUseNewForms. A cluster that this release has founded has no rollback to end, but admits the
// nodes of the previous one until it requires the version.
func (r *Runner) mayUseNewForms() bool {
	coord := r.Options.Ownership
	if cluster.RollbackWindowOf(coord).IsNarrowedBy(cluster.NextVersion) {
		return false
	}
	return coord.Require(context.Background(), cluster.NextVersion) == nil // The coordinator limits the wait.
}

// SilverOptions returns the options that merging a table and following it have in common.
func (r *Runner) SilverOptions(lake objstore.Bucket, path string, cfg *config.Sink) silver.Options {
	o := silver.Options{
		Bucket:      lake,
		Path:        path,
		Connector:   cfg.Name,
		Config:      cfg,
		Spares:      r.Pools.spares,
		Memory:      r.Pools.storedRows,
		Compactions: r.Pools.largeRows,
		Rewrites:    r.Pools.rewrites,
		Logger:      r.log,
	}
	if published := r.Options.Published; published != nil {
		o.Published = func(ctx context.Context) bool { return published(ctx, lake, cfg.Catalog != nil) }
	}

	o.Upgrading = r.isUpgrading
	o.MayUseNewForms = r.mayUseNewForms

	if r.Crashes {
		o.Bucket = middleware.Wrap(lake, middleware.Put|middleware.PutIfAbsent, r.crashBefore)
	}
	if r.Options.DataDir != "" {
		o.DataDir = filepath.Join(r.Options.DataDir, "index")
	}
	return o
}
