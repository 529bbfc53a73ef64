package aggregate

import (
	"context"
	"sync"

	"sluice.io/sluice/connectors/eventmodel/ask"
)

// Partitions are the partitions that a node owns.
type Partitions struct {
	// Ask has an event store carry out a request, on whichever node the partition is. It is set before the first task runs.
	Ask func(context.Context, *ask.Request) (*ask.Answer, error)

	mu     sync.Mutex
	m      map[place]*Partition
	memory *Memory
}

// Memory returns the memory that all partitions of the node share. The first call sets its size.
func (ps *Partitions) Memory(limit int64) *Memory {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.memory == nil {
		ps.memory = NewMemory(limit)
	}
	return ps.memory
}

type place struct {
	store     string
	partition int32
}

// Get returns the partition of a store, or nil if another node owns it.
func (ps *Partitions) Get(store string, partition int32) *Partition {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.m[place{store, partition}]
}

// Run runs a partition. Get returns it meanwhile.
func (ps *Partitions) Run(ctx context.Context, p *Partition) error {
	at := place{p.o.Store, p.o.Partition}
	ps.mu.Lock()
	if ps.m == nil {
		ps.m = map[place]*Partition{}
	}

	ps.m[at] = p
	ps.mu.Unlock()
	defer func() {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		if ps.m[at] == p {
			delete(ps.m, at)
		}
	}()

	return p.Run(ctx)
}
