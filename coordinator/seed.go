package coordinator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// Seed replaces all connectors and dashboards in one step, so that no task starts before every connector exists. Like Restore, it does
// not validate the configurations, which were accepted before.
func (c *Coordinator) Seed(ctx context.Context, connectors []cluster.Connector, dashboards []cluster.Dashboard) error {
	version := uint32(cluster.FloorVersion)
	var commands []*raftv1.Command
	for _, k := range connectors {
		version = max(version, c.needs(k))

		commands = append(commands, &raftv1.Command{Body: &raftv1.Command_PutConnector{PutConnector: &raftv1.PutConnector{
			Name:    k.Name,
			Config:  state.ConfigToProto(k.Config),
			Mode:    raftv1.PutConnector_MODE_CREATE,
			Initial: state.TargetToProto(k.Target),
			Origin:  state.OriginToProto(k.Origin),
		}}})
	}

	for _, d := range dashboards {
		commands = append(commands, &raftv1.Command{Body: &raftv1.Command_PutDashboard{
			PutDashboard: &raftv1.PutDashboard{Name: d.Name, Spec: d.Spec},
		}})
	}

	first := &raftv1.Command{Body: &raftv1.Command_InitCluster{InitCluster: &raftv1.InitCluster{
		ClusterId:    c.ClusterID(),
		FirstVersion: view(c.m, (*state.State).FirstVersion),
	}}}

	ratchet := &raftv1.Command{Body: &raftv1.Command_RatchetVersion{RatchetVersion: &raftv1.RatchetVersion{Version: version}}}
	st := state.New()
	for _, cmd := range append([]*raftv1.Command{first, ratchet}, commands...) {
		res, _, err := st.Apply(st.Index()+1, cmd)
		if err := errors.Join(err, res.Err); err != nil {
			return fmt.Errorf("build the state to restore: %w", err)
		}
	}

	var snapshot bytes.Buffer
	if err := st.Save(&snapshot); err != nil {
		return err
	}
	return c.Restore(ctx, &snapshot)
}

// StoredConnectors returns the connectors in the Raft log of a stopped node, which must be the only one of its cluster.
func StoredConnectors(dataDir string) ([]cluster.Connector, error) {
	m := newMachine("", nil)
	if err := raftnode.Replay(filepath.Join(dataDir, "raft"), m); err != nil {
		return nil, err
	}
	return view(m, (*state.State).Connectors), nil
}
