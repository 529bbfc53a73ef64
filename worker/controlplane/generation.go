package controlplane

import (
	"context"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

// Types of Connectors.Continue.
type (
	// ContinueOptions say what is known about the former topics.
	ContinueOptions = class.ContinueOptions
	// Continued lists the topics that have begun a generation, and those that do not exist.
	Continued = class.Continued
)

// Continue makes a sink keep its bronze tables although their topics were recreated, or are now on another broker. It leaves the tables of
// other topics alone, so it can be repeated. The sink's tasks should not run.
func (cs *Connectors) Continue(ctx context.Context, c cluster.Connector, o ContinueOptions) (Continued, error) {
	conn, err := able[class.Continuer](cs, c, "continuing on a recreated topic: only sinks support this; for an event store, use `sluice "+
		"events restore`")
	if err != nil {
		return Continued{}, err
	}
	return conn.Continue(ctx, cs.Node, o)
}
