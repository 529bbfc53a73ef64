package eventstore

import (
	"sluice.io/sluice/worker/events"
	"sluice.io/sluice/worker/internal/class"
)

// Host is what the tasks of an event store need of their node, beyond what all classes get.
type Host interface {
	class.Host
	// EventStores returns the partitions that decide commands on this node.
	EventStores() *events.Partitions
}

func partitionsOf(t *class.Task) *events.Partitions { return t.Host.(Host).EventStores() }
