package node

import (
	"context"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/cmd/sluice/node/eventstores"
	"sluice.io/sluice/connectors/config"
)

// serveEvents opens the event stores over REST.
func (n *Node) serveEvents(d config.Defaults) {
	s := eventstores.New(eventstores.Options{
		Node:         n.o.Settings.NodeID,
		Cluster:      n.coord,
		Activity:     n.activity.Load(),
		Worker:       n.worker,
		Defaults:     d.ForTasks(),
		LakeURL:      n.o.Settings.LakeURL,
		Lake:         n.lakes.get,
		Kafka:        n.clients.with,
		HandlerHosts: n.o.Settings.EventHandlers,
	})

	n.worker.EventStores().Ask = s.Do
	o := events.Options{Store: s.WithHandlers(), May: anonymousAccess(n.o.Settings)}
	if n.o.Settings.Queries == "false" {
		o.Off = errQueriesOff
	}
	n.api.Events(o)
}

func (n *Node) answerEventStore(ctx context.Context, body []byte) ([]byte, error) {
	return eventstores.Handler(n.o.Settings.NodeID, n.running.Load())(ctx, body)
}
