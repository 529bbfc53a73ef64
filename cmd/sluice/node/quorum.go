package node

import (
	"fmt"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// electionGrace is how long a node stays ready without a lease, so that an election does not take all nodes out of a load balancer.
const electionGrace = 5 * time.Second

// leaderContact returns an error if a node has been without a leader for longer than an election takes.
func leaderContact(c cluster.Condition) error {
	if c.HoldsLease || c.LeaseLostMs == 0 {
		return nil
	}

	without := time.Since(time.UnixMilli(c.LeaseLostMs))
	if without < electionGrace {
		return nil
	}
	if c.DiskProblem != "" {
		return fmt.Errorf("node %s %s", c.Node, c.DiskProblem)
	}
	return fmt.Errorf("node %s has had no contact with a leader for %s, so it starts no tasks and accepts no changes: "+
		"`sluice cluster status` shows which nodes are missing", c.Node, without.Round(time.Second))
}
