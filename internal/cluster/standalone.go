package cluster

import (
	"context"
	"errors"
)

// Standalone is the Cluster of a worker without a coordinator, as in benchmarks and tests. It has no members, connectors or tasks, so a
// type that embeds it replaces the methods that it has answers for.
type Standalone struct{}

var _ Coordinator = Standalone{}

var errStandalone = errors.New("a worker without a cluster cannot change connectors")

// Owned implements Cluster.
func (Standalone) Owned() ([]Connector, []Assignment, <-chan struct{}) {
	return nil, nil, nil
}

// Connectors implements Cluster.
func (Standalone) Connectors() []Connector { return nil }

// Status implements Cluster.
func (Standalone) Status(string) (ConnectorStatus, error) {
	return ConnectorStatus{}, nil
}

// Topics implements Cluster.
func (Standalone) Topics(string) []Topic { return nil }

// Assignments implements Cluster.
func (Standalone) Assignments() []Assignment { return nil }

// Standbys implements Cluster.
func (Standalone) Standbys() []Standby { return nil }

// ReleaseAll implements Cluster.
func (Standalone) ReleaseAll(context.Context, map[TaskID]uint64) error { return nil }

// Patch implements Cluster.
func (Standalone) Patch(context.Context, string, map[string]*string) (Connector, error) {
	return Connector{}, errStandalone
}

// SplitTopic implements Cluster.
func (Standalone) SplitTopic(context.Context, string, string) error { return errStandalone }

// ClusterID implements Cluster.
func (Standalone) ClusterID() string { return "" }

// Members implements Cluster.
func (Standalone) Members() []Member { return nil }

// UsedVersion implements Cluster.
func (Standalone) UsedVersion() uint32 { return NextVersion }

// CanRequire implements Cluster.
func (Standalone) CanRequire(uint32) bool { return true }

// Require implements Cluster.
func (Standalone) Require(context.Context, uint32) error { return nil }
