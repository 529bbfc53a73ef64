package state

import (
	"fmt"

	"sluice.io/sluice/internal/cluster"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// DashboardVersion is the version of commands from which dashboards are known.
const DashboardVersion = cluster.VersionOutbox

// Dashboards lists all dashboards by name.
func (s *State) Dashboards() []cluster.Dashboard { return sorted(s.dashboards) }

// Dashboard returns one dashboard.
func (s *State) Dashboard(name string) (cluster.Dashboard, bool) {
	d, ok := s.dashboards[name]
	return d, ok
}

// putDashboard creates or replaces a dashboard. An identical one changes nothing.
func (a *applier) putDashboard(p *raftv1.PutDashboard) Result {
	old, exists := a.dashboards[p.GetName()]
	if !exists || old.Spec != p.GetSpec() {
		a.dashboards[p.GetName()] = cluster.Dashboard{Name: p.GetName(), Spec: p.GetSpec(), Version: a.index}
	}
	return Result{Created: !exists}
}

func (a *applier) deleteDashboard(p *raftv1.DeleteDashboard) Result {
	if _, ok := a.dashboards[p.GetName()]; !ok {
		return Result{Err: fmt.Errorf("dashboard %s: %w", p.GetName(), cluster.ErrNotFound)}
	}
	delete(a.dashboards, p.GetName())
	return Result{}
}
