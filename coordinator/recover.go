package coordinator

import (
	"context"
	"slices"

	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/internal/cluster"
)

// checkLeaderless returns an error if a seed has a leader, or may have one. Recovering a node beside a working cluster would create a
// second one with the same ID, whose log later replaces that of the first.
func checkLeaderless(o Options) error {
	c := &Coordinator{opts: o, log: o.Logger, m: newMachine("", nil)}
	security, err := c.security()
	if err != nil {
		return err
	}
	c.client = security.NewClient(o.Dial)
	defer c.client.Close()

	for _, address := range slices.DeleteFunc(slices.Clone(o.Join), func(a string) bool { return a == o.PeerAdvertised }) {
		status, err := c.askStatus(context.Background(), address)
		if peer.IsMismatch(err) {
			return cluster.Errorf(cluster.ErrConflict, "the node at %s is running, and may have a leader (%v): correct the settings and "+
				"start this node, or stop all nodes before you recover it", address, rootCause(err))
		}
		if leader := status.GetLeaderId(); leader != "" && leader != o.NodeID {
			return cluster.Errorf(cluster.ErrConflict, "the node at %s has a leader, %s, so recovering this node would create a second "+
				"cluster: start this node, or stop all nodes before you recover it", address, leader)
		}
	}

	return nil
}
