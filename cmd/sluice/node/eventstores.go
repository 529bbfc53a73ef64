package node

import (
	"context"

	apievents "sluice.io/sluice/api/events"
	"sluice.io/sluice/cmd/sluice/internal/eventstores"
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
	o := apievents.Options{Store: s.WithHandlers(), May: anonymousAccess(n.o.Settings)}
	if n.o.Settings.Queries == "false" {
		o.Off = errQueriesOff
	}
	n.api.Events(o)
}

// work answers another node: a request for a partition or a table that this one owns.
func (n *Node) work(ctx context.Context, body []byte) ([]byte, error) {
	if out, mine, err := n.located(ctx, body); mine {
		return out, err
	}
	if out, mine, err := n.answerSource(ctx, body); mine {
		return out, err
	}
	if out, mine, err := n.answerRound(ctx, body); mine {
		return out, err
	}
	if out, mine, err := n.answerPublication(ctx, body); mine {
		return out, err
	}

	if out, mine, err := n.answerObserver(body); mine {
		return out, err
	}
	if out, mine, err := n.files.Load().Answer(body); mine {
		return out, err
	}
	if recorder := n.recorder.Load(); recorder != nil {
		if out, mine, err := recorder.Answer(ctx, body); mine {
			return out, err
		}
	}
	return eventstores.Answer(ctx, n.o.Settings.NodeID, n.running.Load(), body)
}
