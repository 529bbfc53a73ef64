package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
)

// serveCatalogs opens the node's lake to readers of Iceberg, and prepares its registration in catalog.url.
func (n *Node) serveCatalogs() (err error) {
	s := n.o.Settings
	if s.Catalog.URL != "" && s.LakeURL == "" {
		return errors.New("catalog.url registers the tables of the node's lake: set lake.url")
	}
	if s.Queries == "false" {
		n.api.Iceberg(nil, nil, 0)
	} else {
		n.api.IcebergWithStates(catalogLake{n.names, n}, n.stateStores, anonymousAccess(s), s.IcebergInterval)
	}

	n.registrar = &registrar{
		n:      n,
		log:    n.loggers.Logger("catalog"),
		logged: map[string]string{},
		missing: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "sluice_catalog_unregistered_tables",
			Help: "Tables that the leader could not register in catalog.url in its last round.",
		}),
	}

	n.registrar.catalog, err = catalog.Open(s.Catalog)
	if err != nil {
		return err
	}
	return errors.Join(n.metrics.Register(n.registrar.missing), n.metrics.Register(n.publishing.publisher))
}

// registrar keeps the tables of the node's lake registered in catalog.url while the node is the leader.
type registrar struct {
	n       *Node
	catalog catalog.Catalog // nil: there is none
	log     *slog.Logger
	missing prometheus.Gauge
	logged  map[string]string // the last problem of each table
}

const (
	catalogKind = "catalog-incomplete"
	// catalogInterval is the time between rounds. After a change of the connectors they follow sooner, since tables are about to appear.
	catalogInterval = time.Minute
)

// run makes rounds until ctx ends.
func (r *registrar) run(ctx context.Context) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	var last time.Time
	var pause time.Duration
	var connectors uint64
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}

		if !r.n.coord.LeaderInfo().Self {
			r.missing.Set(0)
			continue
		}
		var versions uint64
		for _, c := range r.n.coord.Connectors() {
			versions += c.Version
		}

		if versions != connectors {
			connectors, pause = versions, time.Second
		}
		if time.Since(last) < pause {
			continue
		}
		if problems := r.round(ctx); ctx.Err() == nil {
			r.report(problems)
		}
		last, pause = time.Now(), min(2*pause+time.Second, catalogInterval)
	}
}

// round registers all tables, and returns why some are not, by path. The empty path stands for all tables.
func (r *registrar) round(ctx context.Context) map[string]error {
	if r.catalog == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()

	names, err := catalogLake{r.n.names, r.n}.Names(ctx, time.Second)
	if err != nil {
		r.missing.Set(1)
		return map[string]error{"": err}
	}

	problems, registered := map[string]error{}, 0
	graph, hidingSinks := r.n.connectors.Graph(), r.n.hidingSinks()
	for name, path := range names {
		writer := cmp.Or(graph.Writer(lineage.Place{Lake: r.n.o.Settings.LakeURL, Path: path}), &lineage.Writer{})
		err := r.register(ctx, name, path, writer, hidingSinks[writer.Connector])
		switch {
		case err == nil, errors.Is(err, delta.ErrNotTable):
			registered++
			delete(r.logged, path)
		case errors.Is(err, catalog.ErrColumns):
			registered++
			r.logOnce(path, err)
		default:
			problems[path] = err
		}

		if _, ok := errors.AsType[*url.Error](err); ok { // no other table would get an answer
			problems = map[string]error{"": err}
			break
		}
	}

	r.missing.Set(float64(len(names) - registered))
	return problems
}

// register creates or updates the entry of a table. It creates none for raw records that may show hidden columns.
func (r *registrar) register(ctx context.Context, name lakeformat.CatalogName, path string, writer *lineage.Writer, hides bool) error {
	root, err := r.n.names.Root(ctx)
	if err != nil {
		return err
	}
	t, err := r.n.names.Open(ctx, path)
	if err != nil {
		return err
	}

	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}

	mayReveal := writer.Kind == lineage.BronzeClaim && hides
	if _, hasRecords := s.Property(delta.PropAppendOnly); hasRecords && writer.Connector == "" {
		mayReveal = hides || r.n.hasOrphanedRecords(s)
	}

	m := s.Metadata
	return r.catalog.Register(ctx, catalog.Table{
		Name:             name,
		ID:               m.ID,
		Schema:           m.SchemaString,
		PartitionColumns: m.PartitionColumns,
		Location:         root + "/" + path,
		UpdatesOnly:      mayReveal && !r.n.o.Settings.CopiesBronze,
	})
}

func (r *registrar) logOnce(path string, err error) {
	if r.logged[path] != err.Error() {
		r.logged[path] = err.Error()
		r.log.Warn("the catalog is not up to date", "table", path, "error", err)
	}
}

// report logs the problems of a round, and keeps a notice at each connector that writes a table with one.
func (r *registrar) report(problems map[string]error) {
	for path, err := range problems {
		r.logOnce(path, err)
	}

	key := notice.Key{Kind: catalogKind}
	for _, c := range r.n.coord.Connectors() {
		var failed []string
		if len(problems) > 0 {
			failed = slices.DeleteFunc(r.n.connectors.OwnTables(c), func(path string) bool { return problems[path] == nil && problems[""] == nil })
		}
		reporter := r.n.coord.Reporter(c.Name, c.Version)
		if len(failed) == 0 {
			reporter.Clear(key)
			continue
		}

		path := slices.Min(failed)
		err, repair := cmp.Or(problems[path], problems[""]), "sluice doctor"
		if errors.Is(err, catalog.ErrTaken) {
			err = fmt.Errorf("%w. Remove that entry from the catalog, or restart the nodes with a prefix for their databases", err)
			repair = "catalog.prefix: sluice_" + r.n.o.Settings.Catalog.Prefix
		}

		reporter.Raise(notice.Notice{
			Key:      key,
			Standing: true,
			Repair:   repair,
			Text: fmt.Sprintf("%d of this connector's tables are missing or out of date in the catalog, such as %s. Merges continue, and the "+
				"catalog update is retried every minute after this error: %v.", len(failed), path, err),
		}.Shortened())
	}
}
