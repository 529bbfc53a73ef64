// Package publisher keeps the tables of lakes current in the user's Iceberg catalogs. DESIGN.md explains how.
package publisher

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/notice"
)

// Destination is a catalog in which tables of a lake are published.
type Destination struct {
	// Lake is the lake's lake.url.
	Lake    string
	Catalog catalog.Config
}

// Target says how a table is published.
type Target struct {
	Destination Destination
	Name        catalog.Identifier
	Interval    time.Duration
	// OfSink reports whether the Destination and the Name come from the properties of the Connector, and not from the node's settings.
	OfSink bool
	// Connector writes the table. It may be empty.
	Connector string
	// CostLimit is the number of writes a day that the publications of the Connector may take; 0: no limit.
	CostLimit int64
	// Prompt reports whether the table is published after each commit, unless it commits much more often than once in an Interval for each
	// of its Feeds, the topics from which it is made. The CostLimit then delays only a Bronze table.
	Prompt bool
	Feeds  int
	Bronze bool
	// HidesColumns means that the table gets no new entry if it has raw records, since a sink hides some of their columns.
	HidesColumns bool
	// Entries is the kind of entry that the table gets if it has none.
	Entries sinkcatalog.Entries
	// InStates reports whether the table moves with the states of the Connector.
	InStates bool
	// Inputs are set for an appended silver table.
	Inputs *export.Inputs
	// Periods are the partition columns of a silver table that the sink derives from times.
	Periods []string
}

// Router returns the target of the table at a path of a lake, which has a name in the nodes' own catalog. It has no Destination if the
// table is not published.
type Router func(lake, path string, name lakeformat.CatalogName) Target

// Options connect a Publisher with its node.
type Options struct {
	// Lake opens a lake, and returns the URL at which other engines find it.
	Lake func(ctx context.Context, url string) (b objstore.Bucket, root string, err error)
	// IsGone reports whether it is certain that there is no table at a URL from which a lake may have been copied.
	IsGone func(ctx context.Context, lake, url string) bool
	// Router returns a Router for the present connectors.
	Router func() Router
	// Written returns the paths of silver and gold tables in a lake, as far as the connectors name them. It may be nil.
	Written func(lake string) []string
	// Leads reports whether this node is still the one that publishes in a destination.
	Leads func(Destination) bool
	// Admit returns an error unless a table may have copies or format version 3. copiesAt is their location, once that is known.
	Admit func(ctx context.Context, t Target, copiesAt string) error
	// CopiesBronze allows copies of bronze and dead letters, and new entries for them in spite of Target.HidesColumns.
	CopiesBronze bool
	// IsOrphaned reports whether a table of raw records without a connector counts as if it had Target.HidesColumns; nil: none does.
	IsOrphaned func(*delta.Snapshot) bool
	// Raise raises a notice at the connector of a table.
	Raise func(Target, notice.Notice)
	// Spent is told of the writes that publications have made for a connector.
	Spent func(connector string, writes int64)
	// Overwrote is called when a publication undoes a change by another engine.
	Overwrote func(path string, t Target)
	// RemovedTags is called when a publication removes the snapshots of some of the user's tags.
	RemovedTags func(path string, t Target, tags []string)
	Log         *slog.Logger
	// Cache is that of the node, and may be nil. MemoryLimit is the node's memory.limit.
	Cache       *cache.Cache
	MemoryLimit int64
}

// Publisher runs a goroutine for each Destination, so that a catalog that hangs delays no other. It is safe for concurrent use.
type Publisher struct {
	o Options

	mu      sync.Mutex
	running map[Destination]*worker
	stopped sync.WaitGroup
}

// New returns a Publisher without destinations.
func New(o Options) *Publisher { return &Publisher{o: o, running: map[Destination]*worker{}} }

// Serve starts and stops goroutines so that exactly these destinations are served, until ctx ends.
func (p *Publisher) Serve(ctx context.Context, destinations []Destination) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for d, w := range p.running {
		if !slices.Contains(destinations, d) {
			w.stop()
			delete(p.running, d)
		}
	}

	for _, d := range destinations {
		if p.running[d] == nil {
			ctx, stop := context.WithCancel(ctx)
			w := newWorker(p.o, d, stop)
			p.running[d] = w
			p.stopped.Go(func() { w.run(ctx) })
		}
	}
}

// Close stops all goroutines, and waits for them.
func (p *Publisher) Close() {
	p.Serve(context.Background(), nil)
	p.stopped.Wait()
}

func (p *Publisher) workers() []*worker {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.running))
}

// Note takes the changes that a node has reported.
func (p *Publisher) Note(r Report) {
	for _, w := range p.workers() {
		w.note(r)
	}
}

// Reroute asks for the targets of all tables again, after a connector has changed.
func (p *Publisher) Reroute() {
	for _, w := range p.workers() {
		w.mu.Lock()
		w.inbox.reroute = true
		w.mu.Unlock()
	}
}

// Flush publishes a table without waiting for its interval. It returns when that was tried, when ctx ends, or at once if the catalog is
// known to fail.
func (p *Publisher) Flush(ctx context.Context, c Change) {
	for _, w := range p.workers() {
		w.flush(ctx, c)
	}
}

// Finish publishes all changes without waiting for intervals or budgets. It returns when that was tried once, or when ctx ends.
func (p *Publisher) Finish(ctx context.Context) {
	var finishing sync.WaitGroup
	for _, w := range p.workers() {
		finishing.Go(func() { w.finishWithNewTables(ctx) })
	}
	finishing.Wait()
}

// FinishAt is like Finish for one destination.
func (p *Publisher) FinishAt(ctx context.Context, d Destination) {
	for _, w := range p.workers() {
		if w.destination == d {
			w.finish(ctx)
		}
	}
}

// Problem says why a table is not up to date in its catalog.
type Problem struct {
	// Path is empty if the catalog or the lake could not be opened, so that no table is known. Target then has only its Destination.
	Path   string
	Target Target
	Err    error
	// Root is the URL of the lake for readers. It is set if the problem concerns only this table.
	Root string

	copiesAt string
}

// Problems returns the tables that could not be published. complete is false until every table has been tried.
func (p *Publisher) Problems() (problems []Problem, complete bool) {
	complete = true
	for _, w := range p.workers() {
		w.mu.Lock()
		problems = append(problems, w.status.problems...)
		complete = complete && w.status.complete
		w.mu.Unlock()
	}
	return problems, complete
}

// shortHistory is a table in which streams cannot begin as far back as they should.
type shortHistory struct {
	export.Reach
	path, connector string
	isSilver        bool
}

// observations are what is worth telling about tables that have no Problem.
type observations struct {
	short      []shortHistory
	unvended   []Problem // the tables that vended credentials do not cover
	isChecking bool      // whether they cover some others
	remarks    []remark
}

func (p *Publisher) observations() (all observations) {
	for _, w := range p.workers() {
		w.mu.Lock()
		all.short = append(all.short, w.status.short...)
		all.unvended = append(all.unvended, w.status.unvended...)
		all.isChecking = all.isChecking || w.status.isChecking
		all.remarks = append(all.remarks, w.status.remarks...)
		w.mu.Unlock()
	}

	return all
}
