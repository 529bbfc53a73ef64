package controlplane

import (
	"context"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

// Continue makes a sink keep its bronze tables although their topics were recreated, or are now on another broker. It leaves the tables of
// other topics alone, so it can be repeated. The sink's tasks should not run.
func (cs *Connectors) Continue(ctx context.Context, c cluster.Connector, o class.ContinueOptions) (class.Continued, error) {
	conn, err := able[class.Continuer](cs, c, "continuing on a recreated topic: only sinks support this; for an event store, use `sluice "+
		"events restore`")
	if err != nil {
		return class.Continued{}, err
	}
	return conn.Continue(ctx, cs.Node, o)
}
