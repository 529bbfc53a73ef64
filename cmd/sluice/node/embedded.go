package node

import (
	"context"
	"net/http"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/cluster"
)

// The methods in this file are for commands that run a node inside their own process, such as `sluice mirror`.

// Client returns a client that calls the node's REST API in process, with every permission and without credentials or TLS.
func (n *Node) Client() *http.Client { return &http.Client{Transport: n.api.InProcess()} }

// SaveChanges makes the node acknowledge a change of connectors or dashboards only after b has saved it. It must be called before Run.
func (n *Node) SaveChanges(b api.Backup) {
	n.restoring.backup = b
	n.api.SaveChanges(b)
}

// Connectors returns all connectors, sorted by name.
func (n *Node) Connectors() []cluster.Connector { return n.coord.Connectors() }

// Dashboards returns all dashboards, sorted by name.
func (n *Node) Dashboards() []cluster.Dashboard { return n.coord.Dashboards() }

// Seed replaces all connectors and dashboards in one step.
func (n *Node) Seed(ctx context.Context, connectors []cluster.Connector, dashboards []cluster.Dashboard) error {
	n.restoring.begin()
	return n.coord.Seed(ctx, connectors, dashboards)
}
