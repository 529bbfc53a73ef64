package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/api/query"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/controlplane"
)

// errQueriesOff is the answer to all queries if query.enabled is false.
var errQueriesOff = query.Refuse("reading rows is disabled on this node: query.enabled is false")

// ownLake is the node's lake, for queries.
type ownLake struct {
	tables    *sql.Tables
	url       string
	closed    bool
	restoring *restoring
}

// ownLake returns the lake that every query interface reads from.
func (n *Node) ownLake() ownLake {
	s := n.o.Settings
	open := func(ctx context.Context) (objstore.Bucket, error) { return n.lakes.get(ctx, s.LakeURL) }
	return ownLake{sql.NewTables(open), s.LakeURL, s.Queries == "false", &n.restoring}
}

// listed remembers the paths of the lake's tables: each is opened to find them, and tools ask many questions at once. It keeps them in
// proportion to what the listing cost, so that a new table of a small lake can be queried at once.
type listed struct {
	of func(context.Context) ([]string, error)

	mu    sync.Mutex
	paths []string
	until time.Time
}

const (
	listFresh      = 5 * time.Second // the longest time that a listing is kept
	listCostFactor = 10              // a listing is kept this many times as long as it took
)

func (l *listed) get(ctx context.Context) ([]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	began := time.Now()
	if began.Before(l.until) {
		return l.paths, nil
	}

	paths, err := l.of(ctx)
	if err != nil {
		return nil, err
	}
	l.paths = paths
	l.until = time.Now().Add(min(listFresh, listCostFactor*time.Since(began)))
	return paths, nil
}

// anonymousAccess decides who may read rows if callers are not identified.
func anonymousAccess(s *settings.Settings) query.Authorizer {
	if s.Queries == "true" {
		return query.Everybody(s.RESTListen, ownNames(s))
	}
	return query.OwnMachine(s.RESTListen)
}

// Table implements sql.Catalog.
func (l ownLake) Table(ctx context.Context, name []string) (*delta.Table, error) {
	if l.closed {
		return nil, errQueriesOff
	}
	if l.url == "" {
		return nil, controlplane.ErrNoLake
	}
	if err := l.restoring.await(ctx); err != nil {
		return nil, err
	}
	return l.tables.Table(ctx, name)
}

// mirrorsPostgres reports whether a connector reads a PostgreSQL database.
func (n *Node) mirrorsPostgres() bool {
	return slices.ContainsFunc(n.coord.Connectors(), func(c cluster.Connector) bool { return config.ReadsPostgres(c.Config) })
}

// stateStores returns the sinks that currently write states into the node's lake.
func (n *Node) stateStores(ctx context.Context) ([]consistent.Store, error) {
	url := n.o.Settings.LakeURL
	var stores []consistent.Store
	for _, c := range n.coord.Connectors() {
		if url == "" || !config.WritesStates(c.Config, url, url) {
			continue
		}
		lake, err := n.lakes.get(ctx, url)
		if err != nil {
			return nil, err
		}
		stores = append(stores, consistent.Store{Lake: lake, Connector: c.Name})
	}

	return stores, nil
}

// serveQueries opens the tables of the node's lake to queries, by the rules for access or, without them, only from this
// machine. It returns the options for other interfaces to the same tables.
func (n *Node) serveQueries() query.Options {
	s := n.o.Settings
	lake := n.ownLake()
	list := func(ctx context.Context) ([]string, error) {
		if lake.closed {
			return nil, errQueriesOff
		}
		return n.tablePaths(ctx)
	}

	o := query.Options{
		Catalog:         lake,
		Tables:          (&listed{of: list}).get,
		May:             anonymousAccess(s),
		Find:            n.newFinder().find,
		Memory:          memshare.Query.Of(s.MemoryLimit),
		Shared:          sql.NewBudget(memshare.Queries.Of(s.MemoryLimit)),
		Dialect:         sql.Dialect(s.QueryDialect),
		MirrorsPostgres: n.mirrorsPostgres,
		States:          sql.NewStates(n.stateStores),
	}

	n.api.Queries(o)
	return o
}
