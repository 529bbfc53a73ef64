package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/tableio"
)

// The types in this file have the fields of their namesakes in package api, which describes them.

// DropRequest names a table to drop.
type DropRequest struct {
	Lake, Table, TableID string
	DryRun               bool
}

// Dropped is what a drop has deleted, or would delete.
type Dropped struct {
	Table   string
	ID      string
	Kind    string
	Objects int
	Bytes   int64
	Kept    []string
}

// dropping is a table that is about to be dropped.
type dropping struct {
	graph *lineage.Graph
	place lineage.Place
	lake  objstore.Bucket
	table *delta.Snapshot // nil if its log is damaged
	// hasGap reports that its log lacks versions, so that no connector can use it.
	hasGap bool
}

// DropTable deletes a table that no connector writes or reads. Other tables below its directory are kept.
func (cs *Connectors) DropTable(ctx context.Context, r DropRequest) (Dropped, error) {
	d, err := cs.findToDrop(ctx, r)
	if err != nil {
		return Dropped{}, err
	}
	writer, err := cs.checkUnused(ctx, d, r.DryRun)
	if err != nil {
		return Dropped{}, err
	}

	files := tableDirectory{Lake: d.lake, Path: d.place.Path, Kept: cs.writtenBelow(d)}
	out := Dropped{Table: d.place.Path}
	connector := ""
	if d.table != nil {
		out.ID = d.table.Metadata.ID
		out.Kind, connector = originOf(d.table)
	} else if w := d.graph.Writer(d.place); w != nil {
		connector = w.Connector
	}

	out.Objects, out.Bytes, err = files.Survey(ctx)
	out.Kept = files.Kept
	if err != nil || r.DryRun {
		return out, err
	}

	d.graph = cs.Graph() // the survey of a large table takes a while
	if _, err := cs.checkUnused(ctx, d, false); err != nil {
		return Dropped{}, err
	}
	if out.ID != "" { // Otherwise a backup would take a new table in this place for a sign that this one was lost.
		if err := d.lake.Put(ctx, lakeformat.Dropped+url.PathEscape(out.ID), []byte(d.place.Path)); err != nil {
			return Dropped{}, fmt.Errorf("record the drop of %s: %w", d.place.Path, err)
		}
	}
	if err := files.Delete(ctx); err != nil {
		return Dropped{}, fmt.Errorf("%s was dropped only in part, so repeat the request: %w", d.place.Path, err)
	}

	if connector != "" {
		activity.Report(ctx, connector, activity.New(activity.Deleted, "A request dropped {tables}", d.place.Path))
	}
	if writer != nil {
		return out, cs.restartTasksOf(ctx, writer)
	}
	return out, nil
}

func (cs *Connectors) findToDrop(ctx context.Context, r DropRequest) (*dropping, error) {
	lake, _, err := cs.named(ctx, r.Lake)
	if err != nil {
		return nil, err
	}
	dir, err := tablePath(r.Table)
	if err != nil {
		return nil, err
	}

	exists := false
	if dir != "." {
		exists, err = HasLog(ctx, lake, dir)
	}
	if err != nil {
		return nil, err
	}
	if !exists {
		return nil, cluster.Errorf(cluster.ErrNotFound, "there is no table %s in %s", dir, lake.URL())
	}

	owner, err := dropOwner(ctx, lake, dir)
	if err != nil {
		return nil, err
	}
	if owner != "" {
		return nil, class.Invalidf("%s is a part of the table %s, and cannot be dropped by itself", dir, owner)
	}

	g := cs.Graph()
	d := &dropping{graph: g, place: cs.placeOf(ctx, g, lake, dir), lake: lake}
	switch t, err := delta.Open(ctx, lake, dir); {
	case err == nil:
		d.table = t.Cached()
	case errors.Is(err, delta.ErrGap):
		d.hasGap = true
	case errors.Is(err, delta.ErrNotTable):
	case errors.Is(err, objstore.ErrPermission), tableio.Transient(err):
		return nil, err
	}

	if r.TableID != "" && (d.table == nil || d.table.Metadata.ID != r.TableID) {
		return nil, class.Invalidf("%s in %s is not the table with the id %s: it was replaced, or the request is for a different lake",
			dir, lake.URL(), r.TableID)
	}
	return d, nil
}

