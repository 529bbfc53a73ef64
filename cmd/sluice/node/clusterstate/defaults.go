package clusterstate

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/cmd/sluice/node/lakedefaults"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
)

// beginsNewLake reports whether a lake without tables becomes a new one. A cluster that has had a lake keeps its defaults, wherever it
// starts.
func (rec *Recorder) beginsNewLake() bool {
	if known := rec.Memory.Facts().Defaults; known != nil {
		return known.IsNew()
	}
	return rec.Cluster.FirstVersion() >= lakedefaults.NewSince
}

// settleDefaults reads the defaults of the lake, and records them first if the cluster is beginning a new one.
func (rec *Recorder) settleDefaults(ctx context.Context) error {
	lake, err := rec.Lake(ctx)
	if err != nil {
		return err
	}

	var proposed lakedefaults.Record
	if rec.beginsNewLake() {
		proposed = lakedefaults.Latest(lake)
	}
	if rec.Memory.Remembers() && rec.Memory.Defaults().VersionsMax == 0 {
		proposed.VersionsMax = 0
	}

	settled, err := lakedefaults.Settle(ctx, lake, proposed)
	if errors.Is(err, lakedefaults.ErrDamaged) {
		rec.Log.Warn("the node keeps the defaults that it has", "error", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("read or record the defaults of the lake: %w", err)
	}

	rec.Memory.SetDefaults(settled)
	return nil
}

// keepDefaults settles the defaults once for each lake that the node may use.
func (rec *Recorder) keepDefaults(ctx context.Context) {
	own := rec.report()
	isUsable := own.Witness == nil && rec.Memory.Err() == nil
	if !isUsable || !own.Heartbeat.exists() {
		rec.hasDefaults = false
	}

	// The first table would make the lake an older one, so it must wait for the record.
	mustPrecedeTables := !rec.Memory.Remembers() && rec.beginsNewLake()
	isDue := own.Compared
	if own.Read == cluster.Unreachable {
		isDue = mustPrecedeTables
	}
	if rec.hasDefaults || !isUsable || !isDue {
		return
	}

	err := rec.settleDefaults(ctx)
	rec.hasDefaults = err == nil

	// Credentials may cover only the directories of the tables. Waiting would then never end.
	if err != nil && mustPrecedeTables && !errors.Is(err, objstore.ErrPermission) {
		rec.unbegun.Store(&err)
	} else {
		rec.unbegun.Store(nil)
	}
}

// CheckTasks returns why tasks must not open the node's lake yet, or nil. It sends no request.
func (rec *Recorder) CheckTasks() error {
	if err := rec.unbegun.Load(); err != nil {
		return *err
	}
	return rec.Memory.Err()
}
