package publisher

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/lakestate"
	"sluice.io/sluice/connectors/sql"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/internal/iceberg/catalog"
	"sluice.io/sluice/internal/iceberg/export"
	"sluice.io/sluice/internal/lakenames"
)

const (
	tick = time.Second
	// listEvery is how often the lake is searched for tables that no node has made. After changes were missed it is searched sooner, but
	// not more often than listAfterDoubt, since that takes a request for each table.
	listEvery      = 24 * time.Hour
	listAfterDoubt = time.Minute
	routeEvery     = time.Minute
	// requestTimeout limits a listing of the lake, and the publication of a group.
	requestTimeout = 10 * time.Minute
)

// worker publishes the tables of one Destination.
type worker struct {
	Options
	destination Destination
	stop        context.CancelFunc
	wake        chan struct{}

	// Only run uses these.
	to       *export.Destination       // nil: the lake has not been opened
	names    map[string]lakenames.Name // of all tables in the lake, by path
	tables   map[string]*table         // those that are published here, by path
	groups   map[string]*group
	paidAt   map[string]time.Time // when the earlier publications of each connector are paid for
	listedAt time.Time
	routedAt time.Time
	doubted  bool // the lake may have tables that names lacks
	outage   outage

	mu     sync.Mutex
	inbox  inbox
	status status
}

// inbox has what others have told a worker since its last round.
type inbox struct {
	changes             map[Change]time.Time // when each was first reported
	incomplete, reroute bool
	list                bool                     // the round searches the lake for tables
	urgent              map[string]chan struct{} // by path; the round closes them
	finished            []chan struct{}          // the round publishes all changes, and closes them
}

// status is what others may know of a worker.
type status struct {
	lake     string               // the URL of the bucket
	behind   map[string]time.Time // since when each table has had unpublished changes, or zero
	problems []Problem
	short    []shortHistory
	complete bool
	failing  bool // the catalog or the lake does not answer

	refusedDataPaths []Problem
}

// outage is a problem of the whole catalog or lake.
type outage struct {
	err      error
	failures int
	retryAt  time.Time
}

// maxRetryPause limits the time between attempts during an outage.
const maxRetryPause = 15 * time.Second

func newWorker(o Options, d Destination, stop context.CancelFunc) *worker {
	return &worker{
		Options:     o,
		destination: d,
		stop:        stop,
		wake:        make(chan struct{}, 1),
		inbox:       newInbox(),
		tables:      map[string]*table{},
		groups:      map[string]*group{},
		paidAt:      map[string]time.Time{},
	}
}

func newInbox() inbox {
	return inbox{changes: map[Change]time.Time{}, urgent: map[string]chan struct{}{}}
}

func (w *worker) note(r Report) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inbox.incomplete = w.inbox.incomplete || r.Incomplete
	for _, c := range r.Changes {
		if _, known := w.inbox.changes[c]; !known {
			w.inbox.changes[c] = time.Now()
		}
	}

	if len(r.Changes) > 0 {
		w.wakeUp()
	}
}

