// Package clusterport declares what the worker needs of its cluster.
package clusterport

import (
	"context"

	"sluice.io/sluice/internal/ownership"
)

// Cluster is the coordinator as tasks see it, and package coordinator documents the methods.
type Cluster interface {
	Owned() (connectors []ownership.Connector, mine []ownership.Assignment, changed <-chan struct{})
	Connectors() []ownership.Connector
	Status(connector string) (ownership.ConnectorStatus, error)
	Topics(connector string) []ownership.Topic
	Assignments() []ownership.Assignment
	Standbys() []ownership.Standby
	ReleaseAll(ctx context.Context, epochs map[ownership.TaskID]uint64) error
	Patch(ctx context.Context, connector string, patch map[string]*string) (ownership.Connector, error)

	ClusterID() string
	Members() []ownership.Member
	UsedVersion() uint32
	CanRequire(version uint32) bool
	Require(ctx context.Context, version uint32) error
}
