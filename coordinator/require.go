package coordinator

import (
	"context"

	"sluice.io/sluice/coordinator/state"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// Require raises the cluster's version of commands, for work that stores what older nodes would misread. The error wraps
// cluster.ErrConflict if a member does not know that version.
func (c *Coordinator) Require(ctx context.Context, version uint32) error {
	if view(c.m, (*state.State).FeatureVersion) >= version {
		return nil
	}
	_, err := c.command(ctx, &raftv1.Command{
		MinVersion: version,
		Body:       &raftv1.Command_RatchetVersion{RatchetVersion: &raftv1.RatchetVersion{Version: version}},
	})
	return err
}

// CanRequire reports whether all members know a version of commands, as far as this node knows. It sends no request.
func (c *Coordinator) CanRequire(version uint32) bool {
	return view(c.m, (*state.State).FeatureVersion) >= version || c.knownToAll() >= version
}

// UsedVersion returns the newest version of commands that the cluster has used, or was founded with.
func (c *Coordinator) UsedVersion() uint32 {
	return view(c.m, func(s *state.State) uint32 { return max(s.FirstVersion(), s.FeatureVersion()) })
}

// FirstVersion returns the version of commands that the cluster was founded with, or 0 if its release did not record that.
func (c *Coordinator) FirstVersion() uint32 { return view(c.m, (*state.State).FirstVersion) }
