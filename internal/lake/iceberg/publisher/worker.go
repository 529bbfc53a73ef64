package publisher

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/memshare"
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
	opened      openTables
	lanes       lanes
	goroutines  sync.WaitGroup

	// Only run uses these.
	to        *export.Destination               // nil: the lake has not been opened
	names     map[string]lakeformat.CatalogName // of all tables in the lake, by path
	tables    map[string]*table                 // those that are published here, by path
	groups    map[string]*group
	paidAt    map[string]time.Time // when the earlier publications of each connector are paid for
	listedAt  time.Time
	routedAt  time.Time
	doubted   bool // the lake may have tables that names lacks
	outage    outage
	isListing bool
	attempts  int // that are running
	checks    int // of vended credentials that are running

	isResuming bool            // names has only what resume has found
	unnamed    map[string]bool // the paths that have changed meanwhile

	mu     sync.Mutex
	inbox  inbox
	status status
}

// inbox has what others have told a worker since its last round.
type inbox struct {
	changes             map[Change]time.Time // when each was first reported
	incomplete, reroute bool
	list                bool                     // the round searches the lake for tables
	urgent              map[string]chan struct{} // by path; each is closed when its table has been tried
	finished            []chan struct{}          // they are closed when all tables have been tried
	purges              map[string]copied.Purge  // by path
	results             []func()                 // they record the work that has ended
}

// status is what others may know of a worker.
type status struct {
	lake     string            // the URL of the bucket
	tables   map[string]timing // by path
	problems []Problem
	purges   map[string]purging // by path
	complete bool
	failing  bool // the catalog or the lake does not answer

	observations
}

// outage is a problem of the whole catalog or lake.
type outage struct {
	err      error
	failures int
	retryAt  time.Time
	group    *group // whose attempt has failed last, or nil
}

// maxRetryPause limits the time between attempts during an outage.
const maxRetryPause = 15 * time.Second

func newWorker(o Options, d Destination, stop context.CancelFunc) *worker {
	return &worker{
		Options:     o,
		destination: d,
		stop:        stop,
		wake:        make(chan struct{}, 1),
		lanes:       newLanes(o.MemoryLimit),
		inbox:       newInbox(),
		tables:      map[string]*table{},
		groups:      map[string]*group{},
		paidAt:      map[string]time.Time{},
		unnamed:     map[string]bool{},
	}
}

func newInbox() inbox {
	return inbox{changes: map[Change]time.Time{}, urgent: map[string]chan struct{}{}, purges: map[string]copied.Purge{}}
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

func (w *worker) wakeUp() { delay.Wake(w.wake) }

func (w *worker) flush(ctx context.Context, c Change) {
	w.mu.Lock()
	_, published := w.status.tables[c.Path]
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

// addWaiters makes the groups due for which an inbox waits. To finish, every table is checked, since nodes that have stopped report
// nothing. Known changes come first.
func (w *worker) addWaiters(in inbox) {
	for path, done := range in.urgent {
		t := w.tables[path]
		if t == nil {
			close(done)
			continue
		}

		t.noteChange(time.Now())
		t.urgent = true
		(&waiter{done: done}).await(t.group)
	}

	for _, done := range in.finished {
		for _, t := range w.tables {
			t.urgent = !t.changedAt.IsZero()
		}
		(&waiter{done: done, checksAll: true}).await(slices.Collect(maps.Values(w.groups))...)
	}
}

func (w *worker) run(ctx context.Context) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	defer w.goroutines.Wait()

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

// round records the attempts that have ended, and starts those that are due.
func (w *worker) round(ctx context.Context) {
	w.mu.Lock()
	in := w.inbox
	w.inbox = newInbox()
	w.mu.Unlock()

	for _, record := range in.results {
		record()
	}
	w.take(in)
	w.opened.prune(memshare.Query.Of(w.MemoryLimit))

	leads := w.Leads(w.destination)
	mayStart := leads && (len(in.finished) > 0 || !time.Now().Before(w.outage.retryAt))
	switch {
	case !mayStart:
	case in.list:
		mayStart = w.listNow(ctx)
	case w.names == nil:
		mayStart = w.resume(ctx) || w.listNow(ctx)
	case w.listingDue():
		w.listBeside(ctx)
	}

	w.addWaiters(in)
	if mayStart {
		w.startDue(ctx)
		w.checkVending(ctx)
	} else {
		for _, g := range w.groups {
			release(&g.waiters)
		}
	}

	if mayStart && len(w.tables) == 0 {
		w.noteOutage(nil)
	}
	w.report(leads && (mayStart || w.outage.failures > 0))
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
			t.noteChange(at)
		}
		if g := w.groups[path]; g != nil {
			g.noteCommit(at)
		}
	}

	for path, q := range in.purges {
		if t := w.tables[path]; t != nil {
			t.notePurge(q)
		}
	}
}

