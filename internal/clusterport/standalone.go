package clusterport

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/commandversion"
)

// Standalone is the Cluster of a worker without a coordinator, as in benchmarks and tests. It has no members, connectors or tasks, so a
// type that embeds it replaces the methods that it has answers for.
type Standalone struct{}

var _ Cluster = Standalone{}

// Owned implements Cluster.
func (Standalone) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	return nil, nil, nil
}

// Connectors implements Cluster.
func (Standalone) Connectors() []cluster.Connector { return nil }

// Status implements Cluster.
func (Standalone) Status(string) (cluster.ConnectorStatus, error) {
	return cluster.ConnectorStatus{}, nil
}

// Topics implements Cluster.
func (Standalone) Topics(string) []cluster.Topic { return nil }

// Assignments implements Cluster.
func (Standalone) Assignments() []cluster.Assignment { return nil }

// Standbys implements Cluster.
func (Standalone) Standbys() []cluster.Standby { return nil }

// ReleaseAll implements Cluster.
func (Standalone) ReleaseAll(context.Context, map[cluster.TaskID]uint64) error { return nil }

// Patch implements Cluster.
func (Standalone) Patch(context.Context, string, map[string]*string) (cluster.Connector, error) {
	return cluster.Connector{}, errors.New("a worker without a cluster cannot change connectors")
}

// ClusterID implements Cluster.
func (Standalone) ClusterID() string { return "" }

// Members implements Cluster.
func (Standalone) Members() []cluster.Member { return nil }

// UsedVersion implements Cluster.
func (Standalone) UsedVersion() uint32 { return commandversion.Next }

// CanRequire implements Cluster.
func (Standalone) CanRequire(uint32) bool { return true }

// Require implements Cluster.
func (Standalone) Require(context.Context, uint32) error { return nil }
