package controlplane

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/erase"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink"
)

// ErasureOptions configure Erasures.
type ErasureOptions struct {
	Connectors *Connectors
	Formats    *cdc.Registry
	Node       string
	// Sync waits until this node knows what the cluster has agreed on.
	Sync func(context.Context) error
	// Require returns an error unless all nodes, present and future, know a version of commands.
	Require func(ctx context.Context, version uint32) error
	// FormerOwners waits until nodes that are cut off from the cluster have stopped their tasks, and returns the fence that keeps them
	// from committing if they were suspended instead; nil: there are no other nodes.
	FormerOwners func(context.Context) (cluster.Fence, error)
	// Publish updates a table in the user's Iceberg catalog before its old files are deleted. It may be nil.
	Publish func(ctx context.Context, lake objstore.Bucket, path string)
	// Purge asks for the old copies of a table in a catalog's storage to be deleted, and returns how far that is. It may be nil.
	Purge  func(context.Context, copied.Purge) copied.Outcome
	Logger *slog.Logger
	// DataDir is a folder for temporary files. It may be empty.
	DataDir string
	// Crash is called between the steps, for the kill test. It may be nil.
	Crash func(phase string)
}

// Erasures takes requests to erase rows, and carries them out. It is safe for concurrent use.
type Erasures struct {
	node   erasingNode
	eraser *erase.Eraser
}

// NewErasures returns the Erasures of a node.
func NewErasures(o ErasureOptions) *Erasures {
	n := erasingNode{o}
	return &Erasures{n, erase.New(erase.Options{
		Node:               n,
		NodeID:             o.Node,
		Cluster:            o.Connectors.Cluster,
		Log:                o.Logger,
		TempDir:            o.DataDir,
		Formats:            o.Formats,
		FormerOwners:       o.FormerOwners,
		UnreachableReaders: o.Connectors.unreachableReaders,
		Publish:            o.Publish,
		Purge:              o.Purge,
		Crash:              o.Crash,
	})}
}

// Run carries out erasures until ctx ends.
func (e *Erasures) Run(ctx context.Context) { e.eraser.Run(ctx) }

// Wake makes Run look for erasures now.
func (e *Erasures) Wake() { e.eraser.Wake() }

// ErasureRequest names rows or a column to erase.
type ErasureRequest struct {
	// Table is the path of a silver table. Lake, a URL, and TableID may be empty if only one lake has such a table.
	Table, Lake, TableID string
	// Keys have the text of each key column.
	Keys []map[string]string
	// Column is the column whose values are erased, in place of Keys.
	Column string
	// Where is a column, and Values are those of the events to erase, in place of Keys.
	Where  string
	Values []string
	// By names the caller, for the receipt.
	By string
}

// Request stores an erasure, which Run carries out.
func (e *Erasures) Request(ctx context.Context, r ErasureRequest) (*erase.Receipt, error) {
	s, err := e.table(ctx, r)
	if err != nil {
		return nil, err
	}

	writer, _, err := silver.MergedVersions(s)
	if err != nil {
		return nil, class.Invalidf("%s: %w: specify the silver table that contains the row; its bronze and gold tables are included "+
			"automatically", r.Table, err)
	}
	if NotReadModel(ctx, s.Table().Bucket(), s.Table().Path(), writer) != nil {
		return nil, class.Invalidf("%s is a read model of the event store %s, which would keep the events: use `sluice events erase %s TYPE ID`",
			r.Table,
			writer, writer)
	}

	if r.Where != "" {
		return e.eraser.RequestWhere(ctx, s, r.Where, r.Values, r.By)
	}
	if r.Column != "" {
		return e.eraser.RequestColumn(ctx, s, r.Column, r.By)
	}

	return e.eraser.Request(ctx, s, r.Keys, r.By)
}

// CountRows returns how many rows of its own table a request with Keys would erase.
func (e *Erasures) CountRows(ctx context.Context, r ErasureRequest) (int, error) {
	s, err := e.table(ctx, r)
	if err != nil {
		return 0, err
	}
	return e.eraser.CountRows(ctx, s, r.Keys)
}

// table finds the table of a request.
func (e *Erasures) table(ctx context.Context, r ErasureRequest) (*delta.Snapshot, error) {
	path, err := tablePath(r.Table)
	if err != nil {
		return nil, err
	}

	var found *delta.Snapshot
	down := e.node.Connectors.findOutages(ctx)
	for _, lake := range e.node.lakesExcept(ctx, down) {
		if r.Lake != "" && lake.URL() != r.Lake {
			continue
		}

		t, err := delta.Open(ctx, lake, path)
		if errors.Is(err, delta.ErrNotTable) || (err == nil && r.TableID != "" && t.Cached().Metadata.ID != r.TableID) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if found != nil {
			return nil, class.Invalidf("both %s and %s have a table %s: choose one of them with ?lake=",
				found.Table().Bucket().URL(), lake.URL(), path)
		}
		found = t.Cached()
	}

	if found == nil || r.TableID == "" {
		if err := e.checkReachable(ctx, down, r.Lake, path); err != nil {
			return nil, err
		}
	}
	if found == nil {
		return nil, cluster.Errorf(cluster.ErrNotFound, "%s is not a table in the lakes of this cluster; GET /sluice/v1/tables lists them",
			path)
	}
	return found, nil
}

