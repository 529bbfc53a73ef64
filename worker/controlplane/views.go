package controlplane

import (
	"context"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

// SourceViews returns how each view of a source's database can be kept as a gold table. prefix comes before the names of the tables.
func (cs *Connectors) SourceViews(ctx context.Context, c cluster.Connector, prefix string) ([]capture.ViewPlan, error) {
	conn, err := able[class.ViewPlanner](cs, c, "views")
	if err != nil {
		return nil, err
	}
	return conn.PlanViews(ctx, cs.Node, prefix)
}
