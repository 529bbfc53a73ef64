package cluster

import (
	"context"
)

// This file declares what the worker needs of its cluster.

// Coordinator is the coordinator as tasks see it, and package coordinator documents the methods.
type Coordinator interface {
	Owned() (connectors []Connector, mine []Assignment, changed <-chan struct{})
	Connectors() []Connector
	Status(connector string) (ConnectorStatus, error)
	Topics(connector string) []Topic
	Assignments() []Assignment
	Standbys() []Standby
	ReleaseAll(ctx context.Context, epochs map[TaskID]uint64) error
	Patch(ctx context.Context, connector string, patch map[string]*string) (Connector, error)
	SplitTopic(ctx context.Context, connector, topic string) error

	ClusterID() string
	Members() []Member
	UsedVersion() uint32
	CanRequire(version uint32) bool
	Require(ctx context.Context, version uint32) error
}
