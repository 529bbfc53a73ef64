package gold

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/class"
)

// This file has the connector class LakehouseGold, whose one task maintains the table.

// Class is LakehouseGold.
var Class = class.Class{Name: config.GoldClass, Parse: parse}

type connector struct {
	*config.Gold
	defaults config.Defaults
	// hasVersionsMax reports whether the user has set versions.max, and not a default.
	hasVersionsMax bool
}

var (
	_ class.Checker      = connector{}
	_ class.GraphChecker = connector{}
	_ class.OffsetReader = connector{}
	_ class.OffsetMover  = connector{}
	_ class.Rebuilder    = connector{}
	_ class.Recomputer   = connector{}
	_ class.Stager       = connector{}
)

func parse(c cluster.Connector, d config.Defaults) (class.Connector, error) {
	g, err := config.ParseGold(c.Config, d)
	return connector{g, d, c.Config[config.VersionsMaxKey] != ""}, err
}

// Claims implements class.Connector.
func (g connector) Claims([]string) []lineage.Claim { return g.Gold.Claims() }

// Flows implements class.Connector.
func (g connector) Flows(_ []string, tasks []cluster.TaskID) []lineage.Flow {
	f := g.flow()
	f.Tasks = tasks
	return []lineage.Flow{f}
}

// flow returns the connector's only flow, without its task.
func (g connector) flow() lineage.Flow {
	f := class.TableFlow(lineage.GoldClaim, g.LakeURL, g.Path)
	paths, _ := sql.Reads(g.Query) // Plan reports the error
	for _, path := range paths {
		f.Inputs = append(f.Inputs, lineage.Place{Lake: g.LakeURL, Path: path})
	}
	return f
}

// Stages implements class.Stager.
func (g connector) Stages([]cluster.Topic) []class.Stage {
	paths, _ := sql.Reads(g.Query) // Plan reports the error
	id := cluster.TaskID{Connector: g.Name, Kind: cluster.TableTask, Table: g.Path}
	return []class.Stage{{Task: id, Kind: lineage.GoldClaim, Lake: g.LakeURL, Path: g.Path, Tables: paths, Interval: g.Interval}}
}

// Plan implements class.Connector.
func (g connector) Plan(context.Context, class.Node) ([]cluster.Topic, []cluster.Task, error) {
	reads, err := sql.Reads(g.Query)
	if err != nil {
		return nil, nil, class.Invalidf("%w", err)
	}
	// The task prefers the node where the first table is merged, which usually is the one that changes most.
	return nil, []cluster.Task{{ID: cluster.TaskID{Connector: g.Name, Kind: cluster.TableTask, Table: g.Path}, Topics: reads[:1]}}, nil
}

// CheckGraph implements class.GraphChecker. It refuses a query that depends on its own result.
func (g connector) CheckGraph(graph *lineage.Graph) []config.Problem {
	var paths []string
	for _, place := range graph.Cycle(g.Name, g.flow()) {
		paths = append(paths, place.Path)
	}
	if paths == nil {
		return nil
	}

	return []config.Problem{{
		Key: "gold.query",
		Reason: "a gold table cannot depend on itself, but " + strings.Join(paths, " would read ") +
			": read another table",
	}}
}