// checkReachable returns an error if a request may mean a table in a lake that cannot be read. named is its lake, or empty.
func (e *Erasures) checkReachable(ctx context.Context, down outages, named, path string) error {
	cs := e.node.Connectors
	for lake, reason := range down {
		if named == cs.shownLake(ctx, lake) {
			return reason
		}
		if w := cs.Graph().Writer(lineage.Place{Lake: lake, Path: path}); w != nil && named == "" {
			return fmt.Errorf("%s may be a table of the connector %s, but %w; if you mean a table in another lake, specify its URL, or ?lake=",
				path, w.Connector, reason)
		}
	}

	return nil
}

// Receipt returns the receipt of an erasure.
func (e *Erasures) Receipt(ctx context.Context, id string) (*erase.Receipt, error) {
	down := e.node.Connectors.findOutages(ctx)
	failed := down.err()
	for _, lake := range e.node.lakesExcept(ctx, down) {
		r, err := erase.ReadReceipt(ctx, lake, id)
		if err == nil {
			return r, nil
		}
		if !errors.Is(err, objstore.ErrNotFound) {
			failed = err
		}
	}

	if failed != nil {
		return nil, failed
	}
	return nil, cluster.Errorf(cluster.ErrNotFound, "there is no erasure %s; `sluice table erasures` lists them", id)
}

// Receipts returns the receipts of all erasures in the lakes that can be read.
func (e *Erasures) Receipts(ctx context.Context) ([]*erase.Receipt, error) {
	all := []*erase.Receipt{}
	for _, lake := range e.node.Lakes(ctx) {
		some, err := erase.Receipts(ctx, lake)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}

	slices.SortFunc(all, func(a, b *erase.Receipt) int { return a.Requested.Compare(b.Requested) })
	return all, nil
}

// erasingNode implements erase.Node.
type erasingNode struct{ ErasureOptions }

// Lakes implements erase.Node. A lake that cannot be read is left out: its tasks report that.
func (n erasingNode) Lakes(ctx context.Context) []objstore.Bucket {
	return n.lakesExcept(ctx, n.Connectors.findOutages(ctx))
}

func (n erasingNode) lakesExcept(ctx context.Context, down outages) (lakes []objstore.Bucket) {
	cs := n.Connectors
	urls := []string{cs.Defaults.LakeURL}
	for _, w := range cs.writers(cs.Cluster.Connectors()) {
		urls = append(urls, lakeOf(w.Claims))
	}

	for _, url := range urls {
		if url == "" || down[url] != nil {
			continue
		}
		if b, err := cs.Lake(ctx, url); err == nil && !slices.ContainsFunc(lakes, func(x objstore.Bucket) bool { return x.URL() == b.URL() }) {
			lakes = append(lakes, b)
		}
	}

	return lakes
}

// Writers implements erase.Node. A connector whose lake is not known on this node counts as a writer.
func (n erasingNode) Writers(ctx context.Context, lake objstore.Bucket) ([]cluster.Connector, error) {
	if err := n.Sync(ctx); err != nil {
		return nil, err
	}

	cs := n.Connectors
	all := cs.Cluster.Connectors()
	elsewhere := map[string]bool{}
	for _, w := range cs.writers(all) {
		if url := lakeOf(w.Claims); url != "" {
			elsewhere[w.Name] = cs.shownLake(ctx, url) != lake.URL()
		}
	}

	return slices.DeleteFunc(slices.Clone(all), func(c cluster.Connector) bool { return elsewhere[c.Name] }), nil
}

// Reading implements erase.Node.
func (n erasingNode) Reading(s *delta.Snapshot) (*config.Sink, connectors.Decoder, error) {
	cfg, err := n.sinkOf(s)
	if err != nil {
		return nil, nil, err
	}
	dec, err := sink.ExtendingDecoder(n.Formats, cfg, scrub.ExtendAll) // The table's key may be a field that stored schemas lack.
	return cfg, dec, err
}

// sinkOf returns the configuration of the connector that writes a silver table, or a plain one if that is gone.
func (n erasingNode) sinkOf(s *delta.Snapshot) (*config.Sink, error) {
	cs := n.Connectors
	name, merged, err := silver.MergedVersions(s)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout) // the erasure has opened the lakes already
	defer cancel()

	var topics []string
	if w := cs.WriterOf(ctx, s); w != nil { // the progress keeps the name of the first connector
		name = w.Connector
		topics = w.Topics()
	}

	c, err := cs.Cluster.Connector(name)
	if errors.Is(err, cluster.ErrNotFound) {
		return PlainConfig(name, s.Table().Bucket().URL(), s)
	}
	if err != nil {
		return nil, err
	}

	cfg, err := config.Parse(c.Merging(topics).Named().Config, cs.Defaults.ForTasks())
	if err != nil {
		return nil, fmt.Errorf("read the configuration of %s: %w", name, err)
	}

	paths := slices.Collect(maps.Keys(merged))
	for topic := range silver.AppendedOffsets(s) { // without bronze, only these show which topic's settings apply
		paths = append(paths, cfg.BronzeTable(topic))
	}
	return cfg.ForTable(s.Table().Path(), paths...), nil
}
