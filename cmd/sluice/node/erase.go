package node

import (
	"context"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/worker/controlplane"
)

// serveErasures takes requests to erase rows. runErasures carries them out.
func (n *Node) serveErasures() {
	n.erasures = controlplane.NewErasures(controlplane.ErasureOptions{
		Connectors:   n.connectors,
		Formats:      n.formats,
		Node:         n.o.Settings.NodeID,
		Sync:         n.coord.Sync,
		Require:      n.coord.Require,
		Logger:       n.loggers.Logger("worker"),
		DataDir:      n.o.Settings.DataDir,
		Crash:        n.o.Crash,
		FormerOwners: n.formerOwners,
		Publish:      n.publishing.flush,
		Purge:        n.publishing.publisher.PurgeAnywhere,
	})

	n.api.Erase(api.Eraser{
		Erase: func(ctx context.Context, e api.Erasure) (any, error) {
			receipt, err := n.erasures.Request(ctx, controlplane.ErasureRequest(e))
			if err == nil {
				text := "The erasure " + receipt.ID + " in {tables} was requested"
				n.activity.Load().Record(ctx, receipt.Connector, activity.New(activity.Erasure, text, receipt.Table))
			}
			return receipt, err
		},
		CountRows: func(ctx context.Context, e api.Erasure) (int, error) {
			return n.erasures.CountRows(ctx, controlplane.ErasureRequest(e))
		},
		Receipt:  func(ctx context.Context, id string) (any, error) { return n.erasures.Receipt(ctx, id) },
		Receipts: n.listErasures,
	})
}

// listErasures fails while the lake is missing, since a list without its receipts would suggest that no erasure must be repeated.
func (n *Node) listErasures(ctx context.Context) (any, error) {
	if err := n.guardLake(ctx, n.o.Settings.LakeURL); err != nil {
		return nil, err
	}
	return n.erasures.Receipts(ctx)
}

func (n *Node) runErasures(ctx context.Context) error {
	n.erasures.Run(ctx)
	return nil
}
