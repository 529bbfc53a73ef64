package node

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/reveal"
)

// This file has the node's part in hiding data. Bronze stores the values that silver masks, so the setting catalog.bronze=false keeps
// bronze tables out of the catalogs. Without that setting, those of a sink that hides columns get no new entry in catalog.url.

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

// hidingSinks returns the names of the sinks whose bronze tables have columns that silver hides. It has the empty name too if there are
// any, or have been, since that stands for the dead letters, which have no writer.
func (n *Node) hidingSinks() map[string]bool {
	names := map[string]bool{}
	for _, c := range slices.Concat(n.coord.Connectors(), n.coord.DeletedConnectors()) {
		if reveal.HidesInSilver(c.Config) {
			names[c.Name] = true
			names[""] = true
		}
	}
	return names
}

// hasOrphanedRecords reports whether a table of raw records without a writer has any that no present connector has stored. Nothing tells
// what their sink has hidden, as after the loss of the cluster's state.
func (n *Node) hasOrphanedRecords(s *delta.Snapshot) bool {
	if s.Table().Path() != deadletter.Path {
		return len(bronze.Topics(s)) > 0 // Other programs have append-only tables too.
	}

	for txn := range s.Txns() {
		origin, isOfLetters := strings.CutPrefix(txn.AppID, lakeformat.TxnDeadLetters)
		connector, rest, _ := strings.Cut(origin, "/")
		isItsTopic := func(t cluster.Topic) bool { return strings.HasPrefix(rest, t.Name+"/") }
		if isOfLetters && !slices.ContainsFunc(n.coord.Topics(connector), isItsTopic) {
			return true
		}
	}
	return false
}

// entriesTimeout limits the search for the entries of bronze tables in catalog.url.
const entriesTimeout = 2 * time.Second

// shownElsewhereNotes warns of the other sinks' tables and of the entries in catalog.url that show what a sink hides, and the reverse.
func (n *Node) shownElsewhereNotes(ctx context.Context, props map[string]string) []config.Problem {
	sink, err := config.Parse(props, n.connectors.Defaults.ForTasks())
	if err != nil { // It is no sink.
		return nil
	}

	notes := n.connectors.HiddenElsewhereNotes(sink)
	if !hiding.Mentioned(props) {
		return notes
	}

	notes = append(notes, n.connectors.ShownElsewhereNotes(ctx, sink)...)
	if s := n.o.Settings; s.Catalog.URL == "" || s.CopiesBronze || sink.LakeURL != s.LakeURL || !reveal.HidesInSilver(props) {
		return notes
	}

	var names []lakeformat.CatalogName
	for _, flow := range n.connectors.Graph().Flows(sink.Name) {
		if flow.Kind == lineage.BronzeClaim && flow.Matches == nil {
			names = append(names, lakeformat.CatalogNameOf(flow.Output.Path))
		}
	}

	ctx, cancel := context.WithTimeout(ctx, entriesTimeout)
	defer cancel()

	entries, err := catalog.Existing(ctx, n.o.Settings.Catalog, names)
	if len(entries) == 0 { // The notice catalog-incomplete reports a catalog that does not answer.
		return notes
	}
	if err != nil {
		entries = append(entries, "perhaps others")
	}

	text := "catalog.url has entries for bronze tables, which show the hidden columns: " + strings.Join(entries, ", ") +
		". Drop them there without purging their files"
	return append(notes, config.Problem{Note: true, Kind: apitypes.EffectShownElsewhere, Reason: text})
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
func (n *Node) reveals(ctx context.Context, props map[string]string, deletes []string) []string {
	plan := reveal.Plan{Puts: []cluster.Connector{{Name: props["name"], Config: props}}}
	return n.findRevealed(ctx, plan, func(name string) bool { return slices.Contains(deletes, name) })
}

// snapshotReveals implements api.Options.SnapshotReveals.
func (n *Node) snapshotReveals(ctx context.Context, snapshot []byte) []string {
	saved, err := coordinator.ConnectorsIn(snapshot)
	if err != nil { // The restore reports it.
		return nil
	}

	isDeleted := func(name string) bool {
		return !slices.ContainsFunc(saved, func(c cluster.Connector) bool { return c.Name == name })
	}
	return n.findRevealed(ctx, reveal.Plan{Puts: saved, IsRestore: true}, isDeleted)
}

// findRevealed completes a plan with the cluster's connectors, and returns what it may reveal.
func (n *Node) findRevealed(ctx context.Context, plan reveal.Plan, isDeleted func(name string) bool) []string {
	n.catchUp(ctx)
	plan.Current = map[string]cluster.Connector{}
	plan.Deleted = n.coord.DeletedConnectors()
	for _, c := range n.coord.Connectors() {
		plan.Current[c.Name] = c
		if isDeleted(c.Name) {
			plan.Deletes = append(plan.Deletes, c)
		}
	}

	if plan.IsRestore && len(plan.Current) == 0 {
		return nil
	}
	return reveal.Find(ctx, plan, fileRules{n})
}

// HasNeverMatched implements reveal.Evidence.
func (r fileRules) HasNeverMatched(ctx context.Context, stored cluster.Connector, name string) bool {
	return r.n.connectors.HasNeverMatched(ctx, stored, name)
}

// Exposures implements reveal.Evidence.
func (r fileRules) Exposures(ctx context.Context, stored, next cluster.Connector) []string {
	return r.n.connectors.Exposures(ctx, stored, r.withAnySecrets(next))
}

// UnmatchedNames implements reveal.Evidence.
func (r fileRules) UnmatchedNames(ctx context.Context, stored, next cluster.Connector) ([]string, error) {
	return withOwnFormats(func(all *cdc.Registry) ([]string, error) {
		return r.n.connectors.UnmatchedNames(ctx, all, stored, next)
	})
}
