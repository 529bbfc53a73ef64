// Package clusterport declares what the worker needs of its cluster.
package clusterport

import (
	"context"

	"sluice.io/sluice/internal/cluster"
)

// Cluster is the coordinator as tasks see it, and package coordinator documents the methods.
type Cluster interface {
	Owned() (connectors []cluster.Connector, mine []cluster.Assignment, changed <-chan struct{})
	Connectors() []cluster.Connector
	Status(connector string) (cluster.ConnectorStatus, error)
	Topics(connector string) []cluster.Topic
	Assignments() []cluster.Assignment
	Standbys() []cluster.Standby
	ReleaseAll(ctx context.Context, epochs map[cluster.TaskID]uint64) error
	Patch(ctx context.Context, connector string, patch map[string]*string) (cluster.Connector, error)

	ClusterID() string
	Members() []cluster.Member
	UsedVersion() uint32
	CanRequire(version uint32) bool
	Require(ctx context.Context, version uint32) error
}