func (w *worker) open(ctx context.Context) error {
	if w.to != nil {
		return nil
	}
	b, root, err := w.Lake(ctx, w.destination.Lake)
	if err != nil {
		return err
	}

	config := w.destination.Catalog
	config.CacheBytes = memshare.Query.Of(w.MemoryLimit)
	client, err := catalog.OpenIceberg(config, catalogFiles{b, root})
	if err != nil {
		return err
	}

	lake := w.Cache.Wrap(metered{b})
	w.to = &export.Destination{
		Catalog:     client,
		ID:          w.destination.Catalog.URL,
		Lake:        lake,
		Root:        root,
		Leads:       func() bool { return w.Leads(w.destination) },
		LowersNames: sinkcatalog.TableBucketOf(config.URL) != "",
		Meter:       func(b objstore.Bucket) objstore.Bucket { return copyStorage{metered{b}, w.lanes.publications} },
		PeriodsOf: func(path string) []string {
			return w.Router()(w.destination.Lake, path, lakeformat.CatalogNameOf(path)).Periods
		},
		IsGone: func(ctx context.Context, url string) bool { return w.IsGone(ctx, w.destination.Lake, url) },
		Open:   func(ctx context.Context, path string) (*delta.Table, error) { return w.opened.get(ctx, lake, path) },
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
			t = &table{Path: path, Name: target.Name, changedAt: time.Now()}
		}
		gainsWriter := t.target.Connector == "" && target.Connector != ""
		if gainsWriter || (t.target.HidesColumns && !target.HidesColumns) { // It may have no entry yet.
			t.isWithheld = false
			t.noteChange(time.Now())
		}

		t.target = target
		tables[path] = t
		states := consistent.Store{Lake: w.to.Lake, Connector: target.Connector}
		key := path
		if target.InStates {
			key = states.Directory()
		}

		if groups[key] == nil {
			g := cmp.Or(w.groups[key], &group{})
			if target.InStates && g.states == nil {
				g.states = consistent.NewReader(states)
			}
			g.tables = nil
			groups[key] = g
		}

		t.group = groups[key]
		t.group.tables = append(t.group.tables, t)
	}

	for path, t := range w.tables {
		if tables[path] != t {
			t.stopCopying()
		}
	}

	for key, g := range w.groups {
		if groups[key] == nil {
			release(&g.waiters)
		}
	}

	w.tables, w.groups = tables, groups
	w.routedAt = time.Now()
}

// problemOf returns why a table is not published, or nil. A single failure is no problem yet, since the next attempt follows at once. A
// copy that keeps running has overcome the earlier failures.
func (w *worker) problemOf(t *table) error {
	switch {
	case w.outage.failures > 1:
		return w.outage.err
	case t.failures <= 1, t.isCopying() && time.Since(t.copying.began) > requestTimeout:
		return nil
	}
	return t.problem
}

func (o *observations) add(t *table) {
	if t.Reach.Limit != 0 {
		o.short = append(o.short, shortHistory{t.Reach, t.Path, t.target.Connector, t.Inputs != nil})
	}
	if err := cmp.Or(t.DataPathErr, t.vending.err); err != nil && t.failures == 0 { // Otherwise the catalog may refuse every commit.
		o.unvended = append(o.unvended, Problem{Path: t.Path, Target: t.target, Err: err, copiesAt: t.CopiesAt})
	}
	o.isChecking = o.isChecking || (t.needsVendingCheck() && !t.vending.isAnswered)
}

// report updates the status.
func (w *worker) report(afterRound bool) {
	now := time.Now()
	s := status{
		tables:  make(map[string]timing, len(w.tables)),
		purges:  map[string]purging{},
		failing: w.outage.failures > 1,
		remarks: remarksOn(w.tables),
	}

	undecided := w.outage.failures == 1 || w.isResuming
	for path, t := range w.tables {
		if t.isWithheld {
			continue
		}

		s.tables[path] = w.timingOf(t, now)
		s.add(t)
		if t.purging.outcome.State != "" {
			s.purges[path] = w.purgingOf(t)
		}

		isUntried := t.checkedAt.IsZero() && t.failures == 0
		undecided = undecided || ((isUntried || t.failures == 1) && !errors.Is(t.Err, export.ErrCopying))
		switch err := w.problemOf(t); {
		case s.failing:
			s.problems = append(s.problems, Problem{Path: path, Target: t.target, Err: err})
		case err != nil:
			s.problems = append(s.problems, Problem{Path: path, Target: t.target, Err: err, Root: w.to.Root})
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