// checkUnused refuses to drop a table that a connector writes or reads. It returns the flow that still has tasks for the table although
// its input has ended, or nil.
func (cs *Connectors) checkUnused(ctx context.Context, d *dropping, dryRun bool) (*lineage.Writer, error) {
	writer := d.graph.Writer(d.place)
	if d.table != nil {
		writer = writerOf(d.graph, d.place, d.table)
	}
	if writer != nil && d.hasGap && (writer.Kind == lineage.BronzeClaim || writer.Kind == lineage.SilverClaim) {
		return nil, cs.checkStopped(d, writer.Connector)
	}

	if writer != nil && !cs.hasEnded(d.graph, writer) {
		return nil, cmp.Or(cs.checkFinished(writer, d.place.Path, "dropped"), refuseWritten(d, writer.Connector, writer.Kind))
	}
	if writer != nil && !dryRun {
		if err := checkFeedsDropped(ctx, d, writer); err != nil {
			return nil, err
		}
	}

	former := ""
	if d.table != nil {
		_, former = originOf(d.table)
	}

	for _, c := range cs.Cluster.Connectors() {
		if _, _, err := classes.Parse(c, cs.Defaults.ForTasks()); err != nil && c.Name == former { // it has no flows until that is fixed
			return nil, refuseWritten(d, c.Name, "")
		}
		if path.Base(d.place.Path) == path.Base(deadletter.Path) && slices.ContainsFunc(cs.claims(c), d.hasLetters) {
			return nil, cluster.Errorf(cluster.ErrConflict, "%s stores the dead letters of connector %s, so it cannot be dropped. To close "+
				"them, use `%s`", d.place.Path, c.Name, notice.Command("sluice", "connector", "letters", c.Name))
		}

		if err := cs.checkSwitched(ctx, d, c); err != nil {
			return nil, err
		}

		reads := func(w *lineage.Writer) bool { return slices.ContainsFunc(w.Inputs, d.is) }
		if (writer == nil || writer.Connector != c.Name) && slices.ContainsFunc(d.graph.Flows(c.Name), reads) {
			return nil, cluster.Errorf(cluster.ErrConflict, "connector %s reads %s, so it cannot be dropped. Change that connector, or "+
				"delete it first: %s", c.Name, d.place.Path, notice.Command("sluice", "connector", "delete", c.Name))
		}
	}

	return writer, nil
}

// checkStopped refuses to drop the remains of a sink's table while that runs. It creates the table again when it is resumed.
func (cs *Connectors) checkStopped(d *dropping, connector string) error {
	c, err := cs.Cluster.Connector(connector)
	if err != nil || c.Target == cluster.TargetStopped {
		return err
	}
	return cluster.Errorf(cluster.ErrConflict, "connector %s writes %s, so stop it before you drop the damaged table: %s", connector,
		d.place.Path, notice.Command("sluice", "connector", "stop", connector))
}

// refuseWritten explains how to free a table. kind is that of the flow that writes it, or empty if the connector has no flows.
func refuseWritten(d *dropping, connector, kind string) error {
	if kind == lineage.BronzeClaim || kind == lineage.SilverClaim {
		return cluster.Errorf(cluster.ErrConflict, "connector %s writes %s, so it cannot be dropped. First add the table's topic to that "+
			"connector's topics.exclude, or remove it from topics. The tables of other topics keep running", connector, d.place.Path)
	}
	return cluster.Errorf(cluster.ErrConflict, "connector %s writes %s, so it cannot be dropped. Change that connector so that it no "+
		"longer does, or delete it first: %s", connector, d.place.Path, notice.Command("sluice", "connector", "delete", connector))
}

// hasEnded reports whether a flow will never write again: its topics belong to a direct source that no longer reads their tables. A topic
// in Kafka would be read again.
func (cs *Connectors) hasEnded(g *lineage.Graph, w *lineage.Writer) bool {
	ended := func(topic string) bool {
		direct := func(t cluster.Topic) bool { return t.Name == topic && t.ID == pipe.TopicID }
		return g.TopicEnded(topic) && slices.ContainsFunc(cs.Cluster.Topics(w.Connector), direct)
	}
	topics := w.Topics()
	return len(topics) > 0 && !slices.ContainsFunc(topics, func(topic string) bool { return !ended(topic) })
}

// checkFeedsDropped refuses to drop a table that its task would build again from bronze.
func checkFeedsDropped(ctx context.Context, d *dropping, w *lineage.Writer) error {
	for _, input := range w.Inputs {
		if input.IsTopic() {
			continue
		}

		exists, err := HasLog(ctx, d.lake, input.Path)
		if err != nil {
			return err
		}
		if exists {
			return cluster.Errorf(cluster.ErrConflict, "connector %s would build %s again from %s, so drop both: %s", w.Connector,
				d.place.Path, input.Path, notice.Command("sluice", "table", "drop", input.Path, d.place.Path))
		}
	}

	return nil
}

// restartTasksOf makes the tasks of a flow forget the table that they have written.
func (cs *Connectors) restartTasksOf(ctx context.Context, w *lineage.Writer) error {
	tasks, err := cs.Cluster.Tasks(w.Connector)
	if err != nil {
		return err
	}

	for i, t := range tasks {
		if !slices.Contains(w.Tasks, t.ID) {
			continue
		}
		if err := cs.Cluster.RestartTask(ctx, w.Connector, i); err != nil {
			return fmt.Errorf("%s was dropped, but its tasks were not restarted: %w", w.Output.Path, err)
		}
	}

	return nil
}

// fullName is equal for all spellings of a table's place.
func fullName(p lineage.Place) string { return lineage.LakeRoot(p.Lake) + path.Clean("/"+p.Path) }

func (d *dropping) is(p lineage.Place) bool { return !p.IsTopic() && fullName(p) == fullName(d.place) }

func (d *dropping) hasLetters(c lineage.Claim) bool {
	return c.Kind == lineage.DeadLettersClaim && d.is(lineage.Place{Lake: c.Lake, Path: c.Path})
}

// writtenBelow returns the paths of the tables that connectors write below the directory. They may have files before they have a log.
func (cs *Connectors) writtenBelow(d *dropping) (paths []string) {
	for _, c := range cs.Cluster.Connectors() {
		for _, w := range d.graph.Flows(c.Name) {
			if w.Output.IsTopic() || w.Matches != nil {
				continue
			}
			if rest, below := strings.CutPrefix(fullName(w.Output), fullName(d.place)+"/"); below {
				paths = append(paths, d.place.Path+"/"+rest)
			}
		}
	}

	return paths
}
