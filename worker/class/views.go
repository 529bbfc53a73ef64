package class

import (
	"context"

	"sluice.io/sluice/connectors/capture"
)

// ViewPlanner is a connector whose database has views. It needs no running task.
type ViewPlanner interface {
	// PlanViews returns how each view can be kept as a gold table, in the order in which the tables can be created. prefix comes before
	// the names of their connectors. It changes nothing.
	PlanViews(ctx context.Context, n Node, prefix string) ([]capture.ViewPlan, error)
}
