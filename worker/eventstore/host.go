package eventstore

import (
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore/aggregate"
)

// Host is what the tasks of an event store need of their node, beyond what all classes get.
type Host interface {
	class.Host
	// EventStores returns the partitions that decide commands on this node.
	EventStores() *aggregate.Partitions
}

func partitionsOf(t *class.Task) *aggregate.Partitions { return t.Host.(Host).EventStores() }
