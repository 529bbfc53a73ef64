package clusterport

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/commandversion"
	"sluice.io/sluice/internal/ownership"
)

// Standalone is the Cluster of a worker without a coordinator, as in benchmarks and tests. It has no members, connectors or tasks, so a
// type that embeds it replaces the methods that it has answers for.
type Standalone struct{}

var _ Cluster = Standalone{}

// Owned implements Cluster.
func (Standalone) Owned() ([]ownership.Connector, []ownership.Assignment, <-chan struct{}) {
	return nil, nil, nil
}

// Connectors implements Cluster.
func (Standalone) Connectors() []ownership.Connector { return nil }

// Status implements Cluster.
func (Standalone) Status(string) (ownership.ConnectorStatus, error) {
	return ownership.ConnectorStatus{}, nil
}

// Topics implements Cluster.
func (Standalone) Topics(string) []ownership.Topic { return nil }

// Assignments implements Cluster.
func (Standalone) Assignments() []ownership.Assignment { return nil }

// Standbys implements Cluster.
func (Standalone) Standbys() []ownership.Standby { return nil }

// ReleaseAll implements Cluster.
func (Standalone) ReleaseAll(context.Context, map[ownership.TaskID]uint64) error { return nil }

// Patch implements Cluster.
func (Standalone) Patch(context.Context, string, map[string]*string) (ownership.Connector, error) {
	return ownership.Connector{}, errors.New("a worker without a cluster cannot change connectors")
}

// ClusterID implements Cluster.
func (Standalone) ClusterID() string { return "" }

// Members implements Cluster.
func (Standalone) Members() []ownership.Member { return nil }

// UsedVersion implements Cluster.
func (Standalone) UsedVersion() uint32 { return commandversion.Next }

// CanRequire implements Cluster.
func (Standalone) CanRequire(uint32) bool { return true }

// Require implements Cluster.
func (Standalone) Require(context.Context, uint32) error { return nil }