func (w *worker) wakeUp() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *worker) flush(ctx context.Context, c Change) {
	w.mu.Lock()
	_, published := w.status.behind[c.Path]
	if !published || w.status.lake != c.Lake || w.status.failing {
		w.mu.Unlock()
		return
	}

	done := w.inbox.urgent[c.Path]
	if done == nil {
		done = make(chan struct{})
		w.inbox.urgent[c.Path] = done
	}
	w.mu.Unlock()
	w.wakeUp()

	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (w *worker) finish(ctx context.Context) {
	done := make(chan struct{})
	w.mu.Lock()
	w.inbox.finished = append(w.inbox.finished, done)
	w.mu.Unlock()
	w.wakeUp()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// finishWithNewTables is like finish, and also finds the tables that a node has created just before it stopped. The known ones come first,
// since listing a large lake may take all of the time.
func (w *worker) finishWithNewTables(ctx context.Context) {
	w.finish(ctx)

	w.mu.Lock()
	w.inbox.list = true
	w.mu.Unlock()
	w.finish(ctx)
}

// makeAllDue has the next round check every table, since nodes that have stopped report nothing. Known changes come first.
func (w *worker) makeAllDue() {
	w.outage.retryAt = time.Time{}
	for _, g := range w.groups {
		g.triedAt = time.Time{}
	}
	for _, t := range w.tables {
		t.checkedAt = time.Time{}
		t.urgent = !t.changedAt.IsZero()
	}
}

// lags returns how far each table is behind. It includes the inbox, since a round may hang.
func (w *worker) lags() map[Change]time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	lags := map[Change]time.Duration{}
	for path, since := range w.status.behind {
		c := Change{w.status.lake, path}
		lags[c] = now.Sub(cmp.Or(since, w.inbox.changes[c], now))
	}
	return lags
}

func (w *worker) run(ctx context.Context) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()

	for ctx.Err() == nil {
		if err := guard.Do(func() error { w.round(ctx); return nil }); err != nil {
			w.Log.Error("publishing in the catalog failed", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-ticker.C:
		case <-w.wake:
		}
	}
}

// round publishes the groups that are due.
func (w *worker) round(ctx context.Context) {
	w.mu.Lock()
	in := w.inbox
	w.inbox = newInbox()
	w.mu.Unlock()
	defer func() {
		for _, done := range in.urgent {
			close(done)
		}
		for _, done := range in.finished {
			close(done)
		}
	}()

	w.take(in)
	if len(in.finished) > 0 {
		w.makeAllDue()
	}
	if time.Now().Before(w.outage.retryAt) || !w.Leads(w.destination) {
		w.report(false)
		return
	}

	var err error
	listed, tried := in.list || w.listingDue(), false
	if listed {
		err = w.findTables(ctx)
	}

	w.report(false)
	if err == nil {
		tried, err = w.publishDue(ctx)
	}
	if ctx.Err() != nil {
		return
	}
	if listed || tried || len(w.tables) == 0 {
		w.noteOutage(err)
	}
	w.report(true)
}

func (w *worker) noteOutage(err error) {
	if err == nil {
		w.outage = outage{}
		return
	}
	if w.outage.failures == 1 {
		w.Log.Warn("the catalog is not up to date", "error", err)
	}

	w.outage.err = err
	w.outage.retryAt = time.Now().Add(min(time.Duration(w.outage.failures)*tick, maxRetryPause))
	w.outage.failures++
}

// take applies an inbox.
func (w *worker) take(in inbox) {
	if w.names == nil { // The first listing finds all tables, and takes them for changed.
		return
	}
	if in.incomplete {
		w.doubted = true
		for _, t := range w.tables {
			t.checkEvery = t.target.Interval
		}
	}

	changes := map[string]time.Time{}
	for c, at := range in.changes {
		if c.Lake == w.to.Lake.URL() {
			changes[c.Path] = at
		}
	}

	for _, path := range slices.Sorted(maps.Keys(changes)) { // A table comes before those in its directory.
		in.reroute = w.discover(path) || in.reroute
	}
	if in.reroute || time.Since(w.routedAt) > routeEvery {
		w.route()
	}

	for path, at := range changes {
		if t := w.tables[path]; t != nil {
			t.changedAt = cmp.Or(t.changedAt, at)
		}
		if g := w.groups[path]; g != nil && g.states != nil {
			g.hasNewState = true
		}
	}

	for path := range in.urgent {
		if t := w.tables[path]; t != nil {
			t.changedAt = cmp.Or(t.changedAt, time.Now())
			t.urgent = true
		}
	}
}

// discover names a new table without listing the lake, if that is possible, and reports whether it has done so.
func (w *worker) discover(changed string) bool {
	if lakenames.IsOffsets(changed) { // It may be older than the table in whose directory it is.
		return false
	}

	for dir := changed; dir != "." && dir != "/"; dir = path.Dir(dir) {
		if _, known := w.names[dir]; known || dir+"/" == lakenames.Own { // A table in another one's directory is a rebuild or a preview.
			return false
		}
	}

	name := lakenames.Of(changed)
	for _, taken := range w.names {
		if taken == name {
			w.doubted = true
			return false
		}
	}
	w.names[changed] = name
	return true
}

func (w *worker) listingDue() bool {
	age := time.Since(w.listedAt)
	return w.names == nil || age >= listEvery || (w.doubted && age >= listAfterDoubt)
}

// findTables opens the lake and lists it.
func (w *worker) findTables(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	if err := w.open(ctx); err != nil {
		return err
	}
	paths, err := delta.FindOutermost(ctx, w.to.Lake)
	if err != nil {
		return fmt.Errorf("find the tables of %s: %w", w.to.Lake.URL(), err)
	}

	assigned, err := lakenames.Assign(paths, func(path string) (int64, error) {
		t, err := w.to.Open(ctx, path)
		if err != nil {
			return 0, err
		}
		return t.Cached().Metadata.CreatedTime, nil
	})
	if err != nil {
		return err
	}
	if w.names == nil {
		w.names = map[string]lakenames.Name{}
	}

	for name, path := range assigned { // A table that is gone keeps its name until its entry has been emptied.
		w.names[path] = name
	}
	w.listedAt = time.Now()
	w.doubted = false
	w.route()
	return nil
}

func (w *worker) open(ctx context.Context) error {
	if w.to != nil {
		return nil
	}
	b, root, err := w.Lake(ctx, w.destination.Lake)
	if err != nil {
		return err
	}

	client, err := catalog.OpenIceberg(w.destination.Catalog, catalogFiles{b, root})
	if err != nil {
		return err
	}

	lake := metered{b}
	tables := sql.NewTables(func(context.Context) (store.Bucket, error) { return lake, nil })
	w.to = &export.Destination{
		Catalog:         client,
		ID:              w.destination.Catalog.URL,
		Lake:            lake,
		Root:            root,
		Leads:           func() bool { return w.Leads(w.destination) },
		ReusesManifests: w.Upgraded,
		OmitsProperties: w.OmitsProperties,
		PeriodsOf:       func(path string) []string { return w.Router()(w.destination.Lake, path, lakenames.Of(path)).Periods },
		IsGone:          func(ctx context.Context, url string) bool { return w.IsGone(ctx, w.destination.Lake, url) },
		Open:            func(ctx context.Context, path string) (*delta.Table, error) { return tables.Table(ctx, []string{path}) },
	}
	return nil
}

// route finds the tables that are published here, and forms their groups.
func (w *worker) route() {
	targetOf := w.Router()
	tables, groups := map[string]*table{}, map[string]*group{}
	for _, path := range slices.Sorted(maps.Keys(w.names)) {
		target := targetOf(w.destination.Lake, path, w.names[path])
		t := w.tables[path]
		if t != nil {
			target = t.nextTarget(target)
		}
		if target.Destination != w.destination {
			continue
		}

		if t == nil || t.Name.String() != target.Name.String() || t.target.InStates != target.InStates {
			t = &table{Publication: export.Publication{Path: path, Name: target.Name}, changedAt: time.Now()}
		}
		if t.Abandoned && target.Connector != "" { // It may have no entry yet.
			t.changedAt = cmp.Or(t.changedAt, time.Now())
		}

		t.target = target
		t.Inputs = target.Inputs
		t.Periods = target.Periods
		t.Abandoned = target.Connector == ""
		tables[path] = t
		states := lakestate.Store{Lake: w.to.Lake, Connector: target.Connector}
		key := path
		if target.InStates {
			key = states.Directory()
		}

		if groups[key] == nil {
			g := cmp.Or(w.groups[key], &group{})
			if target.InStates && g.states == nil {
				g.states = lakestate.NewReader(states)
			}
			g.tables = nil
			groups[key] = g
		}

		groups[key].tables = append(groups[key].tables, t)
	}

	w.tables, w.groups = tables, groups
	w.routedAt = time.Now()
}

// report updates the status. A single failure is no problem yet, since the next attempt follows at once.
func (w *worker) report(afterRound bool) {
	s := status{behind: make(map[string]time.Time, len(w.tables)), failing: w.outage.failures > 1}
	undecided := w.outage.failures == 1
	for path, t := range w.tables {
		s.behind[path] = t.changedAt
		undecided = undecided || t.failures == 1
		if t.Reach.Limit != 0 {
			s.short = append(s.short, shortHistory{t.Reach, path, t.target.Connector, t.Inputs != nil})
		}
		if t.DataPathErr != nil && t.failures == 0 { // Otherwise the catalog may refuse every commit.
			s.refusedDataPaths = append(s.refusedDataPaths, Problem{Path: path, Target: t.target, Err: t.DataPathErr})
		}

		switch {
		case s.failing:
			s.problems = append(s.problems, Problem{Path: path, Target: t.target, Err: w.outage.err})
		case t.failures > 1:
			s.problems = append(s.problems, Problem{Path: path, Target: t.target, Err: t.problem, Root: w.to.Root})
		}
	}

	if s.failing && w.names == nil {
		s.problems = []Problem{{Target: Target{Destination: w.destination}, Err: w.outage.err}}
	}
	if w.to != nil {
		s.lake = w.to.Lake.URL()
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	s.complete = w.status.complete || (afterRound && (s.failing || !undecided))
	w.status = s
}
