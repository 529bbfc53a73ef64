package coordinator

import (
	"context"
	"fmt"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// Dashboards returns all dashboards, sorted by name, as this node knows them.
func (c *Coordinator) Dashboards() []cluster.Dashboard { return view(c.m, (*state.State).Dashboards) }

// Dashboard returns one dashboard, or ErrNotFound.
func (c *Coordinator) Dashboard(name string) (cluster.Dashboard, error) {
	out, ok := view2(c.m, func(s *state.State) (cluster.Dashboard, bool) { return s.Dashboard(name) })
	if !ok {
		return out, fmt.Errorf("dashboard %s: %w", name, cluster.ErrNotFound)
	}
	return out, nil
}

// PutDashboard creates or replaces a dashboard, and reports which.
func (c *Coordinator) PutDashboard(ctx context.Context, name, spec string) (created bool, err error) {
	resp, err := c.command(ctx, &raftv1.Command{
		MinVersion: state.DashboardVersion,
		RequestId:  randomID(),
		Body:       &raftv1.Command_PutDashboard{PutDashboard: &raftv1.PutDashboard{Name: name, Spec: spec}},
	})
	return resp.GetCreated(), err
}

// DeleteDashboard removes a dashboard, or returns ErrNotFound.
func (c *Coordinator) DeleteDashboard(ctx context.Context, name string) error {
	_, err := c.command(ctx, &raftv1.Command{
		MinVersion: state.DashboardVersion,
		RequestId:  randomID(),
		Body:       &raftv1.Command_DeleteDashboard{DeleteDashboard: &raftv1.DeleteDashboard{Name: name}},
	})
	return err
}