// Check implements class.Checker. It checks what is at the path, and the query with those of its tables that exist.
func (g connector) Check(ctx context.Context, n class.Node) []config.Problem {
	b, err := n.Lake(ctx, g.LakeURL)
	if err != nil {
		return []config.Problem{{Key: "lake.url", Reason: err.Error()}}
	}

	s, err := n.Snapshot(ctx, g.LakeURL, g.Path)
	isUnread := err != nil && !errors.Is(err, delta.ErrNotTable)
	if err != nil {
		s = nil
	} else if err := MayReplace(s); err != nil {
		return []config.Problem{{Key: "gold.path", Reason: err.Error()}}
	}

	sentences, err := Explain(ctx, b, g.Query, DialectFor(s, g.Dialect, g.NodeDialect), s)
	if errors.Is(err, ErrQuery) {
		return []config.Problem{{Key: "gold.query", Reason: err.Error()}}
	}
	if errors.Is(err, delta.ErrNotTable) {
		sentences = g.missing(ctx, b, g.plannedTables(n.Cluster))
	} else if err != nil {
		sentences = []string{"It was not checked, because its tables could not be read, or not in time."}
	}

	if isUnread {
		sentences = append(sentences, g.Path+" could not be read, so the task will check whether it may be replaced.")
	}

	var notes []config.Problem
	for _, text := range sentences {
		notes = append(notes, config.Problem{Key: "gold.query", Reason: text, Note: true})
	}
	return slices.Concat(notes, newCostLimit(g.Gold).notes(), g.abandonedTable(ctx, n))
}

// effectAbandoned is the kind of the effect that a connector stops writing a table.
const effectAbandoned = "abandoned"

// abandonedTable warns if the connector has so far written another table.
func (g connector) abandonedTable(ctx context.Context, n class.Node) []config.Problem {
	stored, err := n.Cluster.Connector(g.Name)
	if err != nil {
		return nil // It is new.
	}
	old, err := config.ParseGold(stored.Named().Config, g.defaults.ForTasks())
	if err != nil {
		return nil // It has another class, or cannot run.
	}

	lake, err := n.Lake(ctx, old.LakeURL)
	if err != nil {
		return nil
	}
	if next, err := n.Lake(ctx, g.LakeURL); err == nil && next.URL() == lake.URL() && g.Path == old.Path {
		return nil
	}
	if _, err := n.Snapshot(ctx, old.LakeURL, old.Path); errors.Is(err, delta.ErrNotTable) {
		return nil
	}

	drop := []string{"sluice", "table", "drop", old.Path, "--yes"}
	if old.LakeURL != g.defaults.LakeURL {
		drop = append(drop, "--lake", lake.URL())
	}

	text := "the old table " + old.Path + " keeps its rows, but updates, masks and erasures no longer reach it. Once no query reads it, " +
		"delete it with `" + notice.Command(drop...) + "`"
	return []config.Problem{{Reason: text, Note: true, Kind: effectAbandoned}}
}

// Offsets implements class.OffsetReader. They are the versions of its sources that the table reflects.
func (g connector) Offsets(ctx context.Context, n class.Node) ([]class.Offset, error) {
	s, err := n.Snapshot(ctx, g.LakeURL, g.Path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var out []class.Offset
	for path, version := range Sources(s) {
		out = append(out, class.Offset{Table: path, Next: version})
	}
	slices.SortFunc(out, func(a, b class.Offset) int { return cmp.Compare(a.Table, b.Table) })
	return out, nil
}

// Move implements class.OffsetMover, to say why it cannot.
func (connector) Move(context.Context, class.Node, []class.Offset) error {
	return class.Invalidf("a gold table always reflects the newest versions of its sources, so it has no offsets to change")
}

// Rebuild implements class.Rebuilder.
func (g connector) Rebuild(ctx context.Context, n class.Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer,
	error) {
	if len(r.Settings) > 0 || r.Preview {
		return apitypes.RebuildAnswer{}, class.Invalidf(
			"a gold table uses the properties of its connector: change them with sluice connector put %s "+
				"--patch", g.Name)
	}
	if r.DryRun {
		return apitypes.RebuildAnswer{}, nil
	}

	if err := requestRebuild(ctx, table.Table()); err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	_, err := n.Cluster.Restart(ctx, g.Name, cluster.RestartOptions{IncludeTasks: true})
	return apitypes.RebuildAnswer{Message: "The task restarts. It runs the query over all rows, and corrects the table."}, err
}

// Lake implements class.Placer.
func (g connector) Lake() string { return g.LakeURL }

// Standbys implements class.Placer. A gold table has no key index.
func (connector) Standbys(cluster.Task) int { return 0 }

// Recomputes implements class.Recomputer.
func (connector) Recomputes() {}
