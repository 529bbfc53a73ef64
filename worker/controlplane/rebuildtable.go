package controlplane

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
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver/admin"
)

// Rebuild makes a connector rebuild one of its tables, and returns a sentence about what will happen.
func (cs *Connectors) Rebuild(ctx context.Context, c cluster.Connector, path string) (string, error) {
	if _, err := able[class.Rebuilder](cs, c, "rebuilding tables"); err != nil {
		return "", err
	}
	lake, err := cs.Lake(ctx, lakeOf(cs.claims(c)))
	if err != nil {
		return "", err
	}
	answer, err := cs.rebuildIn(ctx, lake, apitypes.RebuildRequest{Table: path, Connector: c.Name})
	return answer.Message, err
}

// RebuildTable makes the writer of a table rebuild it, with the settings of the request. A dry run makes the same checks.
func (cs *Connectors) RebuildTable(ctx context.Context, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	lake, _, err := cs.named(ctx, r.Lake)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	return cs.rebuildIn(ctx, lake, r)
}

// rebuildIn serves every request to rebuild a table.
func (cs *Connectors) rebuildIn(ctx context.Context, lake objstore.Bucket, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	r.DryRun = r.DryRun || r.Preview
	if err := cs.awaitRemoval(ctx, lake, strings.Trim(r.Table, "/")); err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	table, c, err := cs.tableAndWriter(ctx, lake, r)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	conn, err := able[class.Rebuilder](cs, c, "rebuilding tables")
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	window := cluster.RollbackWindowOf(cs.Cluster) // The request may narrow it.

	var answer apitypes.RebuildAnswer
	switch {
	case r.Undo:
		answer, err = cs.undoRebuild(ctx, c, table, r)
	case r.Rebuild != "":
		err = class.Invalidf("the field rebuild needs undo")
	case table == nil:
		answer, err = cs.buildMissing(ctx, c, r)
	default:
		answer, err = conn.Rebuild(ctx, cs.Node, table, r)
	}

	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	answer.Connector = c.Name
	if answer.Config == nil {
		answer.Config = c.Config
	}
	if !r.Preview {
		answer.Warning = strings.TrimSpace(rollbackWarning(window, answer.Config, cs.MinVersion) + " " + answer.Warning)
	}
	if r.DryRun {
		answer.Message = "Nothing was changed, since this is a dry run."
	}
	return answer, nil
}

// undoRebuild serves a request with Undo. table is nil if it does not exist.
func (cs *Connectors) undoRebuild(ctx context.Context, c cluster.Connector, table *delta.Snapshot, r apitypes.RebuildRequest,
) (apitypes.RebuildAnswer, error) {
	if table == nil {
		return apitypes.RebuildAnswer{}, cluster.Errorf(cluster.ErrNotFound, "there is no table %s", r.Table)
	}
	if len(r.Settings) > 0 || r.DropRows || r.Preview {
		return apitypes.RebuildAnswer{}, class.Invalidf("undo cannot be combined with settings, drop_rows or a preview")
	}

	conn, err := able[class.RebuildUndoer](cs, c, "undoing rebuilds: its tables must always match their definition")
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	return conn.UndoRebuild(ctx, cs.Node, table, r)
}

// buildMissing restarts the tasks of a connector, which then create a table that does not exist.
func (cs *Connectors) buildMissing(ctx context.Context, c cluster.Connector, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	path := strings.Trim(r.Table, "/")
	tasks, _ := cs.Cluster.Tasks(c.Name) // there are none if it was deleted meanwhile
	i := slices.IndexFunc(tasks, func(t cluster.Task) bool { return t.ID.Kind == cluster.TableTask && t.ID.Table == path })
	if i < 0 {
		return apitypes.RebuildAnswer{}, class.Invalidf("connector %s writes no table %s", c.Name, path)
	}
	if len(r.Settings) > 0 {
		return apitypes.RebuildAnswer{}, class.Invalidf("%s does not exist yet: set its properties with sluice connector put %s --patch", path,
			c.Name)
	}

	answer := apitypes.RebuildAnswer{
		Topics:  tasks[i].Topics,
		Message: "The table does not exist yet. The tasks restart, and build it from all records in bronze.",
	}
	if r.DryRun {
		return answer, nil
	}
	_, err := cs.Cluster.Restart(ctx, c.Name, cluster.RestartOptions{IncludeTasks: true})
	return answer, err
}

// CancelRebuild ends the rebuild of a table, and takes back the settings that were given to it. It succeeds if there is none.
func (cs *Connectors) CancelRebuild(ctx context.Context, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	lake, _, err := cs.named(ctx, r.Lake)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	table, c, err := cs.tableAndWriter(ctx, lake, r)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	if table == nil {
		return apitypes.RebuildAnswer{}, cluster.Errorf(cluster.ErrNotFound, "there is no table %s in %s", r.Table, lake.URL())
	}

	conn, err := able[class.RebuildCanceller](cs, c, "cancelling rebuilds: its tables must always match their definition")
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	answer, err := conn.CancelRebuild(ctx, cs.Node, table, r)
	answer.Connector = c.Name
	return answer, err
}

