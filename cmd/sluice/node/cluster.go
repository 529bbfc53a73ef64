package node

import (
	"context"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker"
)

// clusterPort is the coordinator as REST uses it. Changes that can take the writer away from a topic pass through
// worker.Connectors.Change, which tells the readers of the topic.
type clusterPort struct {
	observedCluster
	connectors *worker.Connectors
}

var _ api.Cluster = clusterPort{}

// Delete implements api.Cluster.
func (p clusterPort) Delete(ctx context.Context, name string) error {
	return p.connectors.Change(name, func() error { return p.Coordinator.Delete(ctx, name) })
}

// Put implements api.Cluster.
func (p clusterPort) Put(ctx context.Context, name string, config map[string]string) (c ownership.Connector, created bool, err error) {
	err = p.connectors.Change(name, func() (err error) {
		c, created, err = p.Coordinator.Put(ctx, name, config)
		return err
	})
	return c, created, err
}

// PutFromFile implements connectordir.Cluster.
func (p clusterPort) PutFromFile(ctx context.Context, c ownership.Connector) error {
	return p.connectors.Change(c.Name, func() error { return p.Coordinator.PutFromFile(ctx, c) })
}

// DeleteFromFile implements connectordir.Cluster.
func (p clusterPort) DeleteFromFile(ctx context.Context, name string, remember map[string]string) error {
	return p.connectors.Change(name, func() error { return p.Coordinator.DeleteFromFile(ctx, name, remember) })
}

// Patch implements api.Cluster.
func (p clusterPort) Patch(ctx context.Context, name string, patch map[string]*string) (c ownership.Connector, err error) {
	err = p.connectors.Change(name, func() (err error) {
		c, err = p.Coordinator.Patch(ctx, name, patch)
		return err
	})
	return c, err
}
