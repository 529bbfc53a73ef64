package node

import (
	"context"

	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/health"
)

// progressRequest asks a node for its health.Report.
type progressRequest struct {
	Progress struct{} `json:"progress"`
}

// observedCluster is the coordinator with the statuses that the node shows, which include what its observer has found.
type observedCluster struct {
	*coordinator.Coordinator
	n *Node
}

var _ cluster.Coordinator = observedCluster{}

func (n *Node) observed() observedCluster { return observedCluster{n.coord, n} }

// Status returns the corrected status of a connector.
func (c observedCluster) Status(name string) (cluster.ConnectorStatus, error) {
	st, err := c.Coordinator.Status(name)
	if ob := c.n.observer.Load(); ob != nil && err == nil {
		st = ob.CorrectStatus(st)
	}
	return st, err
}

// observedFigures returns the figures of tasks from all nodes, with the lags that the observer has measured.
func (n *Node) observedFigures(ctx context.Context, connector string) []cluster.TaskFigures {
	return n.observer.Load().CorrectLags(connector, attachCatalogDelays(n.coord.Metrics(ctx, connector)))
}

// createObserver creates the observer, once the worker exists.
func (n *Node) createObserver() {
	agreed := n.connectors.Node
	agreed.Cluster = n.coord
	n.observer.Store(n.worker.NewObserver(agreed, n.askProgress))
}

// runObserver runs the observer until ctx ends.
func (n *Node) runObserver(ctx context.Context) error {
	select {
	case <-n.coord.Ready():
		return n.observer.Load().Run(ctx)
	case <-ctx.Done():
		return nil
	}
}

// progress returns the report of this node. It has no runs while it is starting.
func (n *Node) progress() (report health.Report) {
	if w := n.running.Load(); w != nil {
		report = w.Progress()
		report.Verdicts = n.observer.Load().Verdicts()
	}
	return report
}

// askProgress returns the report of any node.
func (n *Node) askProgress(ctx context.Context, node string) (health.Report, error) {
	if node == n.o.Settings.NodeID {
		return n.progress(), nil
	}

	return cluster.Call[health.Report](ctx, n.coord, node, progressRequest{})
}

func (n *Node) answerObserver(context.Context, progressRequest) (health.Report, error) {
	report := n.progress()
	if ob := n.observer.Load(); ob != nil {
		report.Times = ob.Times()
	}
	return report, nil
}