// tableAndWriter returns the table of a request, or nil if it does not exist yet, and the connector that would rebuild it.
func (cs *Connectors) tableAndWriter(ctx context.Context, lake objstore.Bucket, r apitypes.RebuildRequest) (*delta.Snapshot,
	cluster.Connector,
	error) {
	fail := func(err error) (*delta.Snapshot, cluster.Connector, error) { return nil, cluster.Connector{}, err }
	path, err := tablePath(r.Table)
	if err != nil {
		return fail(err)
	}
	if _, err := cs.Cluster.Connector(r.Connector); r.Connector != "" && err != nil {
		return fail(class.Invalidf("there is no connector %s; omit the connector to use the one that writes the table", r.Connector))
	}

	var table *delta.Snapshot
	var past []string // the connectors that have written it
	switch t, err := delta.Open(ctx, lake, path); {
	case errors.Is(err, delta.ErrNotTable):
	case err != nil:
		return fail(err)
	default:
		table = t.Cached()
		past, err = pastWriters(table)
		if err != nil {
			return fail(class.Invalidf("%s: %w", path, err))
		}
	}

	if r.TableID != "" && (table == nil || table.Metadata.ID != r.TableID) {
		return fail(class.Invalidf("%s in %s is not the table with the id %s: it was replaced, or the request is for a different lake",
			path, lake.URL(), r.TableID))
	}

	name, present := cs.rebuilderOf(ctx, lake, path, table, past, r.Settings)

	switch {
	case table == nil && r.Connector != "" && name != r.Connector:
		return fail(class.Invalidf("connector %s writes no table %s", r.Connector, path))
	case table == nil && name == "":
		return fail(cluster.Errorf(cluster.ErrNotFound, "there is no table %s in %s", path, lake.URL()))
	case name == "":
		return fail(class.Invalidf("%s: no connector of this cluster writes this table (%s did); create a connector that writes its topic to "+
			"this path", path, strings.Join(past, ", ")))
	case r.Connector != "" && name != r.Connector:
		var unfinished error
		if present != nil {
			unfinished = cs.checkFinished(present, path, "rebuilt by "+r.Connector)
		}
		return fail(cmp.Or(unfinished, class.Invalidf("%s is written by %s, not by %s", path, name, r.Connector)))
	}

	c, err := cs.Cluster.Connector(name)
	return table, c, err
}

// pastWriters returns the connectors that have written a table. It returns an error for a table that cannot be rebuilt.
func pastWriters(table *delta.Snapshot) ([]string, error) {
	if writer, ok := gold.Writer(table); ok {
		return []string{writer}, nil
	}
	return admin.Writers(table)
}

// rebuilderOf returns the connector that would rebuild the table at a path of a lake, or "", and the flow that writes it at present, or
// nil. table is nil if it does not exist yet.
func (cs *Connectors) rebuilderOf(ctx context.Context, lake objstore.Bucket, path string, table *delta.Snapshot, past []string,
	settings map[string]string) (name string, present *lineage.Writer) {
	g := cs.Graph()
	place := cs.placeOf(ctx, g, lake, path)
	matching := g.Writer(place)

	present = matching
	if table != nil { // It tells which of several paths with variables has made it, if any.
		present = writerOf(g, place, table)
	}
	if present != nil {
		return present.Connector, present
	}

	name, isNamed := cs.nextWriter(ctx, lake, path, past, settings)
	if matching != nil && !isNamed {
		return matching.Connector, nil
	}
	return name, nil
}

// nextWriter returns the connector that will write a table which has no writer, or "": one to whose topic the settings of a rebuild give
// the table, or else a stopped one that claims it or has written it, since its topics are not known until it runs. isNamed reports that
// the settings give it this very path, and not one whose variables can stand for it.
func (cs *Connectors) nextWriter(ctx context.Context, lake objstore.Bucket, path string, past []string, settings map[string]string,
) (name string, isNamed bool) {
	patch := apitypes.ConfigPatch{}
	for name, value := range settings {
		if _, _, ok := config.SplitOverride(name); ok {
			patch[name] = &value
		}
	}

	var matching, stopped string
	for _, c := range cs.Cluster.Connectors() {
		c.Config = apitypes.Patched(c.Config, patch)
		claims := cs.claims(c)
		claimed := cs.claimsTable(ctx, claims, lake, path)
		if claimed && len(patch) > 0 {
			if slices.ContainsFunc(claims, func(own lineage.Claim) bool { return own.Path == path }) {
				return c.Name, true
			}
			matching = cmp.Or(matching, c.Name)
		}

		if c.Target == cluster.TargetStopped && (claimed || (slices.Contains(past, c.Name) && cs.isLake(ctx, lakeOf(claims), lake))) {
			stopped = c.Name
		}
	}

	return cmp.Or(matching, stopped), false
}

// claimsTable reports whether one of some claims names the silver table at a path of a lake, or has variables that can stand for it.
func (cs *Connectors) claimsTable(ctx context.Context, claims []lineage.Claim, lake objstore.Bucket, path string) bool {
	return slices.ContainsFunc(claims, func(c lineage.Claim) bool {
		matches := c.Path == path || (c.Covers != nil && c.Covers(path, c.Kind)) ||
			(config.PathNeedsRow(c.Path) && config.PathMatches(c.Path, path))
		return c.Kind == lineage.SilverClaim && matches && cs.isLake(ctx, c.Lake, lake)
	})
}

// isLake reports whether the lake.url of a connector stands for a lake.
func (cs *Connectors) isLake(ctx context.Context, url string, lake objstore.Bucket) bool {
	b, err := cs.Lake(ctx, url)
	return err == nil && b.URL() == lake.URL()
}
