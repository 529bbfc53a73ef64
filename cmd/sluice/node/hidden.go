package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/cmd/sluice/node/reveal"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lakeformat"
)

// This file has the node's part in hiding data. Bronze stores the values that silver masks, so the setting catalog.bronze=false keeps
// bronze tables out of the catalogs.

// ListColumns implements api.Lake.
func (l lakePort) ListColumns(ctx context.Context, c cluster.Connector) ([]apitypes.Column, error) {
	return withOwnFormats(func(all *cdc.Registry) ([]apitypes.Column, error) { return l.Columns(ctx, all, c) })
}

// staysOutOfCatalogs reports whether catalog.bronze=false concerns a table of the node's lake. Dead letters and the tables of deleted
// connectors have no writer in the graph, so their namespace decides.
func (n *Node) staysOutOfCatalogs(graph *lineage.Graph, path string, name lakeformat.CatalogName) bool {
	if !n.o.Settings.HidesBronze {
		return false
	}
	writer := graph.Writer(lineage.Place{Lake: n.o.Settings.LakeURL, Path: path})
	return name.Namespace == "bronze" || (writer != nil && writer.Kind == lineage.BronzeClaim)
}

// catalogLake is the node's lake without the tables that stay out of catalogs.
type catalogLake struct {
	*namedLake
	n *Node
}

// Names is like namedLake.Names.
func (l catalogLake) Names(ctx context.Context, maxAge time.Duration) (map[lakeformat.CatalogName]string, error) {
	names, err := l.namedLake.Names(ctx, maxAge)
	if err != nil {
		return names, err
	}
	if !l.n.o.Settings.HidesBronze {
		return names, nil
	}

	graph := l.n.connectors.Graph()
	names = maps.Clone(names)
	maps.DeleteFunc(names, func(name lakeformat.CatalogName, path string) bool { return l.n.staysOutOfCatalogs(graph, path, name) })
	return names, nil
}

// reveals implements api.Options.Reveals.
func (n *Node) reveals(ctx context.Context, config map[string]string, deletes []string) []string {
	plan := reveal.Plan{
		Puts:        []cluster.Connector{{Name: config["name"], Config: config}},
		Current:     map[string]cluster.Connector{},
		Deleted:     n.coord.DeletedConnectors(),
		ShareTables: fileRules{n}.ShareTables,
	}

	for _, c := range n.coord.Connectors() {
		plan.Current[c.Name] = c
		if slices.Contains(deletes, c.Name) {
			plan.Deletes = append(plan.Deletes, c)
		}
	}
	return reveal.Find(ctx, plan)
}
