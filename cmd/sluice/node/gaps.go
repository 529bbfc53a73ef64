package node

import (
	"context"
	"encoding/json"

	"sluice.io/sluice/internal/cluster"
)

// askSource passes the request of a sink to the node that runs a source.
func (n *Node) askSource(ctx context.Context, source cluster.Connector, op string, tables []string) (json.RawMessage, error) {
	return sourcesPort{n.connectors, n}.AskSource(ctx, source, op, tables, "")
}
