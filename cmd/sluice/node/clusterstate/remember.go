package clusterstate

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakedefaults"
	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// This file keeps the node's lakememory.Memory up to date, which protects a cluster whose nodes all have the same wrong lake.

const kindLakeMissing = "lake-missing"

// recognize examines the lake if it is in doubt, or if a probe that began at some time has found no heartbeat.
func (rec *Recorder) recognize(ctx context.Context, h heartbeat, began time.Time) {
	lake, err := rec.Lake(ctx)
	if err != nil {
		return // the probes report it
	}

	if h.exists() && rec.Memory.Err() == nil {
		rec.Memory.Saw(began)
		rec.Memory.NoteDirectory(lake)
		return
	}
	_ = rec.Memory.Examine(ctx, lake) // Memory.Err has the outcome
}

// learn takes over what other nodes remember, so that a node with an empty data directory does not accept a lake that they refuse.
func (rec *Recorder) learn(ctx context.Context, peers map[string]report) {
	for _, r := range peers {
		rec.Memory.Learn(r.Memory)
	}
	if lake, err := rec.Lake(ctx); err == nil {
		_ = rec.Memory.Check(ctx, lake) // Memory.Err has the outcome
	}
}

// learnPredecessors remembers the clusters whose backups this one may start on, since their records expire.
func (rec *Recorder) learnPredecessors(own Record) {
	for _, n := range rec.others {
		if n.in(own.Replaced) || (n.in(own.Predecessors) && n.gone(own)) {
			rec.Memory.Learn(lakememory.Facts{Clusters: []string{n.Cluster}})
		}
	}
}

// remember makes the node's lake the remembered one if it has the cluster's record and tables, and stores the memory.
func (rec *Recorder) remember(ctx context.Context) {
	own := rec.report()
	isOwn := own.Compared && own.Witness == nil && own.Heartbeat.exists() && rec.Memory.Err() == nil
	if isOwn && (rec.Memory.HasMoved() || (!rec.Memory.Remembers() && rec.hasTables(ctx))) {
		rec.Memory.Remember(rec.Cluster.ClusterID())
	}

	err := rec.Memory.Save(context.WithoutCancel(ctx))
	if err != nil && !rec.memoryFails {
		rec.Log.Warn("cannot store which lake the cluster has; the node keeps trying", "error", err)
	}
	rec.memoryFails = err != nil
}

// hasTables searches the lake only once, since the node that creates a later table tells the others.
func (rec *Recorder) hasTables(ctx context.Context) bool {
	lake, err := rec.Lake(ctx)
	if err != nil {
		return false
	}
	if rec.HasCommitted(lake) {
		return true
	}
	if rec.hasSearched {
		return false
	}

	found, err := lakedefaults.MayHaveTables(ctx, lake)
	rec.hasSearched = err == nil
	return found && err == nil
}

// reportMissing logs when the lake is lost or found. The leader also keeps a notice on each connector that waits for it.
func (rec *Recorder) reportMissing() {
	err := rec.Memory.Err()
	isMissing := errors.Is(err, lakememory.ErrMissing)
	switch {
	case isMissing && !rec.wasMissing:
		rec.Log.Error(err.Error())
	case !isMissing && rec.wasMissing:
		rec.Log.Info("the lake has the record of the cluster again, so the connectors continue")
	}
	rec.wasMissing = isMissing

	leads := slices.ContainsFunc(rec.Cluster.Members(), func(m cluster.Member) bool { return m.Leader && m.ID == rec.Self.ID })
	if !leads || (err != nil && !isMissing) {
		return
	}

	allWait := isMissing && rec.report().Witness == nil // Otherwise the nodes with the right lake run the tasks.
	for _, c := range rec.Cluster.Connectors() {
		var open []notice.Notice
		if allWait && rec.NeedsLake(c) {
			open = append(open, notice.Notice{
				Kind: kindLakeMissing,
				Text: "The connector waits, because " + err.Error() + ".",
			}.Shortened())
		}
		notice.Sync(rec.Cluster.Reporter(c.Name, c.Version), notice.OfKinds(kindLakeMissing), open...)
	}
}

// CheckAcceptable returns an error if another node has, or may have, the lake that this one misses.
func (rec *Recorder) CheckAcceptable(ctx context.Context) error {
	if verdict, reason := rec.Verdict(); verdict != cluster.Reachable {
		return cluster.Errorf(cluster.ErrConflict, "node %s cannot accept its lake: %s", rec.Self.ID, reason)
	}

	for id, r := range rec.askPeers(ctx) {
		if !r.Missing {
			return cluster.Errorf(cluster.ErrConflict, "node %s may still have the cluster's lake: give all nodes the same lake.url, "+
				"and run the command again", id)
		}
	}
	return nil
}

// Accept makes the node's lake that of the cluster, by writing the record there. The other nodes find it, including those that are down.
func (rec *Recorder) Accept(ctx context.Context) error {
	lake, err := rec.Lake(ctx)
	if err != nil {
		return err
	}
	if err := rec.settleDefaults(ctx); err != nil {
		return err
	}

	record := rec.current(Record{})
	var others neighbors
	if err := others.refresh(ctx, lake, record.Cluster); err != nil {
		return err
	}

	others.settle(&record, true)
	if err := lake.Put(ctx, recordKey(record.Cluster), encode(record)); err != nil {
		return err
	}

	rec.Memory.Learn(lakememory.Facts{Clusters: []string{record.Cluster}})
	return rec.Memory.Examine(ctx, lake)
}
