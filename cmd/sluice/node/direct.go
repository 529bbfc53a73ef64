package node

import (
	"context"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/source/pipe"
)

// drainSourcesWithin limits the wait for the last checkpoints of direct sources. Without them the next start only repeats changes.
const drainSourcesWithin = 5 * time.Second

// useDirectSources makes the sources of the node direct if Options.EmbeddedBroker is set. It returns the properties to check.
func (n *Node) useDirectSources(base kafka.Properties, defaults config.Defaults) kafka.Properties {
	if n.o.EmbeddedBroker == nil {
		return base
	}

	n.direct = pipe.New(pipe.Options{
		Lake:       func(ctx context.Context) (objstore.Bucket, error) { return n.lakes.get(ctx, n.o.Settings.LakeURL) },
		Connectors: func() []cluster.Connector { return n.coord.Connectors() },
		Defaults:   defaults.ForTasks(),
		Broker:     n.o.EmbeddedBroker,
	})
	n.clients.direct = n.direct
	return base.WithoutBroker()
}

// DrainSources makes direct sources store their progress and stop reading, while the sinks keep running. Run does that when it ends.
func (n *Node) DrainSources(ctx context.Context) {
	if n.direct == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, drainSourcesWithin)
	defer cancel()
	n.direct.Drain(ctx)
}
