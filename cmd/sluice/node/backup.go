package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"sluice.io/sluice/cmd/sluice/cli/restorenote"
	"sluice.io/sluice/cmd/sluice/node/clusterstate"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/backup"
)

// runRecord keeps the cluster's record in the lake. If the lake is a backup, it restores that first, since no task runs without the
// Recorder's admission.
func (n *Node) runRecord(ctx context.Context) error {
	var keeping sync.WaitGroup
	var result error
	admit := sync.OnceFunc(func() {
		keeping.Go(func() { result = n.recorder.Load().Run(ctx) })
	})

	for pause := time.Second; !n.restoreIfBackup(ctx, admit) && ctx.Err() == nil; pause = delay.Double(pause, time.Minute) {
		if n.memory.IsMissing() { // An attempt then costs no request.
			pause = time.Second
		}
		delay.Sleep(ctx, pause)
	}
	n.backupChecked.Store(true)
	keeping.Wait()
	return result
}

// restoreIfBackup reports whether nothing is left to restore. It calls admit as soon as tasks may run.
func (n *Node) restoreIfBackup(ctx context.Context, admit func()) (done bool) {
	asking, cancel := context.WithTimeout(ctx, clusterstate.Interval)
	defer cancel()

	isBackup := false
	lake, err := n.names.bucket(asking)
	if err == nil {
		isBackup, err = backup.Exists(asking, lake)
	}
	if !isBackup {
		admit() // The probes and tasks report a lake that cannot be reached.
		return err == nil || errors.Is(err, objstore.ErrPermission)
	}

	err = n.restoreBackup(ctx, lake, admit)
	if err != nil && ctx.Err() == nil {
		n.log.Error("the lake is a backup that cannot be restored yet; retrying", "error", err)
	}
	return err == nil
}

// restoreBackup gives a new cluster the connectors and dashboards of the one whose lake was backed up. All nodes may do that at once.
func (n *Node) restoreBackup(ctx context.Context, lake objstore.Bucket, admit func()) error {
	taken, err := backup.BeginRestore(ctx, lake)
	if err != nil {
		return err
	}

	origin, err := backup.Origin(ctx, lake)
	if err != nil {
		return err
	}
	mayBeDrill := func(original clusterstate.Record) bool {
		hasMoved := lineage.LakeRoot(origin) != lineage.LakeRoot(lake.URL()) || original.IsAtOtherService(n.memory.Address())
		return hasMoved && !n.o.Settings.RestoreResumes
	}

	n.restoring.foundBackup.Store(true)
	n.log.Warn(restorenote.Of(ctx, lake))
	admit()

	select {
	case <-n.coord.Ready():
	case <-ctx.Done():
		return ctx.Err()
	}

	n.log.Info("restoring a backup; repeat the erasures that were made after it", "taken", taken)
	if err := n.coord.Sync(ctx); err != nil {
		return err
	}

	if len(n.coord.Connectors()) == 0 {
		restored, err := n.restoreRecord(ctx, "", mayBeDrill, nil)
		switch {
		case errors.Is(err, cluster.ErrNotFound), errors.Is(err, cluster.ErrConflict), errors.Is(err, cluster.ErrInvalid):
			n.log.Warn("the backup's connectors were not all restored; `sluice cluster restore --from-lake` tries again, but it also "+
				"resumes sources and connectors with their own lake.url, so do not run it in a drill", "reason", err)
		case err != nil:
			return err
		default:
			n.log.Info("restored the backup's connectors", "connectors", restored.Connectors, "remarks", restored.Remarks)
		}
	}

	return backup.EndRestore(ctx, lake)
}
