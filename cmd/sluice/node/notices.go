package node

import (
	"context"

	"sluice.io/sluice/cmd/sluice/node/dismissals"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
)

// dismiss dismisses notices of a connector. A gap is stored with its table, so its acceptance is stored there first.
func (n *Node) dismiss(ctx context.Context, connector string, keys []notice.Key) error {
	if err := n.connectors.AcceptGaps(ctx, connector, keys); err != nil {
		return err
	}
	if err := n.coord.Dismiss(ctx, connector, keys); err != nil || n.o.Settings.LakeURL == "" {
		return err
	}
	if err := n.dismissals().Save(ctx, connector); err != nil {
		n.log.Warn("the dismissal is not saved in the lake yet; the leader keeps trying", "connector", connector, "error", err)
	}
	return nil
}

// keepDismissals keeps the dismissed notices in the node's lake until ctx ends.
func (n *Node) keepDismissals(ctx context.Context) error {
	if n.o.Settings.LakeURL == "" {
		<-ctx.Done()
		return nil
	}
	return n.dismissals().Run(ctx)
}

func (n *Node) dismissals() *dismissals.Syncer {
	leads := func() bool { return n.coord.LeaderInfo().Self && n.coord.HoldsLease() }
	return &dismissals.Syncer{Cluster: n.coord, Leads: leads, Lake: n.names.bucket, Log: n.log}
}

// mirrorSinks returns api.Options.MirrorSinks.
func (n *Node) mirrorSinks() map[string]string {
	sinks := map[string]string{}
	for _, source := range n.o.Settings.Mirror.Sources {
		sinks[source["name"]] = apitypes.SourceSinkName(source["name"])
	}
	return sinks
}
