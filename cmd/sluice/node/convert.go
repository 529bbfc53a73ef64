package node

import (
	"context"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/source/convert"
)

// Withhold keeps some tasks from starting. It must be called before Run.
func (n *Node) Withhold(held func(cluster.TaskID) bool) { n.worker.Withhold(held) }

// ForgetTopics makes the node forget the ids of topics, and all other state except for its connectors and dashboards. Nothing else may
// change those meanwhile.
func (n *Node) ForgetTopics(ctx context.Context) error {
	if err := n.coord.Sync(ctx); err != nil {
		return err
	}
	return n.Seed(ctx, n.Connectors(), n.Dashboards())
}

// Conversion returns the Conversion of the node's sources. It has connections of its own, so it can be used after Run has returned. The
// caller must call release.
func (n *Node) Conversion(ctx context.Context) (c *convert.Conversion, release func(), err error) {
	broker, err := kafka.Dial(ctx, n.clients.base, kafka.Options{Logger: n.loggers.Logger("kafka")})
	if err != nil {
		return nil, nil, err
	}
	own := &lakes{cache: n.lakes.cache}
	release = func() {
		broker.Close()
		_ = own.close() // every write is complete
	}

	return convert.New(convert.Options{
		Broker:       broker,
		Lake:         own.get,
		Connectors:   n.coord.Connectors,
		Defaults:     n.defaults().ForTasks(),
		ActiveTopics: n.coord.ActiveTopics,
	}), release, nil
}
