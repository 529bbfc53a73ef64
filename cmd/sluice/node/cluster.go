package node

import (
	"context"
	"time"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/privacy/reveal"
)

// clusterPort is the coordinator as REST uses it. Changes that can take the writer away from a topic pass through
// controlplane.Connectors.Change, which tells the readers of the topic.
type clusterPort struct {
	observedCluster
	connectors *controlplane.Connectors
}

var _ api.Cluster = clusterPort{}

// catchUpTimeout limits how long a follower tries to learn of the newest changes before it makes one.
const catchUpTimeout = 200 * time.Millisecond

func (n *Node) catchUp(ctx context.Context) {
	if !n.coord.LeaderInfo().Self {
		brief, cancel := context.WithTimeout(ctx, catchUpTimeout)
		_ = n.coord.Sync(brief) // At worst, the node misses a change that was just made through another one.
		cancel()
	}
}

// recorded calls write, which turns a copy of a connector into what it has stored, and records the difference as activity.
func (p clusterPort) recorded(ctx context.Context, name string, write func(*cluster.Connector) error) (cluster.Connector, error) {
	p.n.catchUp(ctx)
	before, _ := p.Connector(name) // It is the zero value for a new one.
	after := before
	if err := write(&after); err != nil {
		return cluster.Connector{}, err
	}

	p.n.activity.Load().RecordChange(ctx, before, after)
	return after, nil
}

// change is recorded for a write that can take the writer away from a topic.
func (p clusterPort) change(ctx context.Context, name string, write func(*cluster.Connector) error) (cluster.Connector, error) {
	return p.recorded(ctx, name, func(c *cluster.Connector) error {
		return p.connectors.Change(name, func() error { return write(c) })
	})
}

// Create implements api.Cluster.
func (p clusterPort) Create(ctx context.Context, name string, config map[string]string,
	initial cluster.TargetState) (cluster.Connector, error) {
	c, err := p.Coordinator.Create(ctx, name, config, initial)
	if err == nil {
		p.n.activity.Load().RecordChange(ctx, cluster.Connector{}, c)
	}
	return c, err
}

// SetTarget implements api.Cluster.
func (p clusterPort) SetTarget(ctx context.Context, name string, target cluster.TargetState) error {
	_, err := p.recorded(ctx, name, func(c *cluster.Connector) error {
		c.Target = target
		return p.Coordinator.SetTarget(ctx, name, target)
	})
	return err
}

// Delete implements api.Cluster. The cluster remembers what the connector has hidden, to compare its successors with that.
func (p clusterPort) Delete(ctx context.Context, name string) error {
	_, err := p.change(ctx, name, func(c *cluster.Connector) error {
		hidden := reveal.ToRemember(c.Config)
		*c = cluster.Connector{}
		if hidden != nil {
			return p.Coordinator.DeleteFromFile(ctx, name, hidden)
		}
		return p.Coordinator.Delete(ctx, name)
	})
	return err
}

// Put implements api.Cluster.
func (p clusterPort) Put(ctx context.Context, name string, config map[string]string) (c cluster.Connector, created bool, err error) {
	c, err = p.change(ctx, name, func(c *cluster.Connector) (err error) {
		*c, created, err = p.Coordinator.Put(ctx, name, config)
		return err
	})
	return c, created, err
}

// PutFromFile implements connectordir.Cluster.
func (p clusterPort) PutFromFile(ctx context.Context, next cluster.Connector) error {
	_, err := p.change(activity.WithCaller(ctx, "file "+next.Origin.File), next.Name, func(c *cluster.Connector) error {
		*c = next
		return p.Coordinator.PutFromFile(ctx, next)
	})
	return err
}

// DeleteFromFile implements connectordir.Cluster.
func (p clusterPort) DeleteFromFile(ctx context.Context, name string, remember map[string]string) error {
	old, _ := p.Connector(name) // If it is missing, the deletion fails.
	_, err := p.change(activity.WithCaller(ctx, "file "+old.Origin.File), name, func(c *cluster.Connector) error {
		*c = cluster.Connector{}
		return p.Coordinator.DeleteFromFile(ctx, name, remember)
	})
	return err
}

// Patch implements api.Cluster.
func (p clusterPort) Patch(ctx context.Context, name string, patch map[string]*string) (cluster.Connector, error) {
	return p.change(ctx, name, func(c *cluster.Connector) (err error) {
		*c, err = p.Coordinator.Patch(ctx, name, patch)
		return err
	})
}
