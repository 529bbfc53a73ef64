package worker

import (
	"context"
	"fmt"
	"sync"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/eventstore"
	"sluice.io/sluice/worker/eventstore/aggregate"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

// EventStores are the partitions of event stores that this node owns.
func (r *Runtime) EventStores() *aggregate.Partitions { return &r.stores }

// CommandTask returns the task whose owner decides the commands for a partition of an event store.
func CommandTask(s *config.EventStore, partition int32) cluster.TaskID {
	return eventstore.CommandTask(s, partition).ID
}

// rings has the keys of personal data that this node has read, by their topic.
type rings struct {
	mu sync.Mutex
	m  map[string]configuredRing
}

type configuredRing struct {
	config string
	*eventkeys.Ring
}

func newRings() *rings { return &rings{m: map[string]configuredRing{}} }

func (rs *rings) close() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.m {
		r.Close()
	}
}

// Keys returns the keys by which the personal data of an event store is encrypted. All who ask on this node share them.
func (r *Runtime) Keys(k *config.EventKeys) *eventkeys.Ring {
	r.rings.mu.Lock()
	defer r.rings.mu.Unlock()

	now := fmt.Sprintf("%q", *k)
	// Users of a Ring with another master key continue with it until their task is configured again.
	if have := r.rings.m[k.Topic]; have.config == now {
		return have.Ring
	}

	made := eventkeys.New(eventkeys.Options{
		Topic:   k.Topic,
		Masters: k.Masters,
		Logger:  r.log,
		Client: func(ctx context.Context) (*kafka.Client, func(), error) {
			return r.clients.get(ctx, r.properties(k.Kafka).With(map[string]string{"acks": "all"}))
		},
	})

	r.rings.m[k.Topic] = configuredRing{now, made}
	return made
}
