package node

import (
	"sluice.io/sluice/api"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/worker"
)

// The coordinator implements the interfaces that the other packages declare.
var (
	_ api.Cluster           = (*coordinator.Coordinator)(nil)
	_ coordinator.Discovery = discovery{}
)

// workerCluster is what a node gives its worker.
type workerCluster interface {
	worker.Ownership
	worker.Lease
}
