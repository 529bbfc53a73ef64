package controlplane

import (
	"context"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

const restoring = "restoring its topic: only event stores support this"

// PlanRestore returns whether the topic of an event store must be filled from the lake, and what that takes, as a value that becomes JSON.
func (cs *Connectors) PlanRestore(ctx context.Context, c cluster.Connector) (any, error) {
	conn, err := able[class.Restorer](cs, c, restoring)
	if err != nil {
		return nil, err
	}
	return conn.PlanRestore(ctx, cs.Node)
}

// Restore fills the topic of a stopped event store for some seconds, and returns the progress like PlanRestore. It deletes a topic that
// has events only if replace is set.
func (cs *Connectors) Restore(ctx context.Context, c cluster.Connector, replace bool) (any, error) {
	conn, err := able[class.Restorer](cs, c, restoring)
	if err != nil {
		return nil, err
	}
	return conn.Restore(ctx, cs.Node, replace)
}
