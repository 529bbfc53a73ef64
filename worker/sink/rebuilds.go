package sink

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink/rebuild"
)

var _ class.RebuildUndoer = (*connector)(nil)

// rebuilder returns the sink in the form that serves the requests about rebuilds.
func (s *connector) rebuilder() *rebuild.Sink {
	decoder := func(cfg *config.Sink) (connectors.Decoder, error) { return Decoder(formats.Default(), cfg) }
	return &rebuild.Sink{Sink: s.Sink, Agreed: s.agreed, Defaults: s.defaults, Decoder: decoder, Columns: s, AddWarnings: s.warnOfGold}
}

// Rebuild implements class.Rebuilder.
func (s *connector) Rebuild(ctx context.Context, n class.Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer,
	error) {
	return s.rebuilder().Rebuild(ctx, n, table, r)
}

// CancelRebuild implements class.RebuildCanceller.
func (s *connector) CancelRebuild(ctx context.Context, n class.Node, table *delta.Snapshot, r apitypes.RebuildRequest,
) (apitypes.RebuildAnswer, error) {
	return s.rebuilder().Cancel(ctx, n, table, r)
}

// UndoRebuild implements class.RebuildUndoer.
func (s *connector) UndoRebuild(ctx context.Context, n class.Node, table *delta.Snapshot,
	r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	return s.rebuilder().Undo(ctx, n, table, r)
}

// endFormerRebuilds clears the notices of running rebuilds whose tables have none of the planned tasks. The cluster does that when a task
// is removed, but its last run may raise the notice afterwards.
func (s *connector) endFormerRebuilds(n class.Node, tasks []cluster.Task) {
	if tasks == nil || len(s.finishing()) > 0 { // The sink keeps its tasks, or gets further ones.
		return
	}

	notice.ClearIf(n.Cluster.Reporter(s.Name, s.agreed.Version), apitypes.KindRebuildRunning, func(k notice.Key) bool {
		return !slices.ContainsFunc(tasks, func(t cluster.Task) bool { return rebuild.MayMerge(t, k.Table) })
	})
}
