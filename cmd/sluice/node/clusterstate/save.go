package clusterstate

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
)

// saveGrace is how long saving may fail before it is a problem of the cluster.
const saveGrace = 30 * time.Second

// errUnsettled means that the nodes have to compare their lakes again before anything is written.
var errUnsettled = errors.New("the nodes are still comparing their lakes")

// heartbeatInterval is longer for object storage, which charges for requests.
func heartbeatInterval(lake objstore.Bucket) time.Duration {
	if objstore.Remote(lake) {
		return 4 * Interval
	}
	return Interval
}

func (rec *Recorder) lock(ctx context.Context) error {
	select {
	case rec.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (rec *Recorder) unlock() { <-rec.turn }

// save writes the record and the heartbeat, if this node is the writer and the record has changed or the heartbeat is due.
func (rec *Recorder) save(ctx context.Context, renew bool) {
	earlier := rec.writesBegun.Load()
	if writer, _ := rec.view(); writer != rec.Self.ID || !rec.Cluster.HoldsLease() || rec.lock(ctx) != nil {
		return
	}
	defer rec.unlock()
	lake, err := rec.Lake(ctx)
	if err != nil {
		return // the probes report it
	}

	// A node that was declared dead while it is only cut off learns that from the heartbeat.
	due := renew || time.Since(rec.savedAt) >= heartbeatInterval(lake) || rec.savedIndex < rec.Cluster.MembersChangedAt()
	// A write that began after this call has saved the caller's change, so concurrent changes share it.
	if !due && (rec.lastWrite > earlier || reflect.DeepEqual(rec.current(rec.saved), rec.saved)) {
		return
	}

	number := rec.writesBegun.Add(1)
	err = rec.write(ctx, lake)
	if err == nil {
		rec.lastWrite = number
	}
	if errors.Is(err, errUnsettled) || errors.Is(err, lakememory.ErrMissing) || errors.Is(err, context.Canceled) {
		return
	}
	rec.reportProblems(err)
}

func (rec *Recorder) reportProblems(saveErr error) {
	problems := rec.others.losses(rec.current(rec.saved))
	switch {
	case saveErr == nil:
		rec.failingSince = time.Time{}
	case rec.failingSince.IsZero():
		rec.failingSince = time.Now()
	case time.Since(rec.failingSince) >= saveGrace:
		problems = append(problems, fmt.Sprintf("node %s cannot save the connectors in the lake, and its log has the cause: check that the "+
			"lake has free space, and that the nodes may read, list and write %s", rec.Self.ID, directory))
	}

	old := rec.report()
	if saveErr != nil && !old.SaveFails {
		rec.Log.Warn("the connectors are not saved in the lake yet; the node keeps trying", "error", saveErr)
	}
	for _, p := range problems {
		if !slices.Contains(old.Problems, p) {
			rec.Log.Warn(p)
		}
	}

	rec.update(func(own *report) {
		own.SaveFails = saveErr != nil
		own.Problems = problems
	})
}

func (rec *Recorder) write(ctx context.Context, lake objstore.Bucket) error {
	id := rec.Cluster.ClusterID()
	last, err := rec.readHeartbeat(ctx)
	if err != nil {
		return err
	}
	if err := rec.checkMayWrite(last); err != nil {
		return err
	}

	stored, err := loadRecord(ctx, lake, id)
	isNew := errors.Is(err, objstore.ErrNotFound)
	if err != nil && !isNew && !errors.Is(err, lakejson.Cluster.Err) {
		return err
	}

	if isNew {
		if err := rec.Memory.Examine(ctx, lake); err != nil {
			return err
		}
		if rec.Memory.IsEmptied() {
			return errUnsettled
		}
	}

	if err := rec.checkNotCopy(stored, last); err != nil {
		return err
	}
	if err := rec.others.refresh(ctx, lake, id); err != nil {
		return err
	}

	record := rec.current(stored)
	rec.others.settle(&record, isNew)
	rec.learnPredecessors(record)
	rec.reportConflicts(record)
	if !reflect.DeepEqual(record, stored) {
		if err := lake.Put(ctx, recordKey(id), encode(record)); err != nil {
			return err
		}
	}

	next := heartbeat{Version: lakejson.Cluster.Version, UnixMs: max(time.Now().UnixMilli(), last.UnixMs+1), Index: rec.Cluster.StateIndex()}
	next.Term = rec.Cluster.Term()
	next.Writing = slices.ContainsFunc(record.Connectors, Connector.writes)
	if err := lake.Put(ctx, heartbeatKey(id), encode(next)); err != nil {
		return err
	}

	rec.update(func(own *report) { own.Heartbeat = next })
	rec.saved = record
	rec.savedAt = time.Now()
	rec.savedIndex = next.Index
	rec.savedMs = next.UnixMs
	if err := rec.others.expire(ctx, lake, record); err != nil {
		rec.Log.Debug("cannot delete the record of a replaced cluster", "error", err)
	}
	return nil
}

// checkMayWrite returns an error if another node may have the real lake. A heartbeat in a wrong lake would turn the verdicts around.
func (rec *Recorder) checkMayWrite(last heartbeat) error {
	_, peers := rec.view()
	for id, r := range peers {
		switch {
		case last.behind(r.Heartbeat), r.Read == cluster.NotProbed && !rec.report().Compared:
			return errUnsettled
		case r.Read != cluster.Reachable && !last.exists():
			return fmt.Errorf("node %s cannot tell whether its lake has the record of the cluster", id)
		}
	}

	return nil
}

// current returns the record of the cluster as it is now. What this node cannot know is taken from old.
func (rec *Recorder) current(old Record) Record {
	r := Record{Version: lakejson.Cluster.Version, Cluster: rec.Cluster.ClusterID(), Predecessors: old.Predecessors, Replaced: old.Replaced}
	r.Service = serviceOf(rec.Memory.Address())
	_, peers := rec.view()
	for _, m := range rec.Cluster.Members() {
		n := peers[m.ID].Node
		if m.ID == rec.Self.ID {
			n = rec.Self
		} else if i := slices.IndexFunc(old.Nodes, func(n Node) bool { return n.ID == m.ID }); n.ID == "" && i >= 0 {
			n = old.Nodes[i]
		}
		r.Nodes = append(r.Nodes, Node{ID: m.ID, PeerAddress: m.PeerAddress, Host: n.Host, DataDir: n.DataDir})
	}

	tables := rec.Tables()
	for _, c := range rec.Cluster.Connectors() {
		config := rec.publicConfigs.Get(c, func() (map[string]string, bool) { return mirrorstate.WithoutSecrets(c.Config), true })
		saved := mirrorstate.Connector{Name: c.Name, Target: c.Target, Config: config, Origin: c.Origin}
		r.Connectors = append(r.Connectors, Connector{Connector: saved, Tables: tables[c.Name]})
	}

	for _, d := range rec.Cluster.Dashboards() {
		r.Dashboards = append(r.Dashboards, mirrorstate.Dashboard{Name: d.Name, Spec: d.Spec})
	}
	return r
}
